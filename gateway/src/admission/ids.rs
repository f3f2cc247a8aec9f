//! Assigns each request a request id for logs, and an operation id for deduplicating retries.

use model_types::OperationId;
use pipeline::Environment;

use crate::forwarding::envelope::REQUEST_ID_MAX;

/// The ids of one request. They stay the same across retries; never use them for another request.
#[derive(Debug)]
pub struct RequestIds {
    request_id: String,
    /// A random id by which the state machine detects a retried change and applies it only once.
    pub(crate) operation: OperationId,
}

impl RequestIds {
    pub(super) fn new(proposed: Option<&[u8]>, environment: &Environment) -> Self {
        // Get the random bytes for the request id and the operation id together, to save a system
        // call.
        let random =
            environment.random_secret().expect("the operating system provides random bytes");
        let (ids, _) = random.as_chunks();
        let request_id = match proposed.filter(|id| is_valid(id)) {
            Some(id) => String::from_utf8_lossy(id).into_owned(),
            None => pipeline::id_to_hex(&ids[0]),
        };
        Self { request_id, operation: OperationId(ids[1]) }
    }

    /// Writes a generated request id as a UUID.
    #[must_use]
    pub fn into_uuid(self) -> Self {
        let uuid = model_types::KeyId::parse(&self.request_id).map(model_types::KeyId::to_uuid);
        Self { request_id: uuid.unwrap_or(self.request_id), ..self }
    }

    /// The id that appears in the response, the logs and the audit record. It is visible ASCII.
    pub fn request_id(&self) -> &str {
        &self.request_id
    }
}

fn is_valid(id: &[u8]) -> bool {
    (1..=REQUEST_ID_MAX).contains(&id.len()) && id.iter().all(u8::is_ascii_graphic)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_proposed_request_id_is_kept_only_if_valid() {
        let is_accepted = |id: &str| {
            RequestIds::new(Some(id.as_bytes()), &Environment::system()).request_id == id
        };
        assert!(is_accepted("a") && is_accepted(&"a".repeat(128)));
        assert!(
            !is_accepted("")
                && !is_accepted(&"a".repeat(129))
                && !is_accepted("a b")
                && !is_accepted("\u{e9}")
        );
    }
}
