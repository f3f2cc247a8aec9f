//! A short fuzz run for CI: every seed file, plus deterministic mutations of the seeds.

use std::fs;
use std::path::Path;

use wal::fault::Random;

use crate::TARGETS;

const MUTATIONS: usize = 500;

/// Returns the sorted file names in `seeds/<folder>`.
fn names(folder: &str) -> Vec<String> {
    let entries = fs::read_dir(Path::new("seeds").join(folder)).unwrap();
    let mut names: Vec<_> =
        entries.map(|it| it.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

fn seed(target: &str, name: &str) -> Vec<u8> {
    fs::read(Path::new("seeds").join(target).join(name)).unwrap()
}

#[test]
fn each_target_accepts_only_its_good_seeds() {
    assert_eq!(names(""), TARGETS.iter().map(|(target, _)| *target).collect::<Vec<_>>());
    for (target, read) in TARGETS {
        assert!(names(target).iter().any(|name| name.starts_with("good-")), "{target}");
        for name in names(target) {
            assert_eq!(read(&seed(target, &name)), name.starts_with("good-"), "{target}/{name}");
        }
    }
}

#[test]
fn mutated_seeds_do_not_panic() {
    for (target, read) in TARGETS {
        let seeds: Vec<_> = names(target).iter().map(|name| seed(target, name)).collect();
        let mut random = Random(17);
        let mut below = |bound: usize| usize::try_from(random.below(bound as u64)).unwrap();
        let changed = seeds.iter().cycle().take(MUTATIONS).map(|seed| {
            let mut bytes = seed.clone();
            let at = below(seed.len());
            match below(4) {
                0 => bytes.truncate(at),
                1 => bytes[at] ^= 1 << below(8),
                2 => bytes[at] = 0xff,
                _ => bytes.insert(at, seed[below(seed.len())]),
            }
            bytes
        });
        let rejected = changed.filter(|bytes| !read(bytes)).count();
        assert!(rejected > 0, "{target} accepts everything");
    }
}
