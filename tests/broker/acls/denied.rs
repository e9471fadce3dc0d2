//! Every API, asked by somebody who may do nothing.

use thalweg_messages::admin::{self, AdminReply, AdminRequest};
use thalweg_protocol::messages::ApiKey;
use thalweg_protocol::recode::recode_response;

use crate::acls::doors::Doors;
use crate::every_api::{World, body, request};
use crate::fields::{every_version, expected, find_coordinator, world};
use crate::wire::{Client, PATIENCE, Reply, frame};

/// TOPIC_, GROUP_, CLUSTER_ and TRANSACTIONAL_ID_AUTHORIZATION_FAILED.
const DENIALS: [&str; 4] = ["29", "30", "31", "53"];

/// Answered without a denial: what they tell is everybody's, or nothing.
fn is_open(key: ApiKey, version: i16) -> bool {
    match key {
        ApiKey::ApiVersions | ApiKey::DescribeCluster | ApiKey::ListGroups | ApiKey::ListTransactions => true,
        // There is no room for an error yet.
        ApiKey::DescribeLogDirs => version < 3,
        // Refused for other reasons: there is nothing to authenticate, and nobody has proved to be somebody.
        ApiKey::SaslHandshake
        | ApiKey::SaslAuthenticate
        | ApiKey::CreateDelegationToken
        | ApiKey::RenewDelegationToken
        | ApiKey::ExpireDelegationToken
        | ApiKey::DescribeDelegationToken => true,
        _ => is_about_itself(key),
    }
}

/// What a client says of itself is remembered, so that the next answer is another.
fn is_about_itself(key: ApiKey) -> bool {
    matches!(key, ApiKey::GetTelemetrySubscriptions | ApiKey::PushTelemetry)
}

fn ask(client: &mut Client, key: ApiKey, version: i16, world: &World) -> String {
    assert!(client.send(&frame(&request(key, version, &body(key, version, world)))));
    let Reply::Answer(mut answer) = client.reply(PATIENCE) else { panic!("no answer to {key:?} version {version}") };
    drop(answer.split_to(if key.response_header_version(version) >= 1 { 5 } else { 4 }));
    recode_response(key, version, &mut answer).unwrap().text
}

fn codes(answer: &str) -> impl Iterator<Item = &str> {
    answer.split("error_code: ").skip(1).map(|rest| rest.split([',', ' ']).next().unwrap_or_default())
}

/// Names in place of what a world has: what is there and what is not can be told apart by nothing else.
fn without_names(mut answer: String, world: &World) -> String {
    let named = [
        (&world.topic, "TOPIC"),
        (&world.other_topic, "OTHER"),
        (&world.new_topic, "NEW"),
        (&world.group, "GROUP"),
        (&world.idle_group, "IDLE"),
        (&world.new_group, "NEW-GROUP"),
        (&world.consumer_group, "CONSUMERS"),
        (&world.streams_group, "STREAMS"),
        (&world.share_group, "SHARERS"),
        (&world.idle_share_group, "IDLE-SHARERS"),
        (&world.transactional_id, "TRANSACTIONS"),
        (&world.member, "MEMBER"),
    ];
    for (name, stands_for) in named {
        answer = answer.replace(name.as_str(), stands_for);
    }
    answer
}

/// A world in which nothing is there.
fn ghosts(world: &World) -> World {
    let ghost = |name: &String| format!("ghost-{name}");
    World {
        topic: ghost(&world.topic),
        other_topic: ghost(&world.other_topic),
        group: ghost(&world.group),
        member: ghost(&world.member),
        new_topic: ghost(&world.new_topic),
        idle_group: ghost(&world.idle_group),
        new_group: ghost(&world.new_group),
        transactional_id: ghost(&world.transactional_id),
        consumer_group: ghost(&world.consumer_group),
        streams_group: ghost(&world.streams_group),
        share_group: ghost(&world.share_group),
        idle_share_group: ghost(&world.idle_share_group),
        log_dir: world.log_dir.clone(),
        ..*world
    }
}

/// Ids of topics are no secret, as in Kafka.
fn names_topics_by_id(key: ApiKey, version: i16) -> bool {
    match key {
        ApiKey::Produce | ApiKey::Fetch => version >= 13,
        ApiKey::DeleteTopics => version >= 6,
        _ => false,
    }
}

/// Nothing is done, nothing is told, and whether there is what is asked for cannot be heard either. That the same request is
/// served right after it, to somebody who may, shows that it had no effect.
#[test]
fn who_may_nothing_does_nothing_and_learns_nothing() {
    let doors = Doors::open();
    let (mut admin, mut stranger) = (doors.admin(), doors.stranger());
    find_coordinator(&mut admin);
    let mut wrong = Vec::new();
    for (key, version) in every_version() {
        let world = world(&mut admin);
        let answer = without_names(ask(&mut stranger, key, version, &world), &world);
        println!("{key:?} {version}: {answer}");
        let is_denied = codes(&answer).any(|code| DENIALS.contains(&code));
        if is_denied == is_open(key, version) {
            wrong.push(format!("{key:?} version {version} is open: {answer}"));
        }
        if is_open(key, version) && answer.contains("TRANSACTIONS") | answer.contains("GROUP") {
            wrong.push(format!("{key:?} version {version} tells names: {answer}"));
        }
        if is_about_itself(key) {
            continue;
        }
        if !names_topics_by_id(key, version) {
            let ghosts = ghosts(&world);
            let of_ghosts = without_names(ask(&mut stranger, key, version, &ghosts), &ghosts);
            if of_ghosts != answer {
                wrong.push(format!("{key:?} version {version} tells what is there: {answer}, but {of_ghosts}"));
            }
        }
        let served = ask(&mut admin, key, version, &world);
        if codes(&served).any(|code| !expected(key, version).contains(&code)) {
            wrong.push(format!("{key:?} version {version} had an effect: {served}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    if std::env::var("THALWEG_TEST_ACLS").is_err() {
        our_own_api(&doors);
    }
    doors.close();
}

fn our_own_api(doors: &Doors) {
    let ask = |mut client: Client, request: &AdminRequest| {
        let mut bytes = [admin::API_KEY.to_be_bytes(), admin::VERSION.to_be_bytes()].concat();
        bytes.extend([0, 0, 0, 1]);
        bytes.extend(serde_json::to_vec(request).unwrap());
        assert!(client.send(&frame(&bytes)));
        let Reply::Answer(answer) = client.reply(PATIENCE) else { panic!("no answer to {request:?}") };
        serde_json::from_slice::<AdminReply>(&answer[4..]).unwrap()
    };
    for request in [AdminRequest::Nodes, AdminRequest::Rebalance] {
        let refused = ask(doors.stranger(), &request);
        assert!(matches!(refused, AdminReply::Refused { code: 31, .. }), "{refused:?}");
    }
    assert!(matches!(ask(doors.admin(), &AdminRequest::Nodes), AdminReply::Nodes(_)));
}
