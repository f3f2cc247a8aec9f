//! The `[signing_tokens.NAME]` sections: PKCS#11 tokens whose private keys can be linked.

use std::path::Path;

use hsm::signing::Setup;
use model_types::{Name, Namespace};
use signing_tokens::TokenSettings;

use super::reader::{ConfigReader, Section};
use super::values::{InvalidValue, duration, path};

pub(super) fn read<'a>(
    reader: &mut ConfigReader<'a>,
    root: &mut Section<'a>,
    data_dir: Option<&Path>,
) -> Vec<TokenSettings> {
    let mut tokens = Vec::new();
    for (name, mut section) in reader.named_sections(root, "signing_tokens") {
        let name = Name::new(name.as_str()).map_err(|reason| {
            reader.add_error(section.line(), format!("the name of a signing token {reason}"));
        });
        let token = read_token(reader, &mut section, name.ok(), data_dir);
        tokens.extend(token);
        reader.finish(section);
    }
    tokens
}

fn read_token<'a>(
    reader: &mut ConfigReader<'a>,
    section: &mut Section<'a>,
    name: Option<Name>,
    data_dir: Option<&Path>,
) -> Option<TokenSettings> {
    let plain = |text: &str| Ok::<_, InvalidValue>(text.to_owned());
    let module = reader.required(section, "module", path);
    let token_label = reader.required(section, "token_label", plain);
    let serial = reader.optional(section, "serial", plain);
    let pin_file = reader.required(section, "pin_file", path);
    let namespaces = reader.list(section, "namespaces", |text| {
        Namespace::new(text).map_err(|reason| format!("a namespace {reason}").into())
    });
    let objects = reader.optional_list(section, "objects", plain);
    let sessions = reader.defaulted(section, "sessions", "4", |text| {
        let is_in_range = |sessions: &usize| (1..=256).contains(sessions);
        text.parse().ok().filter(is_in_range).ok_or("must be from 1 to 256".into())
    });
    let deadline = reader.defaulted(section, "deadline", "3s", duration);
    let environment = reader.strings(section, "environment");
    let setup = Setup {
        module: module?,
        token_label: token_label?,
        serial,
        pin_file: pin_file?,
        pin_history_dir: data_dir?.to_owned(),
        sessions,
        objects,
    };
    Some(TokenSettings { name: name?, namespaces: namespaces?, setup, deadline, environment })
}
