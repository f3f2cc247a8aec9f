//! Reads a policy's source text, and shows the cluster's errors at their line and column.

use std::fmt::Write;
use std::path::Path;

use client::Error;
use model_types::limits::POLICY_TEXT_MAX;
use unicode_width::UnicodeWidthStr;
use wire::{Policy, PolicyError};

use crate::display::output::notice;
use crate::display::target::STDIO_PATH;
use crate::{CliError, display::printable, input::source};

pub(super) struct PolicySource {
    name: String,
    pub(super) text: String,
}

impl PolicySource {
    pub(super) fn read(file: &Path) -> Result<Self, CliError> {
        let text =
            files::read_text(source::resolve_path(file)).map_err(CliError::unreadable)?.to_string();
        let name = if file.as_os_str() == STDIO_PATH {
            "stdin".into()
        } else {
            file.display().to_string()
        };
        if text.len() > POLICY_TEXT_MAX {
            return Err(CliError::local(format_args!(
                "{name} has {} bytes, but a policy must have at most {POLICY_TEXT_MAX}: split it \
                 into several policies",
                text.len()
            )));
        }
        Ok(Self { name, text })
    }

    pub(super) fn stored(policy: &Policy) -> Self {
        Self { name: policy.id.clone(), text: policy.text.clone() }
    }

    pub(super) fn warn(&self, warnings: &[PolicyError]) {
        for warning in warnings {
            let mut located = String::new();
            self.write_excerpt(warning, &mut located);
            notice(format!("warning: {}", located.trim_start()));
        }
    }

    /// Adds source excerpts to an error that refers to positions in the policy.
    pub(super) fn locate(&self, mut error: Error) -> Error {
        if let Error::Problem(problem) = &mut error
            && !problem.errors.is_empty()
        {
            let mut detail = problem.title.clone();
            for one in &problem.errors {
                self.write_excerpt(one, &mut detail);
            }
            problem.detail = Some(detail);
        }
        error
    }

    fn write_excerpt(&self, PolicyError { offset, message }: &PolicyError, out: &mut String) {
        let (before, after) = self.text.split_at(self.text.floor_char_boundary(*offset as usize));
        let line = before.matches('\n').count() + 1;
        let left = before.rsplit('\n').next().unwrap_or_default();
        let column = left.chars().count() + 1;
        let escape = |text: &str| printable::line(&text.replace('\t', "    ")).into_owned();
        let left = escape(left);
        let right = escape(after.lines().next().unwrap_or_default());
        let name = &self.name;
        let message = printable::line(message);
        let gap = " ".repeat(left.width());
        let _ = write!(out, "\n{name}:{line}:{column}: {message}\n  {left}{right}\n  {gap}^");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn caret_points_at_the_error_column() {
        let draft =
            PolicySource { name: "p.cedar".into(), text: "// a\r\n\t\"鍵\" == x;\r\n".into() };
        let excerpt_at = |offset| {
            let mut out = String::new();
            draft.write_excerpt(&PolicyError { offset, message: "why".into() }, &mut out);
            out
        };
        assert_eq!(excerpt_at(16), "\np.cedar:2:9: why\n      \"鍵\" == x;\n              ^");
        assert!(excerpt_at(0).starts_with("\np.cedar:1:1: "));
        assert!(excerpt_at(9).starts_with("\np.cedar:2:3: "), "within a character");
        assert!(excerpt_at(u32::MAX).starts_with("\np.cedar:3:1: "), "beyond the end");
    }
}
