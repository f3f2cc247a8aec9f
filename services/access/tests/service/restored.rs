//! Resuming the credentials that a restore has suspended.

use gateway::requests;
use model_types::limits::RESUMED_IDS_MAX;
use serde_json::json;
use service_fixture::TestNode;

use crate::support::parse;

#[test]
fn an_unclear_selection_never_means_all() {
    let node = TestNode::start();
    let root = node.root();
    for (body, reason) in [
        (json!({}), "exactly one"),
        (json!({"ids": []}), "exactly one"),
        (json!({"all": true, "namespace": "team"}), "exactly one"),
        (json!({"all": true, "ids": ["issuer:corp"]}), "exactly one"),
        (json!({"namespace": ""}), "`namespace`"),
        (json!({"ids": ["issuer:corp", "billing"]}), "token:ID"),
        (json!({"ids": vec!["issuer:corp"; RESUMED_IDS_MAX + 1]}), "at most 50"),
    ] {
        let request = requests::ResumeCredentials { selection: parse(body) };
        let error = root.send(&request).map(drop).unwrap_err();
        assert!(error.to_string().contains(reason), "{error}");
    }
}
