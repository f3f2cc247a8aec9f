//! The part of P5 for an arbiter: no KEK, plaintext or bearer token is on its disk, in its memory
//! or in its decrypted connections.
//!
//! There are two kinds of positive control. The same search must find each kind of secret on the
//! ordinary nodes, and in each place of the arbiter it must find something that belongs there.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::{Arc, Mutex};

use tempfile::{NamedTempFile, TempDir};

use super::scanner::{Scanner, regular_files};
use super::{CHUNK_BYTES, Canaries, PLAINTEXT, is_disk_fault_file};
use crate::embedded_token::EmbeddedToken;
use crate::memory;
use crate::proxy::{PlaintextObserver, StreamObserver};
use crate::sync::lock;

const KEK: &str = "A KEK";
const TOKEN: &str = "A bearer token";
const KEY_RECORD: &str = "The canary key's record";
const IDENTITY_KEY: &str = "The arbiter's identity key";

/// What the search must find.
const CONTROLS: [(&str, Owner, Place); 8] = [
    (KEK, Owner::OrdinaryNode, Place::Disk),
    (KEK, Owner::OrdinaryNode, Place::Memory),
    (PLAINTEXT, Owner::OrdinaryNode, Place::Connections),
    (TOKEN, Owner::OrdinaryNode, Place::Connections),
    (KEY_RECORD, Owner::Arbiter, Place::Disk),
    (IDENTITY_KEY, Owner::Arbiter, Place::Disk),
    (IDENTITY_KEY, Owner::Arbiter, Place::Memory),
    (KEY_RECORD, Owner::Arbiter, Place::Connections),
];

/// Searches an arbiter, and adds its leaks and gaps to the results of the [`Canaries`].
pub(crate) struct ArbiterSearch {
    canaries: Canaries,
    bearer_token: String,
    /// The token of each node. The arbiter is last.
    tokens: Vec<EmbeddedToken>,
    /// Every KEK seen so far, including those that the nodes have deleted since.
    keks: Mutex<BTreeSet<Vec<u8>>>,
    /// The arbiter's connections are searched at the end, when all KEKs are known.
    recordings: TempDir,
    findings: Mutex<Findings>,
}

type Findings = BTreeSet<(String, Owner, Place)>;

#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) enum Owner {
    Arbiter,
    OrdinaryNode,
}

#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
enum Place {
    Disk,
    Memory,
    Connections,
}

impl ArbiterSearch {
    pub(crate) fn new(
        canaries: Canaries,
        bearer_token: &str,
        tokens: Vec<EmbeddedToken>,
    ) -> io::Result<Self> {
        Ok(Self {
            canaries,
            // The earlier parts of a token are its public ID.
            bearer_token: bearer_token.rsplit('.').next().unwrap_or_default().to_owned(),
            tokens,
            keks: Mutex::default(),
            recordings: TempDir::with_prefix("strongroom-chaos-")?,
            findings: Mutex::default(),
        })
    }

    /// Searches a running node's memory. It blocks.
    pub(crate) fn search_memory(&self, owner: Owner, process_id: u32) {
        let result = self.scanner().and_then(|mut scanner| {
            memory::read_chunks(process_id, |chunk| {
                self.feed(&mut scanner, chunk, owner, Place::Memory);
            })
        });
        // An overlapping fault may have killed the node.
        if let Err(error) = result
            && Path::new(&format!("/proc/{process_id}/fd/0")).try_exists().unwrap_or(true)
        {
            let location = location(owner, Place::Memory);
            self.canaries.record_gap(format!("{location} cannot be searched: {error}"));
        }
    }

    /// Searches the arbiter's files in `paths` and its connections, and concludes. It blocks.
    pub(crate) fn finish(&self, paths: &[&Path]) {
        if let Err(error) = self.search_files(paths) {
            self.canaries.record_gap(format!("the arbiter cannot be searched: {error}"));
        }
        conclude(&lock(&self.findings), &self.canaries);
    }

    fn search_files(&self, paths: &[&Path]) -> io::Result<()> {
        let scanner = self.scanner()?;
        for (node, owner) in [(0, Owner::OrdinaryNode), (self.arbiter(), Owner::Arbiter)] {
            self.feed(&mut scanner.clone(), &self.tokens[node].decrypt()?, owner, Place::Disk);
        }
        let disk = paths.iter().map(|path| (*path, Place::Disk));
        let mut chunk = vec![0; CHUNK_BYTES];
        for (folder, place) in disk.chain([(self.recordings.path(), Place::Connections)]) {
            for path in regular_files(folder)?.iter().filter(|path| !is_disk_fault_file(path)) {
                let mut file = match File::open(path) {
                    // The arbiter may have deleted the file since it was listed.
                    Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                    file => file?,
                };
                let mut scanner = scanner.clone();
                while let len @ 1.. = file.read(&mut chunk)? {
                    self.feed(&mut scanner, &chunk[..len], Owner::Arbiter, place);
                }
            }
        }
        Ok(())
    }

    fn scanner(&self) -> io::Result<Scanner> {
        let mut keks = lock(&self.keks);
        for token in &self.tokens {
            keks.extend(token.keks()?);
        }
        let mut patterns = self.client_secrets();
        patterns.extend(keks.iter().map(|kek| (KEK.into(), kek.clone())));
        patterns.push((KEY_RECORD.into(), self.canaries.description.clone().into_bytes()));
        patterns.push((IDENTITY_KEY.into(), self.tokens[self.arbiter()].identity_key()?));
        Ok(Scanner::new(&patterns))
    }

    fn client_secrets(&self) -> Vec<(String, Vec<u8>)> {
        let mut secrets = self.canaries.secrets();
        secrets.push((TOKEN.into(), self.bearer_token.clone().into_bytes()));
        secrets
    }

    fn feed(&self, scanner: &mut Scanner, chunk: &[u8], owner: Owner, place: Place) {
        for name in scanner.feed(chunk) {
            lock(&self.findings).insert((name.to_owned(), owner, place));
        }
    }

    fn arbiter(&self) -> usize {
        self.tokens.len() - 1
    }
}

impl PlaintextObserver for ArbiterSearch {
    fn identity_key(&self, node: usize) -> io::Result<Vec<u8>> {
        self.tokens[node].identity_key()
    }

    fn new_stream(self: Arc<Self>, nodes: [usize; 2]) -> StreamObserver {
        if !nodes.contains(&self.arbiter()) {
            let mut scanner = Scanner::new(&self.client_secrets());
            return Box::new(move |chunk| {
                self.feed(&mut scanner, chunk, Owner::OrdinaryNode, Place::Connections);
            });
        }
        let mut recording =
            NamedTempFile::new_in(&self.recordings).and_then(|file| Ok(file.keep()?.0));
        Box::new(move |chunk| {
            if !recording.as_mut().is_ok_and(|file| file.write_all(chunk).is_ok()) {
                self.canaries.record_gap("a connection of the arbiter was not recorded".into());
            }
        })
    }
}

fn conclude(findings: &Findings, canaries: &Canaries) {
    for (name, owner, place) in findings {
        if *owner == Owner::Arbiter && ![KEY_RECORD, IDENTITY_KEY].contains(&name.as_str()) {
            canaries.record_leak(name, &location(*owner, *place));
        }
    }
    for (name, owner, place) in CONTROLS {
        if !findings.contains(&(name.to_owned(), owner, place)) {
            let location = location(owner, place);
            canaries.record_gap(format!("the search missed a control in {location}: {name}"));
        }
    }
    canaries.evidence().has_arbiter = true;
}

fn location(owner: Owner, place: Place) -> String {
    let owner = match owner {
        Owner::Arbiter => "the arbiter",
        Owner::OrdinaryNode => "an ordinary node",
    };
    let place = match place {
        Place::Disk => "files",
        Place::Memory => "memory",
        Place::Connections => "decrypted connections",
    };
    format!("{owner}'s {place}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::Verdict;

    #[test]
    fn the_arbiter_passes_only_with_every_control_and_no_secret() {
        let verdict = |findings: &[(&str, Owner, Place)]| {
            let canaries = Canaries::generate();
            canaries.evidence().is_control_on_disk = true;
            let owned = findings.iter().map(|&(name, owner, place)| (name.into(), owner, place));
            conclude(&owned.collect(), &canaries);
            canaries.evidence().conclude().verdict
        };
        assert_eq!(verdict(&CONTROLS), Verdict::Passed);
        for missed in 0..CONTROLS.len() {
            let others = [&CONTROLS[..missed], &CONTROLS[missed + 1..]].concat();
            assert_eq!(verdict(&others), Verdict::Inconclusive);
        }
        for secret in [KEK, PLAINTEXT, TOKEN] {
            for place in [Place::Disk, Place::Memory, Place::Connections] {
                let findings = [&CONTROLS[..], &[(secret, Owner::Arbiter, place)]].concat();
                assert_eq!(verdict(&findings), Verdict::Violation);
            }
        }
    }
}
