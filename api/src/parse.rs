//! Parses the headers, paths, query strings and bodies of REST requests.

pub(crate) mod batch;
pub(crate) mod conditional;
pub(crate) mod headers;
pub(crate) mod pagination;
pub(crate) mod request;
pub(crate) mod unique_header;
