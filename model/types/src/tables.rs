//! Checks that the tables in the manual match the code. Set `GOLDEN=write` to regenerate them.

use std::fmt::{Display, Write};

use crate::{Algorithm, KeyUse, Operation, Purpose, State, StateRule};

fn table(rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let mut text = String::new();
    for (number, row) in rows.into_iter().enumerate() {
        writeln!(text, "| {} |", row.join(" | ")).unwrap();
        if number == 0 {
            writeln!(text, "|{}", "---|".repeat(row.len())).unwrap();
        }
    }
    text
}

fn code(words: impl IntoIterator<Item: Display>) -> String {
    words.into_iter().map(|word| format!("`{word}`")).collect::<Vec<_>>().join(", ")
}

/// Checks that a Markdown table in the manual page `page` has the expected header and rows. The
/// table is found by its first header cell.
fn compare(page: &str, head: &[&str], rows: impl Iterator<Item = Vec<String>>) {
    let path = format!("{}/../../docs/{page}", env!("CARGO_MANIFEST_DIR"));
    let expected = table([head.iter().map(ToString::to_string).collect()].into_iter().chain(rows));
    let text = std::fs::read_to_string(&path).unwrap();
    let (before, rest) = text.split_at(text.find(&format!("\n| {} |", head[0])).unwrap() + 1);
    let (actual, after) = rest.split_at(rest.find("\n\n").unwrap() + 1);
    if std::env::var("GOLDEN").is_ok_and(|mode| mode == "write") {
        std::fs::write(&path, [before, &expected, after].concat()).unwrap();
    } else {
        assert_eq!(actual, expected, "{page}");
    }
}

#[test]
fn documented_tables_match_the_code() {
    let cell = |state: &State, operation| match state.rule(operation) {
        StateRule::Allowed => "yes".to_owned(),
        StateRule::IfAccepted => "if accepted".to_owned(),
        StateRule::Denied => String::new(),
    };
    let head: Vec<_> =
        ["state"].into_iter().chain(Operation::ALL.iter().map(|it| it.as_str())).collect();
    let row = |state: &State| {
        [code([state])]
            .into_iter()
            .chain(Operation::ALL.iter().map(|it| cell(state, *it)))
            .collect()
    };
    compare("using/lifecycle.md", &head, State::ALL.iter().map(row));

    let row = |it: &Algorithm| {
        let mut schemes = [it.signing_schemes(), it.encryption_schemes()].concat();
        schemes.extend(
            it.wrapping_schemes().iter().filter(|one| !it.encryption_schemes().contains(one)),
        );
        let notes = [
            it.messages_max().map(|max| format!("2^{} messages a version", max.ilog2())),
            it.is_deterministic().then(|| "deterministic".into()),
            it.is_draft().then(|| "a draft".into()),
        ];
        vec![code([it]), code(it.purposes()), code(schemes), notes.into_iter().flatten().collect()]
    };
    compare(
        "reference/algorithms.md",
        &["algorithm", "purposes", "schemes", "note"],
        Algorithm::ALL.iter().map(row),
    );

    let row = |key_use: &KeyUse| {
        let is_valid = |purpose: &&Purpose| {
            Algorithm::ALL.iter().any(|it| {
                // `purposes` lists only what a caller may choose for a new key. It omits
                // `CertificateAuthority`, because such a key is created only together with its CA.
                let exists =
                    it.purposes().contains(purpose) || **purpose == Purpose::CertificateAuthority;
                exists && key_use.is_supported_by(*it, **purpose)
            })
        };
        vec![
            key_use.to_string(),
            key_use.operation().to_string(),
            code(Purpose::ALL.iter().filter(is_valid)),
        ]
    };
    compare("reference/algorithms.md", &["use", "kind", "purposes"], KeyUse::ALL.iter().map(row));
}
