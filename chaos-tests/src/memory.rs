//! Searches another process's memory for byte patterns, such as leaked keys.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::{Child, ChildStdin, Command, Stdio};

use memchr::memmem::Finder;

use crate::tools;

/// How many bytes of process memory are read at a time.
const WINDOW: usize = 4 << 20;

/// One occurrence of a pattern in a process's memory.
#[derive(Clone, Debug)]
pub struct Hit {
    /// The index of the pattern that matched.
    pub pattern: usize,
    pub address: u64,
    /// Whether the memory is locked against swapping and excluded from core dumps.
    pub guarded: bool,
    /// The mapping's name in `/proc/PID/smaps`. Empty for anonymous memory.
    pub mapping: String,
}

struct Mapping {
    start: u64,
    end: u64,
    readable: bool,
    /// Whether the mapping is a read-only file, such as the program's code.
    is_constant: bool,
    page_bytes: usize,
    guarded: bool,
    name: String,
}

/// Scans a process's memory once and returns every occurrence of the patterns. The process keeps
/// running, so data that moves during the scan may be missed.
pub fn search(process_id: u32, patterns: &[Vec<u8>]) -> io::Result<Vec<Hit>> {
    let longest = patterns.iter().map(Vec::len).max().unwrap_or(0);
    let finders: Vec<_> = patterns.iter().map(Finder::new).collect();
    let memory = File::open(format!("/proc/{process_id}/mem"))?;
    let mut hits = Vec::new();
    let mut window = vec![0; WINDOW + longest];
    // An all-zero buffer, used to skip memory that the allocator reserved but never wrote.
    let untouched = window.clone();
    for mapping in mappings(process_id)?.iter().filter(|mapping| mapping.readable) {
        let mut start = mapping.start;
        while start < mapping.end {
            let rest = usize::try_from(mapping.end - start).unwrap_or(usize::MAX);
            let window = &mut window[..rest.min(WINDOW + longest)];
            // Skip unreadable ranges: device memory, or memory unmapped during the scan.
            if memory.read_exact_at(window, start).is_ok() && !untouched.starts_with(window) {
                // Memory is read in overlapping chunks. Ignore matches that start in the overlap,
                // past `WINDOW`, because the next chunk reports them.
                for (number, finder) in finders.iter().enumerate() {
                    let matched = finder.find_iter(window).take_while(|offset| *offset < WINDOW);
                    hits.extend(matched.map(|offset| Hit {
                        pattern: number,
                        address: start + offset as u64,
                        guarded: mapping.guarded,
                        mapping: mapping.name.clone(),
                    }));
                }
            }
            start += WINDOW as u64;
        }
    }
    Ok(hits)
}

/// Passes a running process's memory to `visit` in chunks. It omits read-only files, and the pages
/// that the process never used, of which the allocator reserves a gigabyte.
pub(crate) fn read_chunks(process_id: u32, mut visit: impl FnMut(&[u8])) -> io::Result<()> {
    const CHUNK_PAGES: usize = 64;
    /// The bits of a `pagemap` entry that say that the page is in RAM or in swap.
    const IN_USE: u64 = 0b11 << 62;
    let memory = File::open(format!("/proc/{process_id}/mem"))?;
    let pagemap = File::open(format!("/proc/{process_id}/pagemap"))?;
    for Mapping { start, end, readable, is_constant, page_bytes, .. } in mappings(process_id)? {
        if !readable || is_constant {
            continue;
        }
        let mut buffer = vec![0; CHUNK_PAGES * page_bytes];
        for address in (start..end).step_by(buffer.len()) {
            let mut pages = [[0; 8]; CHUNK_PAGES];
            let offset = address / page_bytes as u64 * 8;
            let is_unused = pagemap.read_exact_at(pages.as_flattened_mut(), offset).is_ok()
                && pages.iter().all(|entry| u64::from_ne_bytes(*entry) & IN_USE == 0);
            let len = usize::try_from(end - address).unwrap_or(usize::MAX).min(buffer.len());
            // Skip unreadable ranges: device memory, or memory unmapped during the scan.
            if !is_unused && let Ok(len) = memory.read_at(&mut buffer[..len], address) {
                buffer[..len].chunks(4 * page_bytes).for_each(&mut visit);
            }
        }
    }
    Ok(())
}

/// Parses `/proc/PID/smaps`, where each mapping has a header line followed by attribute lines, the
/// last being `VmFlags`.
fn mappings(process_id: u32) -> io::Result<Vec<Mapping>> {
    let text = fs::read_to_string(format!("/proc/{process_id}/smaps"))?;
    let mut mappings: Vec<Mapping> = Vec::new();
    for line in text.lines() {
        if let Some(flags) = line.strip_prefix("VmFlags:") {
            let has = |flag: &str| flags.split_whitespace().any(|matched| matched == flag);
            if let Some(mapping) = mappings.last_mut() {
                mapping.guarded = has("lo") && has("dd");
            }
        } else if let Some(size) = line.strip_prefix("KernelPageSize:")
            && let Ok(kib) = size.trim_end_matches("kB").trim().parse::<usize>()
            && let Some(mapping) = mappings.last_mut()
        {
            mapping.page_bytes = kib << 10;
        } else if let Some(mapping) = mapping(line) {
            mappings.push(mapping);
        }
    }
    Ok(mappings)
}

fn mapping(line: &str) -> Option<Mapping> {
    let mut args = line.split_whitespace();
    let (start, end) = args.next()?.split_once('-')?;
    let number = |text| u64::from_str_radix(text, 16).ok();
    let start = number(start)?;
    let end = number(end)?;
    let permissions = args.next()?;
    let readable = permissions.starts_with('r');
    let name = args.nth(3).unwrap_or_default().to_owned();
    let is_constant = name.starts_with('/') && !permissions.contains('w');
    Some(Mapping { start, end, readable, is_constant, page_bytes: 4096, guarded: false, name })
}

/// Suspends a process as it exits, after all its code has run but while its memory can still be
/// read.
#[derive(Debug)]
pub struct ExitTrap {
    tool: Child,
    input: ChildStdin,
}

impl ExitTrap {
    /// Attaches to the process, so that it is suspended when it exits.
    pub fn watch(process_id: u32, folder: &Path) -> Self {
        let tool = tools::build(include_str!("tools/at_its_end.c"), "at_its_end", folder)
            .expect("a C compiler");
        let mut command = Command::new(tool);
        command.arg(process_id.to_string()).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut tool = command.spawn().expect("the tool runs");
        let input = tool.stdin.take().expect("the stream is piped");
        let mut watching = Self { tool, input };
        watching.expect_line("watching");
        watching
    }

    /// Blocks until the watched process is suspended at its exit.
    pub fn wait(&mut self) {
        self.expect_line("ended");
    }

    /// Lets the suspended process finish exiting.
    pub fn release(mut self) {
        self.input.write_all(b"\n").expect("the helper accepts input");
        self.tool.wait().expect("the tool ends");
    }

    fn expect_line(&mut self, expected: &str) {
        let output = self.tool.stdout.as_mut().expect("the stream is piped");
        let mut line = String::new();
        BufReader::with_capacity(1, output)
            .read_line(&mut line)
            .expect("the helper's output is readable");
        assert_eq!(line.trim(), expected, "unexpected output from the exit trap");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_finds_only_exact_matches() {
        let planted: Vec<u8> = (0..64).map(|byte: u8| byte.wrapping_mul(37) ^ 0x5a).collect();
        // Spread the pattern over several scan windows, with one copy across a window boundary.
        let mut field = vec![0_u8; 3 * WINDOW];
        for offset in [0, WINDOW - 32, 2 * WINDOW + 7] {
            field[offset..offset + 64].copy_from_slice(&planted);
        }
        let absent: Vec<u8> = planted.iter().map(|byte| byte ^ 0x80).collect();
        let nearly = [&planted[..63], &[planted[63] ^ 1]].concat();
        let hits =
            search(std::process::id(), &[absent, planted, nearly]).expect("the read succeeds");
        let start = field.as_ptr().expose_provenance() as u64;
        let within = |hit: &&Hit| (start..start + field.len() as u64).contains(&hit.address);
        assert_eq!(hits.iter().filter(within).filter(|hit| hit.pattern == 1).count(), 3);
        assert_eq!(hits.iter().filter(within).count(), 3);
        assert!(hits.iter().filter(within).all(|hit| !hit.guarded));
    }
}
