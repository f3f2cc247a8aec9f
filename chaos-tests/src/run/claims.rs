//! Keeps concurrent faults from controlling the same part of a node. Without it, one fault could
//! restart a process whose disk another fault has unmounted.

use std::sync::Mutex;

use super::lock;

/// Something that only one fault may control at a time. The numbers are node indexes.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum Resource {
    /// A node's process, with the disk and the HSM that it needs in order to start.
    Process(usize),
    Clock(usize),
    DiskSpeed(usize),
    Bucket,
    /// The right to destroy a node's data. Raft cannot survive the loss of a majority's data, so
    /// each loss is repaired before the next.
    DataLoss,
}

/// The resources that active faults hold.
#[derive(Default)]
pub(super) struct Claims(Mutex<Vec<Resource>>);

/// Resources that are released when this value is dropped.
pub(super) struct Claim<'a> {
    claims: &'a Claims,
    resources: Vec<Resource>,
}

impl Claims {
    /// Takes all the resources, or none if one of them is in use.
    pub(super) fn try_claim(&self, resources: Vec<Resource>) -> Option<Claim<'_>> {
        let mut taken = lock(&self.0);
        if resources.iter().any(|resource| taken.contains(resource)) {
            return None;
        }
        taken.extend(&resources);
        Some(Claim { claims: self, resources })
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        lock(&self.claims.0).retain(|resource| !self.resources.contains(resource));
    }
}

#[cfg(test)]
mod tests {
    use super::Resource::{Clock, Process};
    use super::*;

    #[test]
    fn a_claim_takes_all_or_nothing_until_it_is_dropped() {
        let claims = Claims::default();
        let first = claims.try_claim(vec![Process(0)]);
        assert!(claims.try_claim(vec![Process(1), Process(0)]).is_none());
        assert!(claims.try_claim(vec![Process(1), Clock(0)]).is_some());
        drop(first);
        assert!(claims.try_claim(vec![Process(1), Process(0)]).is_some());
    }
}
