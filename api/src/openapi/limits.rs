//! JSON Schema constraints for fields, built from the constants that the server enforces.
//!
//! A schema cannot express limits that depend on a setting or on the date. Those are described in
//! the field's doc comment.

use model::KekPolicy;
use model_types::limits::{
    AAD_MAX, ALIAS_NAME_MAX, ATTRIBUTE_NAME_MAX, ATTRIBUTES_BYTES_MAX, ATTRIBUTES_MAX,
    AZURE_KID_MAX, BACKUP_FILE_NAME_MAX, BACKUP_RECIPIENTS_MAX, CONTEXT_MAX, DERIVED_BITS_MAX,
    DESCRIPTION_MAX, DRILL_FAILURE_MAX, DRILL_TARGET_TEXT_MAX, GRANT_NAME_MAX, GRANT_PAIRS_MAX,
    GROUPS_MAX, ISSUER_KEYS_MAX, JOIN_TOKEN_USES_MAX, JWT_MAX, KEY_MATERIAL_MAX, KEY_TAGS_MAX,
    LABEL_MAX, LABELS_MAX, MIGRATED_VERSIONS_MAX, NAMESPACE_POLICIES_MAX, OPERATOR_REASON_MAX,
    PAGE_SIZE_MAX, PLAINTEXT_MAX, POLICY_DESCRIPTION_MAX, POLICY_TEXT_MAX, RANDOM_MAX, REASON_MAX,
    ROTATE_BYTES_MIN, ROTATED_FILES_MAX, SINK_TEXT_MAX, SOURCES_MAX, SUBJECT_MAX, SUBJECT_NAME_MAX,
    TAG_NAME_MAX, TAG_VALUE_MAX, TESTED_CALLS_MAX, TOKEN_NAME_MAX, TOKEN_OBJECT_MAX, WITNESSES_MAX,
};
use model_types::{
    Algorithm, KeyName, Name, NodeName, Origin, PROFILE_ENTRIES_MAX, Right, RightGroup, Scheme,
    host,
};
use serde::Serialize;
use serde_json::{Value, json};

/// Matches one line of text without control characters. The server also rejects invisible
/// characters, but client generators share no regex syntax for them.
const LINE: &str = r"^[^\x00-\x1f\x7f-\x9f]*$";
/// Matches text without control characters other than line feeds and tabs.
const TEXT: &str = r"^[^\x00-\x08\x0b-\x1f\x7f-\x9f]*$";
/// Matches canonical standard base64: padded, and with the unused trailing bits set to zero.
const BASE64: &str =
    "^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/][AQgw]==|[A-Za-z0-9+/]{2}[AEIMQUYcgkosw048]=)?$";
/// Matches an RFC 3339 time in UTC, from 1970 on.
const TIME: &str = r"^(19[7-9]\d|[2-9]\d{3})-\d{2}-\d{2}T\d{2}:\d{2}:\d{2}(\.\d{1,9})?Z$";
/// Matches a duration such as `1h 30m`. The number of digits is limited so that nearly every match
/// fits in a 64-bit count of milliseconds.
const SPAN: &str = "^(([0-9]{1,8} ?(s|m|h|d|w|mo|y|(sec|second|min|minute|hr|hour|day|week|month|yr|year)s?)|[0-9]{1,19} ?ms) ?){1,6}$";
const PLAIN_NAME: &str = "^[a-z0-9][a-z0-9-]{0,62}$";
const ID: &str = "^[0-9a-f]{32}$";
const LONG_ID: &str = "^[0-9a-f]{64}$";
/// The maximum number of entries in each list of an identity provider's configuration, such as its
/// JWT audiences or OAuth scopes.
const ISSUER_LIST_MAX: usize = 16;

/// The constraints that apply to a named schema as a whole.
pub(super) fn for_schema(name: &str) -> Option<Value> {
    Some(match name {
        "Bytes64" | "SecretBase64" => json!({"pattern": BASE64, "format": "byte"}),
        "Time" => json!({"pattern": TIME, "format": "date-time"}),
        "Span" => json!({"pattern": SPAN}),
        "RawVersion" => json!({"minimum": 1, "maximum": u32::MAX}),
        "PssSalt" => json!({"pattern": "^(hash|auto|[0-9]{1,3})$"}),
        "Sign" | "Verify" => one_of("message", "digest"),
        "CheckCredential" => one_of("jwt", "certificate_pem"),
        "RegisterCertificate" => {
            let mut schema = one_of("roles", "principal");
            schema["not"] = json!({"allOf": [given("certificate"), given("csr")]});
            schema
        }
        "CreateAccessKey" => {
            let is_xks = json!({"properties": {"kind": {"const": "xks"}}, "required": ["kind"]});
            let with_xks = json!({
                "not": {"allOf": [given("roles"), given("principal")]},
                "properties": {"session": {"const": false}},
            });
            let otherwise = json!({"allOf": [one_of("roles", "principal")], "not": given("keys")});
            json!({"if": is_xks, "then": with_xks, "else": otherwise})
        }
        "XksKeys" => json!({"minItems": 1, "maxItems": model_types::XKS_KEYS_MAX}),
        "CreateCa" => {
            let is_external =
                json!({"required": ["external"], "properties": {"external": {"const": true}}});
            json!({"not": {"allOf": [given("parent"), is_external]}})
        }
        "PreferredZonePatch" => {
            json!({"pattern": format!("^$|{}", NodeName::PATTERN), "maxLength": NodeName::MAX})
        }
        "RevokeIssued" => one_of("certificate", "serial"),
        "ActivityQuery" => one_of("principals", "node"),
        "Attribute" => one_of("value", "binary"),
        "ResumeCredentials" => {
            let selects_nothing = json!({"properties": {"namespace": {"not": {"type": "string"}}, "all": {"const": false}, "ids": {"maxItems": 0}}});
            json!({"minProperties": 1, "maxProperties": 1, "not": selects_nothing})
        }
        "LinkSource" => one_of("object", "object_id"),
        "Wrap" => one_of("key_material", "key"),
        "CertificateRequest" => one_of("self_signed", "pem"),
        // This is the schema of a node id. An earlier release published it under the name `u64`,
        // and renaming it would break generated clients.
        "u64" => json!({
            "description": "The id that the cluster assigned to a node. Ids are never reused.",
            "minimum": 1,
            "maximum": i64::MAX,
        }),
        _ => return None,
    })
}

/// The constraints on one field of a request.
pub(super) fn for_field(schema: &str, field: &str) -> Option<Value> {
    Some(match (schema, field) {
        ("CreateKey" | "RestoreKey" | "NewKeyContext", "name")
        | ("Reencrypt", "to_key")
        | ("Wrap" | "PutAlias", "key") => key_name(),
        ("CreateKey" | "UpdateKey" | "LinkKey", "description") => {
            json!({"pattern": TEXT, "maxLength": DESCRIPTION_MAX})
        }
        ("RotationRequest" | "RotationPatch", "next_at") => json!({"readOnly": true}),
        ("RotationRequest" | "RotationPatch", "retire_after") => {
            json!({"not": {"type": "string", "pattern": "^(0+[a-z]+)+$"}})
        }
        ("DataKeyPairRequest", "algorithm") => only(Algorithm::ALL, |it| it.has_public_key()),
        ("ImportParametersRequest", "scheme") => {
            only(Scheme::ALL, |it| Scheme::IMPORT.contains(it))
        }
        ("Verify", "signature") => json!({"pattern": "^[A-Za-z0-9+/=_-]*$"}),
        ("Encrypt" | "RawEncrypt", "plaintext")
        | ("Sign" | "Verify" | "MakeMac" | "VerifyMac", "message") => bytes(PLAINTEXT_MAX),
        ("Sign" | "Verify", "context") => bytes(CONTEXT_MAX),
        ("Derive", "bits") => json!({"minimum": 8, "maximum": DERIVED_BITS_MAX, "multipleOf": 8}),
        ("SignJwt", "headers") => {
            json!({"propertyNames": {"not": {"enum": ["alg", "kid", "b64"]}}})
        }
        ("Wrap", "azure_kid") => line(1, AZURE_KID_MAX),
        ("Wrap", "key_material") => bytes(KEY_MATERIAL_MAX),
        ("CompromiseRequest" | "AcceptExposure", "reason") => line(1, REASON_MAX),
        ("MigrateKey", "versions") => json!({"minItems": 1, "maxItems": MIGRATED_VERSIONS_MAX}),
        ("MigrateKey", "algorithm") => only(Algorithm::ALL, |it| it.is_in_vault()),
        ("Import", "import_id")
        | ("CreateToken", "replaces")
        | ("DrillResult", "lineage_id" | "cluster_id" | "kit") => {
            json!({"pattern": ID})
        }
        // Key versions start at 1, except in `AuditKey` and `CallContext`, where 0 is allowed.
        (_, "version" | "first_version" | "decrypt_from" | "protect_from")
            if !matches!(schema, "AuditKey" | "CallContext") =>
        {
            json!({"minimum": 1, "maximum": u32::MAX})
        }
        (_, "statement" | "signature" | "signatures") => json!({"minLength": 4}),
        ("CreateKey" | "CreateNamespace" | "LinkKey", "labels") => labels(&json!("string")),
        ("UpdateKey" | "UpdateNamespace", "labels") => labels(&json!(["string", "null"])),
        ("CsrRequest" | "SelfSigned", "subject") => json!({"maxLength": SUBJECT_MAX}),
        ("AuditText", "text")
        | ("SinkOptionsPatch", "ca")
        | ("WitnessConfig", "vkey")
        | ("Agree", "public_key")
        | ("RegisterCertificate", "certificate" | "csr")
        | ("SignCsr" | "SignIntermediate", "csr")
        | ("SetCaCertificate", _)
        | ("RevokeIssued", "certificate" | "serial")
        | ("CertificateRequest", "pem") => {
            json!({"maxLength": wire::BODY_MAX})
        }
        ("AuditSettingsPatch", "retention") => {
            json!({"pattern": format!("^(disk|forever)$|{SPAN}")})
        }
        ("AuditSettingsPatch", "witnesses_required") => json!({"maximum": WITNESSES_MAX}),
        ("PruneAudit", "archived_sha256") => json!({"pattern": "^[0-9a-fA-F]{64}$"}),
        ("CreateSink", "id") => json!({"pattern": PLAIN_NAME}),
        ("SinkOptionsPatch", "url" | "address" | "path" | "secret" | "authorization")
        | ("SinkFilter", _)
        | ("WitnessConfig", "url") => json!({"minLength": 1, "maxLength": SINK_TEXT_MAX}),
        ("SinkTransport", "header") => json!({"pattern": "^[A-Za-z0-9_-]{1,64}$"}),
        ("SinkOptionsPatch", "rotate_bytes") => json!({"minimum": ROTATE_BYTES_MIN}),
        ("SinkOptionsPatch", "keep") => json!({"minimum": 1, "maximum": ROTATED_FILES_MAX}),
        ("UpdateWitnesses", "witnesses") => json!({"maxItems": WITNESSES_MAX}),
        ("WitnessConfig", "name") => json!({"pattern": "^[!-*,-~]{1,255}$"}),
        ("CreateCa", "name" | "parent") | ("CreateAcmeBinding", "name") => {
            json!({"pattern": Name::PATTERN})
        }
        ("CreateCa", "subject") => json!({"minLength": 1, "maxLength": SUBJECT_MAX}),
        ("CreateCa", "algorithm") => {
            only(Algorithm::ALL, |found| crypto::x509::is_certifiable(*found))
        }
        ("PutProfile", "requesters" | "dns_names" | "ip_ranges" | "uris") => {
            list(PROFILE_ENTRIES_MAX, json!({"maxLength": 2_048}))
        }
        ("PutProfile", "usages") => json!({"minItems": 1}),
        ("CreateAcmeBinding", "dns_names") => {
            json!({"minItems": 1, "maxItems": PROFILE_ENTRIES_MAX, "items": {"type": "string", "maxLength": 254}})
        }
        ("Approvers", "group") => {
            let issuer = Name::PATTERN.trim_end_matches('$');
            let name = LINE.trim_matches(['^', '*', '$']);
            json!({"pattern": format!("{issuer}/{name}{{1,{SUBJECT_NAME_MAX}}}$")})
        }
        ("RegisterCertificate", "roles") => {
            json!({"items": {"type": "string", "enum": ["officer", "user", "auditor"]}})
        }
        ("Principals", "principals") => json!({"maxItems": PAGE_SIZE_MAX}),
        ("RemainingAccessQuery", "principal") => string(principal("user|service", ID)),
        ("ActivityQuery", "principals") => {
            json!({"minItems": 1, "maxItems": wire::BODY_MAX, "items": string(principal("user|service", ID))})
        }
        ("Attribute", "name") => line(1, ATTRIBUTE_NAME_MAX),
        ("Attribute", "value") | ("Link", "key") => json!({"maxLength": ATTRIBUTES_BYTES_MAX}),
        ("SetAttributes", "attributes" | "links") => json!({"maxItems": ATTRIBUTES_MAX}),
        ("CreateToken" | "RegisterCertificate" | "CreateAccessKey", "name") => {
            line(1, TOKEN_NAME_MAX)
        }
        ("CreateJoinToken", "name" | "zone") => node_name(),
        ("CreateJoinToken", "uses") => json!({"minimum": 1, "maximum": JOIN_TOKEN_USES_MAX}),
        ("CreateJoinToken", "auto_approve") => json!({"not": {"const": true}}),
        ("DrillResult", "state_digest") => json!({"pattern": LONG_ID}),
        ("DrillResult", "failure") => line(1, DRILL_FAILURE_MAX),
        ("BackupTarget", "destination" | "endpoint") => line(0, DRILL_TARGET_TEXT_MAX),
        ("BackupTarget", "recipients") => {
            json!({"maxItems": BACKUP_RECIPIENTS_MAX, "items": {"type": "string", "maxLength": DRILL_TARGET_TEXT_MAX}})
        }
        ("MakeBackup", "recipients") => json!({"minItems": 1, "maxItems": BACKUP_RECIPIENTS_MAX}),
        (
            "Encrypt" | "Decrypt" | "Reencrypt" | "DataKeyRequest" | "RawEncrypt" | "RawDecrypt",
            "aad" | "to_aad",
        )
        | ("Derive", "context")
        | ("DataKeyPairRequest", "aad") => bytes(AAD_MAX),
        (_, "recipient") => {
            json!({"minLength": base64_length(32), "maxLength": base64_length(1_568)})
        }
        // Allows 128, 192, 256 or 512. An `enum` would make client generators create a separate
        // type.
        ("DataKeyRequest", "bits") => {
            let others = json!({"enum": [320, 384, 448]});
            json!({"minimum": 128, "maximum": 512, "multipleOf": 64, "not": others})
        }
        ("RandomRequest", "bytes") => json!({"minimum": 1, "maximum": RANDOM_MAX}),
        ("SettingsPatch", "kek_wraps_max") => {
            json!({"minimum": KekPolicy::WRAPS_MAX_LOWER_BOUND, "maximum": KekPolicy::WRAPS_MAX})
        }
        ("SettingsPatch", "certificate_names") => {
            let name = json!({"type": "string", "pattern": "^[A-Za-z0-9._:-]+$", "maxLength": host::NAME_MAX});
            json!({"maxItems": host::CERTIFICATE_NAMES_MAX, "items": name})
        }
        ("ActivityQuery", "records_max") | ("SettingsPatch", "rewrap_rate") => {
            json!({"maximum": u32::MAX})
        }
        _ => return for_link_field(schema, field).or_else(|| for_access_field(schema, field)),
    })
}

/// The constraints on the fields that concern linked keys.
fn for_link_field(schema: &str, field: &str) -> Option<Value> {
    Some(match (schema, field) {
        ("CreateKey", "origin") => only(Origin::ALL, |origin| *origin != Origin::Linked),
        ("LinkSource", "token") => json!({"pattern": Name::PATTERN}),
        ("LinkSource", "object") => json!({"minLength": 1, "maxLength": TOKEN_OBJECT_MAX}),
        ("LinkSource", "object_id") => {
            json!({"pattern": "^([0-9a-fA-F]{2})+$", "maxLength": 2 * TOKEN_OBJECT_MAX})
        }
        ("LinkSource", "public_key_hash") => json!({"pattern": "^[0-9a-fA-F]{64}$"}),
        _ => return None,
    })
}

/// The constraints on the fields of access control requests.
fn for_access_field(schema: &str, field: &str) -> Option<Value> {
    Some(match (schema, field) {
        ("CreateMachine" | "CreateNamespace", "name")
        | ("Login", "issuer" | "machine")
        | ("DraftPolicy", "id")
        | ("ResumeCredentials" | "CertifyDestruction", "namespace") => {
            json!({"pattern": Name::PATTERN})
        }
        ("Login", "jwt" | "secret") => json!({"minLength": 1, "maxLength": JWT_MAX}),
        (
            "CreateToken" | "CreateMachine" | "CreateMachineSecret" | "GrantConstraints",
            "source",
        ) => list(SOURCES_MAX, json!({"pattern": "^[0-9A-Fa-f:.]+(/[0-9]+)?$"})),
        ("CreateMachineSecret", "uses") => json!({"minimum": 1, "maximum": u32::MAX}),
        ("Quotas" | "QuotasPatch", _) | ("CallContext", "version") => json!({"maximum": u32::MAX}),
        ("CreateBinding", "subject") => principal("user|service|group", Name::PATTERN),
        (
            "RevokePrincipal" | "Explain" | "RegisterCertificate" | "CreateAccessKey",
            "principal",
        )
        | ("CreateGrant", "grantee" | "retiring") => principal("user|service", Name::PATTERN),
        ("ResumeCredentials", "ids") => list(
            model_types::limits::RESUMED_IDS_MAX,
            json!({"pattern": "^(token|secret|certificate|grant|issuer):"}),
        ),
        ("CreateGrant", "name") => line(1, GRANT_NAME_MAX),
        ("GrantConstraints", "aad_pairs_equal" | "aad_pairs_include") => {
            json!({"maxProperties": GRANT_PAIRS_MAX})
        }
        ("CreateAccessKey", "roles") => {
            json!({"items": {"type": "string", "enum": ["officer", "user", "auditor", "admin"]}})
        }
        ("SetTags", "set") => json!({
            "maxProperties": KEY_TAGS_MAX,
            "propertyNames": string(line(1, TAG_NAME_MAX)),
            "additionalProperties": string(line(0, TAG_VALUE_MAX)),
        }),
        ("SetTags", "remove") => list(KEY_TAGS_MAX, line(1, TAG_NAME_MAX)),
        ("Exemption", "principal") => principal("user|service", ID),
        ("RefuseCredential", "sha256") | ("GrantConstraints", "aad_sha256") => {
            json!({"pattern": "^[0-9a-fA-F]{64}$"})
        }
        ("PutPolicy" | "DraftPolicy", "text") => {
            json!({"minLength": 1, "maxLength": POLICY_TEXT_MAX})
        }
        ("PutApprovalRule", "approvals") => {
            json!({"minimum": 1, "maximum": model::Quorum::APPROVALS_MAX})
        }
        ("PutApprovalRule", "operations") => {
            let rights = Right::ALL.iter().map(ToString::to_string);
            let names = rights.chain(RightGroup::ALL.iter().map(ToString::to_string));
            let names: Vec<_> = names.filter(|it| Right::covered_by(it).next().is_some()).collect();
            // A pattern, because an `enum` would make client generators create a separate type.
            let item = string(json!({"pattern": format!("^({})$", names.join("|"))}));
            json!({"minItems": 1, "maxItems": 100, "items": item})
        }
        ("CreateGrant", "operations") => json!({"minItems": 1}),
        ("Exemption", "keys") => {
            json!({"minItems": 1, "maxItems": 100})
        }
        ("DecideApproval", "hash") | ("CreateGrant", "parent") => json!({"pattern": LONG_ID}),
        ("DecideApproval", "comment") => json!({"pattern": LINE, "maxLength": OPERATOR_REASON_MAX}),
        ("PutApprovalRule", "exempt") => json!({"maxItems": 100}),
        ("PutPolicy", "description") => {
            json!({"pattern": TEXT, "maxLength": POLICY_DESCRIPTION_MAX})
        }
        ("TestPolicy", "put") => json!({"maxItems": NAMESPACE_POLICIES_MAX}),
        ("TestPolicy", "delete") => {
            list(NAMESPACE_POLICIES_MAX as usize, json!({"pattern": Name::PATTERN}))
        }
        ("TestPolicy", "last") => json!({"minimum": 1, "maximum": TESTED_CALLS_MAX}),
        ("Explain" | "WhoCan", "action") => json!({"enum": Right::ALL}),
        ("WhoCould", "action") => json!({"enum": Right::on_keys().collect::<Vec<_>>()}),
        ("Explain" | "WhoCan" | "WhoCould" | "CertifyDestruction", "key") => key_name(),
        ("Explain", "groups") => json!({"maxItems": GROUPS_MAX}),
        ("NewKeyContext", "labels") => list(LABELS_MAX, line(2, 2 * LABEL_MAX + 1)),
        ("CallContext", "source") => json!({"pattern": "^[0-9A-Fa-f:.]+$"}),
        ("CallContext", "aad") | ("CheckCredential", _) | ("PutIssuer", "roots_pem" | "ca_pem") => {
            json!({"maxLength": wire::BODY_MAX})
        }
        ("PutIssuer", "url" | "jwks_url") => line(1, SINK_TEXT_MAX),
        ("PutIssuer", "keys") => json!({"maxItems": ISSUER_KEYS_MAX}),
        ("PutIssuer", "trust_domain") => {
            json!({"pattern": format!("^(spiffe://)?[a-z0-9._-]{{1,{SUBJECT_NAME_MAX}}}$")})
        }
        ("PutIssuer", "audiences") | ("IssuerMfa", _) | ("IssuerLogin", "scopes") => {
            list(ISSUER_LIST_MAX, line(1, SUBJECT_NAME_MAX))
        }
        ("IssuerSubject" | "IssuerGroups", "claim")
        | ("IssuerLogin", "client_id")
        | ("IssuerOptions", "client_secret") => line(1, SUBJECT_NAME_MAX),
        ("IssuerOptions", "groups_filter") => list(GROUPS_MAX, line(1, SUBJECT_NAME_MAX)),
        ("IssuerGroups", "patterns") => {
            let name = string(line(1, SUBJECT_NAME_MAX));
            json!({"maxProperties": GROUPS_MAX, "propertyNames": name, "additionalProperties": name})
        }
        _ => return None,
    })
}

/// The schema of a parameter in a path or a query string.
pub(super) fn for_parameter(path: &str, name: &str) -> Value {
    let schema = match name {
        "name" if path.ends_with("/entries") => json!({}),
        "name" => json!({
            "pattern": format!("{}|^id:[0-9a-fA-F]{{32}}$", KeyName::PATTERN),
            "maxLength": KeyName::MAX,
        }),
        "key" if path.ends_with("/aliases") || path.ends_with("/permissions") => key_name(),
        "alias" => {
            json!({"pattern": format!("^[a-zA-Z0-9/_-]{{1,{ALIAS_NAME_MAX}}}$"), "not": {"pattern": "^aws/"}})
        }
        "grantee" | "retiring" => principal("user|service", Name::PATTERN),
        "file" => line(1, BACKUP_FILE_NAME_MAX),
        "reason" => json!({"pattern": LINE, "maxLength": OPERATOR_REASON_MAX}),
        "ns" | "policy" | "rule" | "issuer" | "machine" | "ca" | "profile" | "acme_binding" => {
            json!({"pattern": Name::PATTERN})
        }
        "namespace" if path.ends_with("/inventory") => json!({"pattern": Name::PATTERN}),
        "id" if path.contains("/sinks/") => json!({"pattern": PLAIN_NAME}),
        "version" => return number(u32::MAX.into()),
        "from" | "to" if !path.ends_with("/consistency") => {
            json!({"pattern": TIME, "format": "date-time"})
        }
        "leaf" | "after_leaf" | "from" | "to" => {
            return json!({"type": "integer", "format": "int64", "minimum": 0, "maximum": i64::MAX});
        }
        "page_size" => return number(PAGE_SIZE_MAX.into()),
        "page_token" => json!({"pattern": "^[A-Za-z0-9_-]*$"}),
        "label" => json!({"pattern": "^[^:]+:"}),
        "id" if path.contains("/grants/") => json!({"pattern": LONG_ID}),
        "id" if path.contains("/access-keys/") => {
            json!({"pattern": "^([0-9a-f]{32}|A[KS]IA[A-Z2-7]{16})$"})
        }
        "id" if has_node_id(path) => return number(i64::MAX),
        "id" => json!({"pattern": ID}),
        "Idempotency-Key" => json!({"pattern": r"^[!-~]([\t -~]{0,253}[!-~])?$"}),
        "If-Match" | "If-None-Match" => json!({"pattern": r#"^("[0-9]{1,18}"|\*)$"#}),
        _ => json!({}),
    };
    string(schema)
}

fn string(mut schema: Value) -> Value {
    schema["type"] = json!("string");
    schema
}

/// Constrains an array of strings.
fn list(max_value: usize, item: Value) -> Value {
    json!({"maxItems": max_value, "items": string(item)})
}

/// Builds the pattern for a principal's name: `token:<id>`, `machine:<name>` or
/// `<kind>:<issuer>/<subject>`. `kinds` lists the allowed kinds, separated by `|`. `machine` is the
/// pattern for a machine, because some fields take only its id.
fn principal(kinds: &str, machine: &str) -> Value {
    let machine = machine.trim_matches(['^', '$']);
    let name = Name::PATTERN.trim_matches(['^', '$']);
    let id = ID.trim_matches(['^', '$']);
    let subject = format!("{}{{1,{SUBJECT_NAME_MAX}}}", LINE.trim_matches(['^', '*', '$']));
    json!({"pattern": format!("^(token:{id}|machine:{machine}|({kinds}):{name}/{subject})$")})
}

/// Requires exactly one of two fields. It uses `if`, which client generators ignore, because
/// `oneOf` would make them create two types.
fn one_of(first: &str, second: &str) -> Value {
    json!({"if": given(first), "then": {"not": given(second)}, "else": given(second)})
}

/// Matches an object in which the field is present and not null.
fn given(field: &str) -> Value {
    json!({"required": [field], "properties": {field: {"not": {"type": "null"}}}})
}

/// Restricts a field to some values of its enum, without changing the field's type.
fn only<T: Serialize>(all: &[T], is_allowed: impl Fn(&T) -> bool) -> Value {
    json!({"not": {"enum": all.iter().filter(|value| !is_allowed(value)).collect::<Vec<_>>()}})
}

fn number(max_value: i64) -> Value {
    json!({"type": "integer", "format": "int64", "minimum": 1, "maximum": max_value})
}

/// Whether the `{id}` parameter of `path` is a numeric node id.
fn has_node_id(path: &str) -> bool {
    ["nodes", "joins", "exposures"]
        .iter()
        .any(|segment| path.contains(&format!("/{segment}/{{id}}")))
}

fn key_name() -> Value {
    json!({"pattern": KeyName::PATTERN, "maxLength": KeyName::MAX})
}

fn node_name() -> Value {
    json!({"pattern": NodeName::PATTERN, "maxLength": NodeName::MAX})
}

fn line(min_value: usize, max_value: usize) -> Value {
    json!({"pattern": LINE, "minLength": min_value, "maxLength": max_value})
}

fn labels(kind: &Value) -> Value {
    let mut value = line(0, LABEL_MAX);
    value["type"] = kind.clone();
    let mut name = line(1, LABEL_MAX);
    name["type"] = json!("string");
    json!({"maxProperties": LABELS_MAX, "propertyNames": name, "additionalProperties": value})
}

fn bytes(max_value: usize) -> Value {
    json!({"maxLength": base64_length(max_value)})
}

const fn base64_length(bytes: usize) -> usize {
    bytes.div_ceil(3) * 4
}
