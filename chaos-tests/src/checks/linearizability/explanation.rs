//! Reduces a failed search to a message and a few operations. The message comes from the search
//! over the key's whole history, because a history with writes removed can fail for another reason.

use super::model::KeyModel;
use crate::checks::Violation;
use crate::history::{Operation, Outcome};

const OTHER_WRITES_SHOWN: usize = 5;

/// A legal order of operations that cannot be extended to include `stuck`.
#[derive(Debug)]
pub(super) struct DeadEnd<'a> {
    pub(super) stuck: &'a Operation,
    /// The key's state at the end of the order.
    pub(super) state: KeyModel,
    /// The write that made the result of `stuck` impossible, or else the last write, with the key's
    /// state before that write.
    pub(super) cause: Option<(&'a Operation, KeyModel)>,
}

impl<'a> DeadEnd<'a> {
    /// Picks the operations to show from those of the key, which must be sorted by call time.
    pub(super) fn explain(
        self,
        operations: impl DoubleEndedIterator<Item = &'a Operation> + Clone,
    ) -> Violation {
        let Self { stuck, state, cause } = self;
        let mut shown = Vec::new();
        if let Some((cause, before)) = cause {
            let mut others = operations
                .rev()
                .filter(|it| *it != stuck && *it != cause)
                .filter(|it| it.called <= stuck.returned && it.returned >= cause.called);
            let is_write = |it: &&Operation| {
                !it.action.is_read() && !matches!(it.outcome, Outcome::Refused(_))
            };
            shown.push(cause);
            shown.extend(others.clone().filter(is_write).take(OTHER_WRITES_SHOWN));
            // An earlier read of the new state shows that the write had already taken effect.
            shown.extend(others.find(|it| {
                !is_write(it)
                    && it.returned < stuck.called
                    && state.explains(it)
                    && !before.explains(it)
            }));
        }
        shown.sort_by_key(|it| it.called);
        shown.push(stuck);
        let Operation { key, action, outcome, .. } = stuck;
        let message = format!(
            "No order of the operations on {key} lets {action} return \"{outcome}\". In the order \
             that gets furthest, the key is {state} at that point."
        );
        Violation { message, operations: shown.into_iter().cloned().collect() }
    }
}
