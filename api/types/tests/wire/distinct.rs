//! Tests maps whose keys must be distinct.

use wire::{CreateKey, Patch, UpdateKey};

#[test]
fn a_label_with_two_values_is_rejected() {
    let create = |labels: &str| {
        let body = format!(r#"{{"name":"a","labels":{labels}}}"#);
        serde_json::from_str::<CreateKey>(&body).map(|it| it.labels.map(|it| it.len()))
    };
    assert_eq!(create(r#"{"team":"a","tier":"a"}"#).unwrap(), Some(2));
    assert_eq!(create(r#"{"team":"a","team":"a"}"#).unwrap(), Some(1));
    assert_eq!(create("null").unwrap(), None);
    let error = create(r#"{"team":"a","team":"b"}"#).unwrap_err().to_string();
    assert!(error.contains("`team` has two values"), "{error}");

    let update = |body: &str| serde_json::from_str::<UpdateKey>(body).map(|it| it.labels);
    assert_eq!(update("{}").unwrap(), Patch::Keep);
    assert_eq!(update(r#"{"labels":null}"#).unwrap(), Patch::Clear);
    let removed = Patch::Set([("team".to_owned(), None)].into());
    assert_eq!(update(r#"{"labels":{"team":null}}"#).unwrap(), removed);
    assert!(update(r#"{"labels":{"team":"a","team":null}}"#).is_err());
}
