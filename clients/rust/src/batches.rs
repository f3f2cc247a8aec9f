//! Splits a list of items into batches that each fit in one API request.

use wire::{BATCH_MAX, BODY_MAX};

/// Splits `items` to respect the API's limits on item count and body size. `size` returns the
/// base64 length of an item's values.
pub fn batches<T>(items: &[T], size: impl Fn(&T) -> usize) -> Vec<&[T]> {
    let mut batches = Vec::new();
    let mut begin = 0;
    let mut bytes = 0;
    for (at, item) in items.iter().enumerate() {
        // Add 256 bytes per item for the JSON field names and a key name.
        let size = size(item) + 256;
        if at > begin && (at - begin == BATCH_MAX || bytes + size > BODY_MAX) {
            batches.push(&items[begin..at]);
            (begin, bytes) = (at, 0);
        }
        bytes += size;
    }
    batches.push(&items[begin..]);
    batches
}

#[cfg(test)]
mod tests {
    use wire::Bytes64;

    use super::*;

    #[test]
    fn batches_respect_the_request_limits() {
        let lines = |count: usize, size: usize| -> Vec<_> {
            (1..=count).map(|line| (line, Bytes64(vec![0; size]))).collect()
        };
        let sizes = |lines: &[(usize, Bytes64)], overhead: usize| -> Vec<usize> {
            batches(lines, |(_, bytes)| bytes.0.len() * 4 / 3 + overhead)
                .into_iter()
                .map(<[_]>::len)
                .collect()
        };
        assert_eq!(sizes(&lines(1, 10), 0), [1]);
        assert_eq!(sizes(&lines(2001, 10), 0), [1000, 1000, 1]);
        assert_eq!(sizes(&lines(30, 64 << 10), 0), [11, 11, 8]);
        assert_eq!(sizes(&lines(3, 10), 2 << 20), [1, 1, 1], "one item goes alone, however large");
    }
}
