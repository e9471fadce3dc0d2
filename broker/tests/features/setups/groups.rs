//! Rules for the groups in a provider's tokens.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use serde_json::json;
use thalweg_client::metadata;
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::CreateDelegationTokenRequest;
use thalweg_testkit::{Broker, Options, await_mention, free_ports, operate, soon};

use crate::provider::{ISSUER, Provider, Signer, claims};
use crate::speaker::Speaker;

fn may_describe(client: &mut Speaker, topic: &str) -> bool {
    client.wire.ask(9, &metadata::request(Some(&[topic]))).topics[0].error_code
        != ErrorCode::TopicAuthorizationFailed.code()
}

fn status_of_subject(broker: &Broker, token: &str) -> u16 {
    soon(|| {
        let mut stream = TcpStream::connect(broker.registry()).unwrap();
        let mut answer = String::new();
        write!(stream, "GET /subjects/ledger-value/versions HTTP/1.0\r\nAuthorization: Bearer {token}\r\n\r\n")
            .unwrap();
        stream.read_to_string(&mut answer).unwrap();
        answer.split(' ').nth(1)?.parse().ok().filter(|status| *status < 500)
    })
}

#[test]
fn rules_for_groups_apply_once_the_claim_is_set() {
    let provider = Provider::start(Signer::new("key"));
    let token = |groups: &[&str]| {
        let mut claims = claims("ann");
        claims["realm"] = json!({ "roles": groups });
        provider.sign(&claims)
    };
    let [open, secured] = free_ports().map(|port| format!("127.0.0.1:{port}"));
    let options = Options::default().cores(1).with_registry().settings(&[
        format!("listeners=PLAINTEXT://{open},SASL_PLAINTEXT://{secured}").as_str(),
        &format!("sasl.oauthbearer.jwks.endpoint.url={}", provider.url("/keys")),
        &format!("sasl.oauthbearer.expected.issuer={ISSUER}"),
        "sasl.oauthbearer.expected.audience=kafka",
        "sasl.enabled.mechanisms=OAUTHBEARER",
        "thalweg.registry.security.listener=SASL_PLAINTEXT",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:ANONYMOUS;Group:operators",
        "delegation.token.secret.key=secret",
    ]);
    let log_in = |groups: &[&str]| {
        soon(|| {
            let mut client = Speaker::connect(&secured);
            client.bearer(&token(groups)).ok().map(|_| client)
        })
    };

    let mut broker = Broker::start(options.clone());
    operate(&open, "acl grant Group:finance --topic ledger --consume");
    operate(&open, "acl deny Group:interns --topic led* --operation all");
    assert!(!may_describe(&mut log_in(&["finance", "operators"]), "ledger"));

    *broker.options_mut() = options.property("thalweg.oauth.groups.claim", "realm.roles");
    broker.restart();
    for (groups, is_allowed) in [
        (&["choir", "finance", "chess"][..], true),
        (&["finance", "interns"], false),
        (&["operators", "interns"], true),
        (&["*", "ANONYMOUS"], false),
        (&[], false),
    ] {
        assert_eq!(may_describe(&mut log_in(groups), "ledger"), is_allowed, "{groups:?}");
        assert_eq!(status_of_subject(&broker, &token(groups)), if is_allowed { 404 } else { 403 }, "{groups:?}");
    }
    await_mention(&open, "audit --action access.deny", "denied_for=Group:interns");
    await_mention(
        &open,
        "audit --action login.sasl",
        "groups=chess;choir;finance mechanism=OAUTHBEARER in=Group:finance",
    );

    let mut client = log_in(&["finance"]);
    let refused = client.wire.ask(3, &CreateDelegationTokenRequest::default());
    assert_eq!(refused.error_code, ErrorCode::DelegationTokenAuthorizationFailed.code());
    client.bearer(&token(&["choir"])).unwrap();
    assert!(!may_describe(&mut client, "ledger"), "a renewed session has the groups of its latest token");
}
