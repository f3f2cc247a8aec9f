//! Maps the API's error codes to PKCS#11 return codes.

use wire::Code;

use super::response::Response;
use super::{Request, RequestKind};
use crate::error::{Error, error};

pub(super) fn to_error(request: &Request, response: &Response) -> Error {
    let code = if response.is_unauthenticated() {
        Some(Code::Unauthenticated)
    } else {
        response.problem().map(|problem| problem.code)
    };
    let error = return_code(request.kind, code.unwrap_or(Code::Unknown));
    Error { cause: format!("{request}: {response}"), problem: code, ..error }
}

fn return_code(kind: RequestKind, code: Code) -> Error {
    use RequestKind::{Change, KeyOperation, Read};
    let is_denied = matches!(
        code,
        Code::Forbidden
            | Code::Frozen
            | Code::WrongState
            | Code::LimitReached
            | Code::ApprovalRequired
            | Code::UnsupportedForKey
    );
    match (kind, code) {
        (_, Code::Unauthenticated) => error!(CKR_USER_NOT_LOGGED_IN),
        (_, Code::Internal | Code::Unknown) => error!(CKR_DEVICE_ERROR),
        (KeyOperation, _) if is_denied => error!(CKR_KEY_FUNCTION_NOT_PERMITTED),
        (KeyOperation, Code::NotFound) => error!(CKR_KEY_HANDLE_INVALID),
        (KeyOperation, Code::CryptographicFailure) => error!(CKR_ENCRYPTED_DATA_INVALID),
        (KeyOperation, Code::InvalidArgument) => error!(CKR_DATA_INVALID),
        (Change, _) if is_denied => error!(CKR_ACTION_PROHIBITED),
        (Change, Code::AlreadyExists | Code::InvalidArgument) => {
            error!(CKR_ATTRIBUTE_VALUE_INVALID)
        }
        (Change, Code::QuotaExceeded) => error!(CKR_DEVICE_MEMORY),
        (Read | Change, Code::NotFound) => error!(CKR_OBJECT_HANDLE_INVALID),
        _ => error!(CKR_FUNCTION_FAILED),
    }
}
