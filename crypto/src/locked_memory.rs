//! Memory for long-lived secrets. It is locked into RAM, excluded from core dumps and forked
//! processes, and zeroized when freed.
//!
//! One fixed-size mapping is divided into blocks, and each secret occupies contiguous blocks. The
//! caller decides what to do with a secret that does not fit.
#![expect(unsafe_code, reason = "mmap, mlock and madvise have no safe interface")]

use std::ffi::c_void;
use std::io;
use std::ptr::{self, NonNull};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rustix::mm::{Advice, MapFlags, ProtFlags, madvise, mlock, mmap_anonymous, munmap};
use zeroize::Zeroize;

/// The allocation unit, large enough for any generated symmetric or HMAC key.
const BLOCK_LEN: usize = 64;

/// A fixed-size pool of locked memory for secrets.
#[derive(Debug)]
pub struct LockedMemory {
    memory: NonNull<u8>,
    blocks: Mutex<Blocks>,
}

/// Tracks which blocks are allocated.
#[derive(Debug)]
struct Blocks {
    allocated: Vec<bool>,
    /// The index at which the next search for free blocks starts.
    next: usize,
    /// The first block of the secret that was freed last. In a full cache, it is the only free one.
    last_freed: usize,
}

/// A secret in locked memory. Dropping it zeroizes and frees its blocks.
#[derive(Debug)]
pub(crate) struct LockedBytes {
    pool: Arc<LockedMemory>,
    first_block: usize,
    length: usize,
}

// SAFETY: the mapping lives as long as the `LockedMemory`. Each block is accessed only through the `LockedBytes`
// that owns it, which writes to it only on creation and drop.
unsafe impl Send for LockedMemory {}
// SAFETY: each block has a single owner and is read-only while shared, and a mutex guards the
// allocation table.
unsafe impl Sync for LockedMemory {}

impl LockedMemory {
    /// Maps and locks memory for `secrets` secrets of up to 64 bytes each, and for at least one.
    ///
    /// # Errors
    ///
    /// Fails if memory is exhausted or the size exceeds `RLIMIT_MEMLOCK`.
    pub fn new(secrets: usize) -> io::Result<Arc<Self>> {
        let blocks = secrets.max(1);
        let protection = ProtFlags::READ | ProtFlags::WRITE;
        let flags = MapFlags::PRIVATE;
        // SAFETY: a new anonymous mapping at a kernel-chosen address cannot overlap existing
        // memory.
        let mapped =
            unsafe { mmap_anonymous(ptr::null_mut(), blocks * BLOCK_LEN, protection, flags) }?;
        let memory = NonNull::new(mapped.cast()).ok_or(io::ErrorKind::OutOfMemory)?;
        let blocks = Blocks { allocated: vec![false; blocks], next: 0, last_freed: 0 };
        // Construct the value first, so that `Drop` unmaps the memory if locking fails.
        let pool = Self { memory, blocks: Mutex::new(blocks) };
        pool.protect()?;
        Ok(Arc::new(pool))
    }

    fn protect(&self) -> io::Result<()> {
        let (start, length) = self.mapping();
        // SAFETY: the range is exactly this value's own mapping, and none of these calls changes
        // its contents in this process.
        unsafe {
            mlock(start, length)?;
            madvise(start, length, Advice::LinuxDontDump)?;
            madvise(start, length, Advice::LinuxWipeOnFork)?;
        }
        Ok(())
    }

    /// Copies `bytes` into locked memory. Returns `None` if there is no room.
    pub(crate) fn store(self: &Arc<Self>, bytes: &[u8]) -> Option<LockedBytes> {
        let first = self.blocks().allocate(bytes.len().div_ceil(BLOCK_LEN).max(1))?;
        let locked =
            LockedBytes { pool: Arc::clone(self), first_block: first, length: bytes.len() };
        // SAFETY: the newly allocated blocks are exclusively owned, are large enough, and cannot
        // overlap `bytes`.
        unsafe { ptr::copy_nonoverlapping(bytes.as_ptr(), locked.start(), bytes.len()) };
        Some(locked)
    }

    fn mapping(&self) -> (*mut c_void, usize) {
        (self.memory.as_ptr().cast(), self.blocks().allocated.len() * BLOCK_LEN)
    }

    fn blocks(&self) -> MutexGuard<'_, Blocks> {
        // Ignore poisoning: every update under this lock is a single call, so the table stays
        // consistent.
        self.blocks.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for LockedMemory {
    fn drop(&mut self) {
        let (start, length) = self.mapping();
        // SAFETY: every stored secret holds an `Arc` to this value, so none is left. Unmapping also
        // unlocks the memory. A failure cannot be handled here.
        let _ = unsafe { munmap(start, length) };
    }
}

impl Blocks {
    /// Allocates `count` contiguous blocks: those that were freed last, or else the first free ones
    /// after the end of the last search.
    fn allocate(&mut self, count: usize) -> Option<usize> {
        let free = |first: &usize| {
            self.allocated.get(*first..first + count).is_some_and(|blocks| !blocks.contains(&true))
        };
        let search = (self.next..self.allocated.len()).chain(0..self.next);
        let first = std::iter::once(self.last_freed).chain(search).find(free)?;
        self.allocated[first..first + count].fill(true);
        if first != self.last_freed {
            self.next = first + count;
        }
        Some(first)
    }
}

impl LockedBytes {
    fn start(&self) -> *mut u8 {
        // SAFETY: the allocator returns only block indexes within the mapping.
        unsafe { self.pool.memory.as_ptr().add(self.first_block * BLOCK_LEN) }
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        // SAFETY: the bytes were initialized on creation and are not written again until drop.
        unsafe { std::slice::from_raw_parts(self.start(), self.length) }
    }
}

impl Drop for LockedBytes {
    fn drop(&mut self) {
        // SAFETY: this value owns the bytes exclusively, and `&mut self` guarantees that no borrow
        // remains.
        unsafe { std::slice::from_raw_parts_mut(self.start(), self.length) }.zeroize();
        let count = self.length.div_ceil(BLOCK_LEN).max(1);
        let mut blocks = self.pool.blocks();
        blocks.allocated[self.first_block..self.first_block + count].fill(false);
        blocks.last_freed = self.first_block;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn freed_blocks_are_zeroized_and_reused() {
        let pool = LockedMemory::new(4).unwrap();
        let one = pool.store(&[1; 32]).unwrap();
        let two = pool.store(&[2; 100]).unwrap();
        assert_eq!((one.bytes(), two.bytes()), (&[1; 32][..], &[2; 100][..]));
        assert!(pool.store(&[3; 65]).is_none(), "one block is left");
        let three = pool.store(&[3; 64]).unwrap();
        assert!(pool.store(&[]).is_none(), "an empty secret also needs a block");
        let start = two.start();
        drop(two);
        // SAFETY: the mapping is still alive, and the freed blocks have not been reallocated.
        assert_eq!(unsafe { std::slice::from_raw_parts(start, 100) }, [0; 100]);
        let four = pool.store(&[4; 128]).unwrap();
        assert_eq!(
            (one.bytes(), three.bytes(), four.bytes()[127]),
            (&[1; 32][..], &[3; 64][..], 4)
        );
    }

    #[test]
    fn memory_is_locked_and_excluded_from_dumps() {
        let pool = LockedMemory::new(1 << 14).unwrap();
        let locked = pool.store(b"a secret").unwrap();
        let address = locked.start().expose_provenance();
        let maps = std::fs::read_to_string("/proc/self/smaps").unwrap();
        let holds = |line: &str| {
            let (range, _) = line.split_once(' ')?;
            let (from, to) = range.split_once('-')?;
            let number = |text| usize::from_str_radix(text, 16).ok();
            Some((number(from)?..number(to)?).contains(&address))
        };
        let mut lines = maps.lines().skip_while(|line| holds(line) != Some(true));
        let flags = lines.find_map(|line| line.strip_prefix("VmFlags: ")).unwrap();
        for flag in ["lo", "dd", "wf"] {
            assert!(flags.split(' ').any(|found| found == flag), "{flag} in {flags}");
        }
    }
}
