//! Stories, laws and golden files of the whole state machine.

mod access;
mod access_changes;
mod authority;
mod changes;
mod clock;
mod enrolment;
mod epochs;
mod exposures;
mod formats;
mod founding;
mod golden;
mod key_format_5;
mod keys;
mod kits;
mod laws;
mod life;
mod members;
mod memory;
mod operators;
mod replica;
mod samples;
mod sinks;
mod succession;
mod tokens;
mod tombstones;
mod trail;
