//! Sinks: validation, delivery to a file, and their positions.

use std::time::Duration;

use model::{Sender, SinkMove, view};
use model_types::{Action, NodeId, Retention, Span};
use pipeline::{EntityKind, Error, ErrorDetail, RequestAttributes};
use serde_json::{Value, json};
use service_fixture::Outcome;

use super::{Fixture, SEGMENT_LEAVES};
use crate::sinks::SinkPositions;
use values::audit;

/// Splits a JSON body into a sink request and its optional `transport` member.
fn parse_request<T: serde::de::DeserializeOwned>(mut body: Value) -> (T, audit::SinkTransport) {
    let transport = body.as_object_mut().unwrap().remove("transport").unwrap_or_else(|| json!({}));
    (serde_json::from_value(body).unwrap(), serde_json::from_value(transport).unwrap())
}

impl Fixture {
    fn create_sink(&self, body: Value) -> Result<audit::Sink, Error> {
        let mut context =
            self.node.root().request_context(Action::CreateSink, RequestAttributes::default());
        let (request, transport) = parse_request(body);
        self.node
            .block_on(self.service.create_sink(&mut context, &request, &transport))
            .map(|created| created.value)
    }

    /// Creates the sink `s`, which writes to the file `s`.
    pub(super) fn create_file_sink(&self, position: Option<u64>, filter: &Value) -> audit::Sink {
        self.create_sink(json!({
            "id": "s", "kind": "file", "options": {"path": "s"}, "position": position, "filter": filter,
        }))
        .unwrap()
    }

    fn update_sink(&self, body: Value) -> Result<audit::Sink, Error> {
        let mut context =
            self.node.root().request_context(Action::UpdateSink, RequestAttributes::default());
        let (request, transport) = parse_request(body);
        let updated =
            self.node.block_on(self.service.update_sink(&mut context, "s", &request, &transport));
        updated.map(|updated| updated.value)
    }

    fn stored_sink(&self) -> model::Sink {
        self.service.read(|view| view::sink(view, "s")).unwrap().unwrap()
    }

    /// Runs delivery, as after a restart, until the stored position is at the end of the log. Returns all records
    /// in the file.
    pub(super) fn deliver(&self) -> Vec<Value> {
        let sink_positions = SinkPositions::default();
        let caught_up = async {
            while self.stored_sink().position() < self.size() {
                tokio::time::sleep(Duration::from_millis(10)).await;
                self.service.save_positions(&sink_positions).await.unwrap();
            }
        };
        self.node.block_on(async {
            tokio::select! {
                () = self.service.run_sinks(&sink_positions) => unreachable!("`run_sinks` never returns"),
                result = tokio::time::timeout(Duration::from_mins(1), caught_up) => result.unwrap(),
            }
        });
        let file = std::fs::read_to_string(self.node.sink_directory().base.join("s")).unwrap();
        file.lines().map(|line| line.parse().unwrap()).collect()
    }
}

fn leaves(records: &[Value]) -> Vec<u64> {
    records.iter().map(|record| record["leaf"].as_u64().unwrap()).collect()
}

#[test]
fn delivery_starts_at_the_creation_and_resumes_at_the_stored_position() {
    let fixture = Fixture::start();
    fixture.grow_to(10);
    assert_eq!(fixture.create_file_sink(None, &Value::Null).position, 10);
    for size in [20, 30] {
        fixture.grow_to(size);
        assert_eq!(leaves(&fixture.deliver()), (10..size).collect::<Vec<_>>());
    }
    // Rewinding the sink to index 25 redelivers the audit records from there on, followed by the
    // audit record of the rewind itself.
    fixture.update_sink(json!({"position": 25})).unwrap();
    assert_eq!(leaves(&fixture.deliver()), (10..30).chain(25..31).collect::<Vec<_>>());
}

#[test]
fn a_sink_gets_the_leaves_that_match_all_fields_of_its_filter() {
    let fixture = Fixture::start();
    let root = fixture.node.root();
    root.create_key(service_fixture::new_key("other")).unwrap();
    let roleless = root.create_token(&[]).unwrap();
    let first = fixture.size();
    for caller in [&root, &roleless] {
        drop((caller.encrypt("k"), caller.encrypt("other"), caller.rotate("k")));
    }
    fixture.create_file_sink(Some(first), &Value::Null);
    let mut delivered = 0;
    for (filter, offsets) in [
        (json!({"action": "encrypt"}), &[0, 1, 3, 4][..]),
        (json!({"outcome": "released, denied"}), &[0, 1, 3, 4, 5]),
        (json!({"principal": roleless.principal}), &[3, 4, 5]),
        (json!({"key": "other", "outcome": "released"}), &[1]),
    ] {
        fixture.update_sink(json!({"filter": null})).unwrap();
        fixture.update_sink(json!({"filter": filter, "position": first})).unwrap();
        let all = leaves(&fixture.deliver());
        let new: Vec<_> = all[delivered..].iter().map(|leaf| leaf - first).collect();
        assert_eq!(new, offsets, "{filter}");
        delivered = all.len();
    }
}

#[test]
fn a_position_report_is_ignored_if_it_is_stale_and_rejected_if_it_is_for_another_member() {
    let fixture = Fixture::start();
    let Fixture { service, node } = &fixture;
    fixture.grow_to(20);
    fixture.create_file_sink(Some(5), &Value::Null);
    let positioned = fixture.stored_sink().positioned;
    let sender = Sender::Member(NodeId(1));
    let moves = |position| vec![SinkMove { id: "s".into(), positioned, sender, position }];
    node.block_on(service.save_reported_positions(NodeId(2), moves(9)))
        .assert_code("invalid_argument");
    assert_eq!(fixture.stored_sink().position(), 5);

    // A progress report from before the operator reset the sink's position must not undo the reset.
    fixture.update_sink(json!({"position": 2})).unwrap();
    node.block_on(service.save_reported_positions(NodeId(1), moves(9))).unwrap();
    assert_eq!(fixture.stored_sink().position(), 2);
}

#[test]
fn a_lagging_sink_holds_back_pruning_by_age_and_on_request() {
    let fixture = Fixture::start();
    fixture.set_retention(Retention::For(Span::from_hours(100 * 24)));
    fixture.grow_to(4 * SEGMENT_LEAVES);
    fixture.create_file_sink(Some(SEGMENT_LEAVES + 1), &Value::Null);
    fixture.node.advance(Span::from_hours(101 * 24));
    fixture.grow_to(5 * SEGMENT_LEAVES);
    assert_eq!(fixture.apply_retention(), SEGMENT_LEAVES);
    fixture
        .prune(2 * SEGMENT_LEAVES, None)
        .assert_error("wrong_state", "sink s still needs leaf 9");

    fixture.deliver();
    assert_eq!(fixture.apply_retention(), 4 * SEGMENT_LEAVES);
}

#[test]
fn a_sink_gets_a_gap_record_for_leaves_that_were_pruned_for_space() {
    let fixture = Fixture::start_with(|options| options.bytes_max = Some(1));
    fixture.create_file_sink(Some(1), &Value::Null);
    fixture.grow_to(4 * SEGMENT_LEAVES);
    let minimum = fixture.apply_retention();
    assert_eq!(minimum, 3 * SEGMENT_LEAVES);

    let records = fixture.deliver();
    let gap = &records[0];
    assert_eq!(
        [&gap["action"], &gap["from"], &gap["to"]],
        [&json!("gap"), &json!(1), &json!(minimum)]
    );
    assert_eq!(leaves(&records[1..]), (minimum..fixture.size()).collect::<Vec<_>>());
}

/// Delivery does not run in this test, so nothing connects to these hosts.
#[test]
fn invalid_or_unlisted_destinations_are_rejected() {
    let listed = ["siem.invalid"].map(|host| outbound::AllowedHosts::parse_entry(host).unwrap());
    let fixture = Fixture::start_with(|options| options.hosts.0 = Some(listed.into()));
    let outside = fixture.node.sink_directory().base.with_file_name("outside");
    let http = "http://siem.invalid";
    let https = "https://siem.invalid";
    for (kind, options, message) in [
        ("file", json!({"path": outside}), "inside the directory"),
        ("file", json!({"path": "../outside"}), "inside the directory"),
        ("file", json!({"path": "a", "keep": 0}), "from 1 to 1000"),
        ("file", json!({"url": https}), "not for the kind file"),
        ("webhook", json!({"url": https}), "`options.secret` must be given"),
        ("webhook", json!({"url": http, "secret": "s"}), "loopback only"),
        ("otlp", json!({"url": http, "authorization": "s"}), "loopback only"),
        ("otlp", json!({"url": https, "authorization": "a\r\nb: c"}), "one line"),
        ("syslog", json!({"address": "other.invalid:514"}), "does not list"),
        ("syslog", json!({"address": "siem.invalid"}), "`host:port`"),
        (
            "syslog",
            json!({"address": "siem.invalid:514", "tls": true, "ca": "x"}),
            "certificates in PEM",
        ),
    ] {
        let result = fixture.create_sink(json!({"kind": kind, "options": options}));
        result.assert_error("invalid_argument", message);
    }
    assert!(fixture.service.read(|view| view::sinks(view)).unwrap().is_empty());

    fixture.create_file_sink(None, &Value::Null);
    for (patch, message) in [
        (json!({"position": 1_000_000}), "must be from 0 to"),
        (json!({"filter": {"outcome": "denied,lost"}}), "expected some of"),
    ] {
        fixture.update_sink(patch).assert_error("invalid_argument", message);
    }
}

/// Delivery does not run in this test, so nothing connects to the webhook URL.
#[test]
fn the_two_secrets_of_a_webhook_change_independently() {
    let fixture = Fixture::start_with(|options| options.hosts.0 = None);
    let options = json!({"url": "http://localhost/a", "secret": "two\nlines"});
    fixture.create_sink(json!({"id": "s", "kind": "webhook", "options": options})).unwrap();
    let stored = || {
        let secrets =
            fixture.node.block_on(fixture.service.sink_secrets(&fixture.stored_sink())).unwrap();
        let text =
            |it: crypto::SecretBytes| it.expose(|it| String::from_utf8_lossy(it).into_owned());
        let header = secrets.header.map(|(name, value)| format!("{name}: {}", text(value)));
        (text(secrets.hmac_key.unwrap()), header.unwrap_or_default())
    };
    let with_header =
        |name| json!({"options": {"authorization": "b"}, "transport": {"header": name}});
    for (patch, key, header) in [
        (json!({}), "two\nlines", ""),
        (json!({"options": {"authorization": "a"}}), "two\nlines", "authorization: a"),
        (with_header("DD-API-KEY"), "two\nlines", "dd-api-key: b"),
        (json!({"options": {"secret": "new"}}), "new", "dd-api-key: b"),
    ] {
        fixture.update_sink(patch).unwrap();
        assert_eq!(stored(), (key.into(), header.into()));
    }
    for (patch, message) in [
        (json!({"options": {"url": "http://localhost/b"}}), "given again"),
        (json!({"transport": {"header": "referer"}}), "given again"),
        (json!({"transport": {"framing": "newline"}}), "not for the kind webhook"),
        (json!({"options": {"secret": null}}), "must be given"),
        (
            json!({"options": {"authorization": null}, "transport": {"header": "a"}}),
            "needs a value",
        ),
        (with_header("api-key: 1"), "without its value"),
        (with_header("Content-Length"), "must not be"),
    ] {
        fixture.update_sink(patch).assert_error("invalid_argument", message);
    }
    fixture.update_sink(json!({"options": {"authorization": null}})).unwrap();
    assert_eq!(stored(), ("new".into(), String::new()));
}

#[test]
fn a_duplicate_id_or_path_is_reported_as_an_existing_sink() {
    let fixture = Fixture::start();
    fixture.create_file_sink(None, &Value::Null);
    for (id, path) in [("s", "other"), ("other", "s")] {
        let result =
            fixture.create_sink(json!({"id": id, "kind": "file", "options": {"path": path}}));
        result.assert_code("already_exists");
        result.assert_detail(&ErrorDetail::Entity(EntityKind::Sink));
    }
}
