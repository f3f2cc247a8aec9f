//! Reads files and parses option values.

pub(crate) mod message;
pub(crate) mod source;
pub(crate) mod user_file;
pub(crate) mod values;
