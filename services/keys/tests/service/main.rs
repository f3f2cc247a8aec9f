//! The key service on an in-process node: each test sends typed requests and checks the responses.

mod aliases;
mod backup_before_use;
mod dates;
mod error_details;
mod import_export;
mod limits;
mod lists;
mod openid;
mod recovery;
mod resolved_keys;
mod rotation;
mod slow_operations;
mod staging;
mod states;
mod support;
mod uses;
