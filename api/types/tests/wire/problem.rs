//! Tests error responses.

use wire::{Code, Problem};

#[test]
fn every_code_has_its_status_and_round_trips() {
    for &code in Code::ALL {
        let problem = Problem::new(code).detail("x");
        let json = serde_json::to_string(&problem).unwrap();
        assert!(json.contains(&format!("\"code\":\"{code}\"")), "{json}");
        assert!(json.contains(&format!("\"status\":{}", code.status())), "{json}");
        assert_eq!(serde_json::from_str::<Problem>(&json).unwrap(), problem);
        assert_eq!(code.as_str().parse(), Ok(code));
        assert_eq!(code.is_retryable(), [429, 503].contains(&code.status()));
    }
    assert_eq!(Code::ALL.len(), 32);
}

#[test]
fn unknown_error_code_is_displayed() {
    let json = r#"{"type":"/problems/vault-full","title":"T","status":422,"detail":"full",
        "code":"vault_full","request_id":"r"}"#;
    let problem: Problem = serde_json::from_str(json).unwrap();
    assert_eq!((problem.code, problem.status), (Code::Unknown, 422));
    assert_eq!(problem.to_string(), "vault_full: full");
    assert_eq!(Problem::new(Code::NotFound).to_string(), "not_found: The resource does not exist");
}
