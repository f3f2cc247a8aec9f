//! Reads the commands that the manual shows, so that tests can run them.

use std::collections::VecDeque;
use std::fs;
use std::path::{Path, PathBuf};

/// The fenced code blocks of one manual section, in order.
pub(super) struct Manual {
    blocks: VecDeque<(String, String)>,
}

impl Manual {
    pub(super) fn read(page: &str, section: &str) -> Self {
        let page = fs::read_to_string(repository_file("docs").join(page)).expect("read");
        let heading = format!("\n## {section}\n");
        let (_, rest) = page.split_once(&heading).expect("the page has the section");
        let text = rest.split("\n## ").next().expect("split yields a first part");
        let blocks = text.split("\n```").skip(1).step_by(2).map(|block| {
            let (language, text) = block.split_once('\n').expect("a block has lines");
            (language.to_owned(), format!("{text}\n"))
        });
        Self { blocks: blocks.collect() }
    }

    pub(super) fn assert_finished(&self) {
        assert!(self.blocks.is_empty(), "code blocks not run: {:?}", self.blocks);
    }

    pub(super) fn next(&mut self, language: &str) -> String {
        let (actual, text) = self.blocks.pop_front().expect("the section has another block");
        assert_eq!(actual, language, "{text}");
        text
    }
}

pub(super) fn repository_file(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}
