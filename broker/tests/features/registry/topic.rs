//! `_schemas` as others use it: another registry, and operators.

use thalweg_protocol::TimestampMs;
use thalweg_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use thalweg_protocol::messages::leave_group_request::LeaveGroupRequest;
use thalweg_protocol::messages::{FindCoordinatorRequest, GroupId, JoinGroupRequest};
use thalweg_protocol::records::BatchBuilder;

use super::*;
use crate::asker::string;
use crate::records::produced;
use crate::wire::Client;

fn noop() -> Vec<u8> {
    let mut batch = BatchBuilder::new();
    batch.push(TimestampMs(1), Some(br#"{"keytype":"NOOP","magic":0}"#), None, &[]).unwrap();
    batch.build().unwrap().to_vec()
}

#[test]
fn another_registry_keeps_this_one_read_only_until_it_stops() {
    let broker = Broker::start(options());
    let (id, mut other) = (register(&broker, "s", &record("R", "")), Client::connect(broker.bootstrap()));
    let group = GroupId(string("their-registry"));
    let join = JoinGroupRequest::default()
        .with_group_id(group.clone())
        .with_session_timeout_ms(600_000)
        .with_rebalance_timeout_ms(600_000)
        .with_protocol_type(string("sr"))
        .with_protocols(vec![JoinGroupRequestProtocol::default().with_name(string("v0"))]);
    let member = soon(|| {
        other.ask(1, &FindCoordinatorRequest::default().with_key(group.0.clone()));
        Some(other.ask(3, &join)).filter(|joined| joined.error_code == 0)
    });
    // It could be a registry of another topic.
    register(&broker, "s", &record("R", "before"));
    assert_eq!(produced(&mut other, "_schemas", noop()).0, 0);

    let refusal = ask(&broker, "POST /subjects/s/versions", &record("R", "meanwhile"));
    let message = refusal["message"].as_str().unwrap_or_default();
    assert!(
        refusal["error_code"] == 42205 && message.contains("their-registry") && message.contains("take over"),
        "{refusal}"
    );
    assert_eq!((register(&broker, "s", &record("R", "")), broker.metric("thalweg_registry_read_only")), (id, 1));

    other.ask(1, &LeaveGroupRequest::default().with_group_id(group).with_member_id(member.member_id));
    assert_eq!(register(&broker, "s", &record("R", "after")), id + 2);
    assert_eq!(broker.metric("thalweg_registry_read_only"), 0);
}

#[test]
fn a_client_cannot_make_a_conditional_append() {
    let broker = Broker::start(options());
    register(&broker, "s", &record("R", ""));
    let mut batch = noop();
    batch[..8].copy_from_slice(&(!1_i64).to_be_bytes());
    assert_eq!(produced(&mut Client::connect(broker.bootstrap()), "_schemas", batch).0, 87);
}

#[test]
fn a_topic_that_a_client_creates_is_compacted_and_takes_large_schemas() {
    let mut broker = Broker::start(options());
    assert_eq!(get(&broker, "/subjects"), json!([]));
    operate(broker.bootstrap(), "topic create _schemas -p 1");
    assert!(operate(broker.bootstrap(), "topic describe _schemas").contains("compact"));
    // Such a topic takes batches of 1 MiB.
    let large = record("R", &"long ".repeat(600_000));
    // On a busy host, parsing it can use up the request's time.
    let id = soon(|| {
        let answer = ask(&broker, "POST /subjects/s/versions", &large);
        // The deadline ends either the write, or the round after it.
        let is_late = answer["error_code"] == 50002 || answer.to_string().contains("kept writing");
        assert!(is_late || answer["id"].is_i64(), "{answer}");
        answer["id"].as_i64()
    });
    broker.kill9();
    broker.restart();
    assert_eq!(ask(&broker, "POST /subjects/s", &large)["id"], id);
}

#[test]
fn a_topic_that_is_deleted_with_consent_takes_its_schemas_along() {
    let broker = Broker::start(options());
    register(&broker, "s", &record("R", ""));
    let refusal = thalweg_testkit::try_operate(broker.bootstrap(), "topic delete _schemas").unwrap_err();
    assert!(refusal.contains("--accept removed-records"), "{refusal}");
    assert_eq!(get(&broker, "/subjects"), json!(["s"]));

    operate(broker.bootstrap(), "topic delete _schemas --accept removed-records");
    soon(|| (get(&broker, "/subjects") == json!([])).then_some(()));
    assert_eq!(register(&broker, "t", &record("R", "other")), 1);
    assert!(broker.log().contains("_schemas was deleted"));
}
