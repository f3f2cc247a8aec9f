//! Merges several sorted sources of records into one sorted sequence.

use model::{Record, StateReadError};

pub(super) type Sources<'a> = Vec<Box<dyn Iterator<Item = Result<Record, StateReadError>> + 'a>>;

/// Merges the sources in key order. Each must be sorted, and no key may occur in more than one.
pub(super) fn merged(
    sources: Sources<'_>,
) -> impl Iterator<Item = Result<Record, StateReadError>> + use<'_> {
    let mut sources: Vec<_> = sources.into_iter().map(Iterator::peekable).collect();
    std::iter::from_fn(move || {
        let mut first: Option<(usize, &[u8])> = None;
        for (number, source) in sources.iter_mut().enumerate() {
            match source.peek() {
                // Give an error the empty key, which sorts first, so that it is returned
                // immediately.
                Some(Err(_)) => first = Some((number, &[])),
                Some(Ok((name, _))) if first.is_none_or(|(_, least)| **name < *least) => {
                    first = Some((number, name));
                }
                Some(Ok(_)) | None => {}
            }
        }
        let (number, _) = first?;
        sources[number].next()
    })
}
