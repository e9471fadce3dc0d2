//! Listeners with SASL, asked by a client that says exactly what it is told to. Clients that know what they do are in
//! `tests/broker/clients/sasl.rs`.

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use thalweg_client::topic_name;
use thalweg_protocol::messages::create_topics_request::CreatableTopic;
use thalweg_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use thalweg_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use thalweg_protocol::messages::{
    AlterUserScramCredentialsRequest, ApiVersionsRequest, CreateDelegationTokenRequest, CreateTopicsRequest,
    DescribeDelegationTokenRequest, DescribeUserScramCredentialsRequest, ExpireDelegationTokenRequest, FetchRequest,
    IncrementalAlterConfigsRequest, MetadataRequest, RenewDelegationTokenRequest,
};
use thalweg_protocol::scram::{self, Mechanism};
use thalweg_testkit::{Broker, Cluster, Options, free_ports, soon};

use crate::provider::{Provider, Signer, claims};
use crate::speaker::{CLOSED, Speaker, alter, delete, set_password};
use crate::wire::{PATIENCE, Reply, frame};

const USERS: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required user_admin=\"top secret\";";
const ADMIN: &[u8] = b"\0admin\0top secret";
const RECEIVE_MAX_BYTES: usize = 2_000;
const SHA256: Mechanism = Mechanism::Sha256;

fn with_sasl(options: Options, port: u16) -> Options {
    options
        .property("listeners", format!("SASL_PLAINTEXT://127.0.0.1:{port}"))
        .property("sasl.enabled.mechanisms", "SCRAM-SHA-256,SCRAM-SHA-512,PLAIN")
        .property("listener.name.sasl_plaintext.plain.sasl.jaas.config", USERS)
        .property("sasl.server.max.receive.size", RECEIVE_MAX_BYTES)
        .property("delegation.token.secret.key", "of the cluster")
}

/// A broker whose only listener has SASL, and where it is.
fn start(options: Options) -> (Broker, String) {
    let [port] = free_ports();
    (Broker::start(with_sasl(options, port)), format!("127.0.0.1:{port}"))
}

#[test]
fn nobody_is_served_who_does_not_say_who_it_is() {
    let (mut broker, address) = start(Options::default());
    let mut client = Speaker::connect(&address);
    assert_eq!(client.wire.ask(3, &versions_request()).error_code, 0);
    assert!(matches!(client.wire.try_ask(9, &MetadataRequest::default()), Err(Reply::Closed)));
    let mut client = Speaker::connect(&address);
    let large = frame(&vec![0; RECEIVE_MAX_BYTES + 1]);
    client.wire.send(&large);
    assert!(matches!(client.wire.reply(PATIENCE), Reply::Closed));

    let mut client = Speaker::connect(&address);
    let answer = client.shake_hands(1, "GSSAPI").unwrap();
    let offered: Vec<&str> = answer.mechanisms.iter().map(|name| &**name).collect();
    assert_eq!((answer.error_code, offered), (33, vec!["SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN"]));
    assert!(matches!(client.wire.reply(PATIENCE), Reply::Closed));

    let mut client = Speaker::connect(&address);
    let began = Instant::now();
    assert_eq!(client.plain(b"\0admin\0secret"), Err("Authentication failed: Invalid username or password".to_owned()));
    assert!(began.elapsed() >= Duration::from_millis(100), "connection.failed.authentication.delay.ms");
    assert!(matches!(client.wire.reply(PATIENCE), Reply::Closed));

    let mut client = Speaker::connect(&address);
    assert_eq!(client.plain(ADMIN), Ok(0), "the session does not end");
    assert_eq!(client.wire.ask(9, &MetadataRequest::default()).brokers.len(), 1);
    assert_eq!(client.shake_hands(1, "PLAIN").unwrap().error_code, 34, "there is nothing to authenticate any more");

    // What clients from before SaslAuthenticate do.
    let mut client = Speaker::connect(&address);
    assert_eq!(client.shake_hands(0, "PLAIN").unwrap().error_code, 0);
    client.wire.send(&frame(ADMIN));
    assert!(matches!(client.wire.reply(PATIENCE), Reply::Answer(answer) if answer.is_empty()));
    assert_eq!(client.wire.ask(9, &MetadataRequest::default()).brokers.len(), 1);

    assert_eq!(broker.metric("thalweg_authentications_total"), 2);
    assert_eq!(broker.metric("thalweg_authentications_failed_total"), 2);
    assert!(!broker.log().contains("secret"), "passwords are in no log");
    broker.stop();
}

fn versions_request() -> ApiVersionsRequest {
    let text = thalweg_protocol::StrBytes::from_static_str;
    ApiVersionsRequest::default().with_client_software_name(text("sasl")).with_client_software_version(text("1"))
}

#[test]
fn tokens_count_if_their_provider_signed_them_for_this_broker() {
    let (provider, [port]) = (Provider::start(Signer::new("first")), free_ports());
    let address = format!("127.0.0.1:{port}");
    let handler = "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler";
    let own = |key: &str| format!("listener.name.sasl_plaintext.oauthbearer.{key}");
    let options = Options::default()
        .property("listeners", format!("SASL_PLAINTEXT://{address}"))
        .property("sasl.enabled.mechanisms", "OAUTHBEARER")
        .property(&own("sasl.server.callback.handler.class"), handler)
        .property(&own("sasl.oauthbearer.jwks.endpoint.url"), provider.url("/keys"))
        .property("sasl.oauthbearer.jwks.endpoint.refresh.ms", 500)
        .property("sasl.oauthbearer.expected.audience", "kafka,others")
        .property("sasl.oauthbearer.expected.issuer", crate::provider::ISSUER);
    let mut broker = Broker::start(options);
    let show = |token: &str| Speaker::connect(&address).bearer(token);
    let refused = |token: &str, why: &str| {
        assert_eq!(show(token).unwrap_err(), r#"{"status":"invalid_token"}"#, "{why}");
        assert!(broker.log().contains(&format!("a token is refused: {why}")), "{why}: {}", broker.log_tail());
    };
    let lifetime_ms = show(&provider.sign(&claims("alice"))).unwrap();
    assert!((3_500_000..=3_600_000).contains(&lifetime_ms), "the session ends with the token: {lifetime_ms}");

    let but = |claim: &str, value: Value| {
        let mut claims = claims("alice");
        claims[claim] = value;
        provider.sign(&claims)
    };
    refused(&but("aud", json!("elsewhere")), "its audience does not match sasl.oauthbearer.expected.audience");
    refused(&but("iss", json!("https://other.example")), "its issuer does not match sasl.oauthbearer.expected.issuer");
    refused(&but("exp", json!(1_000_000_000)), "it has expired");
    refused(&but("nbf", json!(claims("alice")["iat"].as_u64().unwrap() + 600)), "it is not valid yet");
    refused(&but("iat", Value::Null), "a time claim is not a number");
    refused(&but("sub", json!(" ")), "it has no principal claim");
    refused(&Signer::new("first").sign(&claims("alice")), "its signature matches none of the provider's keys");
    // {"alg":"none"}
    let unsigned = format!("eyJhbGciOiJub25lIn0.{}.", provider.sign(&claims("alice")).split('.').nth(1).unwrap());
    refused(&unsigned, "its signature matches none of the provider's keys");

    let old = provider.sign(&claims("alice"));
    provider.change_keys(Signer::new("second"));
    soon(|| show(&provider.sign(&claims("alice"))).ok());
    refused(&old, "its signature matches none of the provider's keys");
    broker.stop();
}

#[test]
fn tokens_are_no_worse_for_keys_that_are_not_there_yet() {
    let (signer, dir, [port]) = (Signer::new("key"), tempfile::tempdir().unwrap(), free_ports());
    let (address, keys) = (format!("127.0.0.1:{port}"), dir.path().join("keys.json"));
    let options = Options::default()
        .property("listeners", format!("SASL_PLAINTEXT://{address}"))
        .property("sasl.enabled.mechanisms", "OAUTHBEARER")
        .property("sasl.oauthbearer.expected.audience", "kafka")
        .property("sasl.oauthbearer.allow.unverified.issuer", true)
        .property("sasl.oauthbearer.jwks.endpoint.url", format!("file:{}", keys.display()));
    let mut broker = Broker::start(options);
    let show = || Speaker::connect(&address).bearer(&signer.sign(&claims("alice")));
    assert_eq!(show().unwrap_err(), CLOSED);
    std::fs::write(&keys, signer.published().to_string()).unwrap();
    soon(|| match show() {
        Ok(lifetime) => Some(lifetime),
        Err(why) => (why != CLOSED).then(|| panic!("{why}")),
    });
    broker.stop();
}

#[test]
fn users_with_scram_come_and_go() {
    let (mut broker, address) = start(Options::default());
    let mut admin = Speaker::connect(&address);
    admin.plain(ADMIN).unwrap();
    let refused =
        "Authentication failed during authentication due to invalid credentials with SASL mechanism SCRAM-SHA-256";
    let log_in = |user: &str, password: &str| Speaker::connect(&address).scram(SHA256, user, password);
    assert_eq!(log_in("alice", "wonderland"), Err(refused.to_owned()));
    assert_eq!(alter(&mut admin, set_password(SHA256, "alice", "wonderland")), 0);
    assert_eq!(log_in("alice", "wonderland"), Ok(0));
    assert_eq!(log_in("alice", "Wonderland"), Err(refused.to_owned()));
    assert!(Speaker::connect(&address).scram(Mechanism::Sha512, "alice", "wonderland").is_err());

    let described = admin.wire.ask(0, &DescribeUserScramCredentialsRequest::default().with_users(None));
    let [alice] = &described.results[..] else { panic!("{described:?}") };
    let info = &alice.credential_infos[0];
    assert_eq!((&*alice.user, info.mechanism, info.iterations), ("alice", 1, 4096));

    broker.restart();
    assert_eq!(log_in("alice", "wonderland"), Ok(0));
    let mut admin = Speaker::connect(&address);
    admin.plain(ADMIN).unwrap();
    assert_eq!(alter(&mut admin, delete(SHA256, "alice")), 0);
    assert_eq!(alter(&mut admin, delete(SHA256, "alice")), 91);
    assert_eq!(log_in("alice", "wonderland"), Err(refused.to_owned()));
    broker.stop();
}

#[test]
fn a_deleted_user_loses_its_connections_and_tokens() {
    let (_broker, address) = start(Options::default());
    let mut admin = Speaker::connect(&address);
    admin.plain(ADMIN).unwrap();
    let log_in = |user: &str| {
        let mut client = Speaker::connect(&address);
        client.scram(SHA256, user, "first").unwrap();
        client
    };
    let is_served = |client: &mut Speaker| client.wire.try_ask(9, &MetadataRequest::default()).is_ok();
    for user in ["alice", "bob"] {
        assert_eq!(alter(&mut admin, set_password(SHA256, user, "first")), 0);
    }
    let [mut busy, mut idle, mut bob] = ["alice", "alice", "bob"].map(log_in);
    let token = busy.wire.ask(3, &CreateDelegationTokenRequest::default().with_max_lifetime_ms(600_000));
    let mut by_token = Speaker::connect(&address);
    by_token.token(SHA256, &token.token_id, &token.hmac).unwrap();

    assert_eq!(alter(&mut admin, set_password(SHA256, "alice", "second")), 0);
    assert!(is_served(&mut busy) && is_served(&mut by_token), "a new password ends no connection");

    assert_eq!(alter(&mut admin, delete(SHA256, "alice")), 0);
    assert_eq!(alter(&mut admin, set_password(SHA256, "alice", "first")), 0);
    assert!(!is_served(&mut busy) && !is_served(&mut by_token));
    assert!(matches!(idle.wire.reply(PATIENCE), Reply::Closed));
    assert!(Speaker::connect(&address).token(SHA256, &token.token_id, &token.hmac).is_err());
    assert!(is_served(&mut bob) && is_served(&mut admin));
}

#[test]
fn a_login_that_began_before_a_deletion_is_not_the_next_users() {
    let (_broker, address) = start(Options::default());
    let mut admin = Speaker::connect(&address);
    admin.plain(ADMIN).unwrap();
    assert_eq!(alter(&mut admin, set_password(SHA256, "alice", "stolen")), 0);

    let mut thief = Speaker::connect(&address);
    assert_eq!(thief.shake_hands(1, SHA256.name()).unwrap().error_code, 0);
    let exchange = scram::Client::new(SHA256, "alice", "stolen", "nonce");
    let challenge = thief.say(&exchange.first_message()).unwrap().auth_bytes;
    assert_eq!(alter(&mut admin, delete(SHA256, "alice")), 0);
    assert_eq!(alter(&mut admin, set_password(SHA256, "alice", "another")), 0);

    let (proof, _) = exchange.respond(&challenge).unwrap();
    let is_served = thief.say(&proof).is_ok() && thief.wire.try_ask(9, &MetadataRequest::default()).is_ok();
    assert!(!is_served);
}

#[test]
fn no_concurrent_request_keeps_a_revoked_token_alive() {
    let (_broker, address) = start(Options::default());
    let log_in = |_| {
        let mut admin = Speaker::connect(&address);
        admin.plain(ADMIN).unwrap();
        admin
    };
    let [mut first, mut second] = [(); 2].map(log_in);
    let own_token = CreateDelegationTokenRequest::default().with_max_lifetime_ms(600_000);

    for user in (0..5).map(|round| format!("user-{round}")) {
        let expired = first.wire.ask(3, &own_token);
        first.wire.request(2, &ExpireDelegationTokenRequest::default().with_hmac(expired.hmac.clone()));
        let renewed = second.wire.ask(2, &RenewDelegationTokenRequest::default().with_hmac(expired.hmac.clone()));
        let expiry = first.wire.response::<ExpireDelegationTokenRequest>(2, PATIENCE).unwrap();
        assert_eq!(expiry.error_code, 0, "{renewed:?}");

        for mechanism in [SHA256, Mechanism::Sha512] {
            assert_eq!(alter(&mut first, set_password(mechanism, &user, "secret")), 0);
        }
        let mut owner = Speaker::connect(&address);
        owner.scram(SHA256, &user, "secret").unwrap();
        let orphaned = owner.wire.ask(3, &own_token);
        first.wire.request(0, &delete(SHA256, &user));
        assert_eq!(alter(&mut second, delete(Mechanism::Sha512, &user)), 0);
        first.wire.response::<AlterUserScramCredentialsRequest>(0, PATIENCE).unwrap();

        for token in [expired, orphaned] {
            assert!(Speaker::connect(&address).token(SHA256, &token.token_id, &token.hmac).is_err());
        }
    }
}

#[test]
fn the_password_of_a_listener_is_changed_while_it_serves() {
    let (mut broker, address) = start(Options::default());
    let mut admin = Speaker::connect(&address);
    admin.plain(ADMIN).unwrap();
    let text = |text: &str| thalweg_protocol::StrBytes::from_string(text.to_owned());
    let users = AlterableConfig::default()
        .with_name(text("listener.name.sasl_plaintext.plain.sasl.jaas.config"))
        .with_value(Some(text(&USERS.replace("top secret", "changed"))));
    let (node, of_broker) = (text("1"), 4);
    let resource = AlterConfigsResource::default().with_resource_type(of_broker).with_resource_name(node);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource.with_configs(vec![users])]);
    let answer = admin.wire.ask(1, &request);
    assert_eq!(answer.responses[0].error_code, 0, "{answer:?}");
    assert!(Speaker::connect(&address).plain(ADMIN).is_err());
    broker.restart();
    assert_eq!(Speaker::connect(&address).plain(b"\0admin\0changed"), Ok(0));
    broker.stop();
}

#[test]
fn a_session_goes_on_when_its_client_authenticates_again() {
    let options = Options::default().property("connections.max.reauth.ms", 4_000);
    let (mut broker, address) = start(options);
    let mut client = Speaker::connect(&address);
    assert_eq!(client.plain(ADMIN), Ok(4_000));
    std::thread::sleep(Duration::from_millis(2_500));
    assert_eq!(client.plain(ADMIN), Ok(4_000), "on the same connection");
    std::thread::sleep(Duration::from_millis(2_500));
    assert_eq!(client.wire.ask(9, &MetadataRequest::default()).brokers.len(), 1);
    std::thread::sleep(Duration::from_millis(2_500));
    assert!(matches!(client.wire.try_ask(9, &MetadataRequest::default()), Err(Reply::Closed)), "it has expired");
    broker.stop();
}

#[test]
fn a_fetch_waits_no_longer_than_its_session_lasts() {
    let (mut broker, address) = start(Options::default().property("connections.max.reauth.ms", 4_000));
    let log_in = || {
        let mut client = Speaker::connect(&address);
        assert_eq!(client.plain(ADMIN), Ok(4_000));
        client.wire
    };
    let topic = CreatableTopic::default().with_name(topic_name("quiet")).with_num_partitions(1);
    let create = CreateTopicsRequest::default().with_topics(vec![topic.with_replication_factor(1)]);
    assert_eq!(log_in().ask(5, &create.with_timeout_ms(30_000)).topics[0].error_code, 0);

    let partition = FetchPartition::default().with_partition_max_bytes(1000);
    let topic = FetchTopic::default().with_topic(topic_name("quiet")).with_partitions(vec![partition]);
    let fetch = FetchRequest::default().with_max_wait_ms(600_000).with_min_bytes(1).with_topics(vec![topic]);
    soon(|| (log_in().ask(11, &fetch).responses[0].partitions[0].error_code == 0).then_some(()));
    broker.stop();
}

#[test]
fn credentials_and_tokens_are_good_on_every_node() {
    let ports = free_ports::<3>();
    let mut cluster = Cluster::prepare::<3>(Options::default());
    for (node, port) in cluster.nodes.iter_mut().zip(ports) {
        *node.options_mut() = with_sasl(node.options_mut().clone(), port);
        node.spawn();
    }
    cluster.await_ready();
    let [first, second, third] = ports.map(|port| format!("127.0.0.1:{port}"));
    let mut admin = Speaker::connect(&first);
    admin.plain(ADMIN).unwrap();
    assert_eq!(alter(&mut admin, set_password(SHA256, "alice", "wonderland")), 0);
    let mut alice = soon(|| {
        let mut client = Speaker::connect(&second);
        client.scram(SHA256, "alice", "wonderland").ok().map(|_| client)
    });

    let token = alice.wire.ask(3, &CreateDelegationTokenRequest::default().with_max_lifetime_ms(60_000));
    assert_eq!((token.error_code, &*token.principal_name), (0, "alice"));
    let mut by_token = soon(|| {
        let mut client = Speaker::connect(&third);
        client.token(SHA256, &token.token_id, &token.hmac).ok().map(|lifetime| (client, lifetime))
    });
    assert!((1..=60_000).contains(&by_token.1), "a session lasts as long as its token: {} ms", by_token.1);
    let refused = by_token.0.wire.ask(3, &CreateDelegationTokenRequest::default());
    assert_eq!(refused.error_code, 64, "no tokens by a token");
    let of_service = CreateDelegationTokenRequest::default()
        .with_owner_principal_type(Some("Service".into()))
        .with_owner_principal_name(Some("tables".into()));
    assert_eq!(alice.wire.ask(3, &of_service).error_code, 67, "a service passes all rules, so it has no tokens");

    for version in 1..=3 {
        let described = alice.wire.ask(version, &DescribeDelegationTokenRequest::default().with_owners(None));
        assert_eq!(described.tokens[0].hmac, token.hmac);
    }
    let renew = RenewDelegationTokenRequest::default().with_hmac(token.hmac.clone()).with_renew_period_ms(1_000);
    let refused = soon(|| Some(admin.wire.ask(2, &renew).error_code).filter(|code| *code != 62));
    assert_eq!(refused, 63, "it is not the admin's");
    let renewed = alice.wire.ask(2, &renew);
    assert!(renewed.error_code == 0 && renewed.expiry_timestamp_ms < token.expiry_timestamp_ms);
    let expire = ExpireDelegationTokenRequest::default().with_hmac(token.hmac.clone()).with_expiry_time_period_ms(-1);
    assert_eq!(alice.wire.ask(2, &expire).error_code, 0);
    assert_eq!(alice.wire.ask(2, &expire).error_code, 62);
    soon(|| Speaker::connect(&third).token(SHA256, &token.token_id, &token.hmac).err());
    for node in &mut cluster.nodes {
        assert!(!node.log().contains("wonderland"));
    }
}
