//! `[[binding]]`

use super::prelude::*;

pub(super) const RESOURCE: Resource = Resource {
    section: "binding",
    route: "bindings",
    list_member: "bindings",
    name_field: None,
    owner: Owner::Either,
    rights: &[Right::CreateBinding],
    quota: Some("bindings"),
    fields: &[
        Field(
            "subject",
            Text,
            &[Required, Normalized(subject::normalize), Refers(replace_principal)],
        ),
        Field("role", Word("user"), &[Required]),
    ],
    parse,
    gives_access: |binding| !is_part_of_token(binding),
    reason_to_keep,
    export: |binding| {
        let is_portable = binding.is_portable(binding.stored.text("subject"));
        is_portable.then_some(()).ok_or("its subject exists only in this cluster")
    },
    ..Resource::DEFAULT
};

fn parse(fields: &Fields, namespace: Option<&str>) -> Result<Fields, FieldError> {
    if fields::text(fields, "role") == "operator" && namespace.is_some() {
        let reason = "`operator` is a cluster-wide role: set `scope = \"cluster\"`";
        return Err(FieldError::new("role", reason));
    }
    parse_as::<wire::CreateBinding>(fields, namespace)
}

/// Whether a token was created with this role, which makes it part of a credential that files cannot declare.
fn is_part_of_token(binding: &StoredObject) -> bool {
    let Some(token) = binding.text("subject").strip_prefix("token:") else { return false };
    // Release 0.5.0 does not send `explicit`. The id of such a binding starts with the first 14 bytes of the token's id.
    let is_derived = token.get(..28).is_some_and(|start| binding.text("id").starts_with(start));
    binding.response["explicit"] != true && (is_derived || binding.response["inherited"] == true)
}

fn reason_to_keep(Undeclared { input, id, stored, .. }: Undeclared<'_>) -> Option<&'static str> {
    let subject = stored.text("subject");
    let machines = references::named_objects(&id.collection, &stored.fields);
    if subject.starts_with("token:") {
        Some(if is_part_of_token(stored) {
            "it is a token's role"
        } else {
            "files cannot declare the roles of a token"
        })
    } else if input.caller.bindings.iter().any(|own| own.id == stored.text("id")) {
        Some(OWN_ACCESS)
    } else if subject.starts_with("machine:") && machines.is_empty() {
        Some("you may not read its machine")
    } else {
        let is_declared = machines.iter().any(|machine| input.declares(machine));
        (input.state.credential_holders.contains(subject) && !is_declared)
            .then_some(OTHER_CREDENTIAL)
    }
}
