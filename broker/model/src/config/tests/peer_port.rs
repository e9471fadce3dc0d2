//! The listener between nodes, beside logins and ACLs.

use std::sync::Arc;

use super::{config, load, overrides};
use crate::config::alter::{BrokerTarget, replace_broker};

const OPEN: &str = "thalweg.rpc.listener=0.0.0.0:9094";
const REFUSAL: &str = "can read and change everything";

/// Each asks clients for a login, or has ACLs.
const SECURED: [&str; 5] = [
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "listeners=PLAINTEXT://:1,SASL_PLAINTEXT://:2 sasl.enabled.mechanisms=SCRAM-SHA-512",
    "listeners=SASL_SSL://:1 sasl.enabled.mechanisms=SCRAM-SHA-512",
    "listeners=SSL://:1 ssl.client.auth=required",
    "listeners=SSL://:1 listener.name.ssl.ssl.client.auth=requested",
];

fn refusal(settings: &str, port: &str) -> Option<String> {
    load(&format!("{settings} {port}").replace(' ', "\n")).err().map(|error| error.to_string())
}

#[test]
fn logins_and_acls_are_refused_beside_an_open_port() {
    let open_ports = [
        OPEN,
        "thalweg.rpc.listener=node-1:9094",
        "thalweg.rpc.listener=:9094 thalweg.rpc.advertised.listener=localhost:9094",
        "thalweg.rpc.listener=:9094 thalweg.rpc.secret.file= thalweg.rpc.secret.required=false",
    ];
    for settings in SECURED {
        for port in open_ports {
            let refusal = refusal(settings, port).unwrap_or_default();
            assert!(refusal.contains(REFUSAL), "{settings} {port}: {refusal}");
        }
    }
}

#[test]
fn kafkas_controller_listener_is_such_a_port() {
    let port = "node.id=1 process.roles=broker,controller controller.listener.names=C listeners=PLAINTEXT://:1,C://:2 \
                controller.quorum.voters=1@a:2,2@b:2,3@c:2";
    assert!(refusal(SECURED[0], port).unwrap().contains(REFUSAL));
}

#[test]
fn a_secret_tls_or_loopback_closes_the_port() {
    let closed_ports = [
        "",
        "thalweg.rpc.listener=127.0.0.1:9094",
        "thalweg.rpc.listener=:9094 thalweg.rpc.secret.file=secret",
        "thalweg.rpc.listener=:9094 thalweg.rpc.secret.file=secret thalweg.rpc.secret.required=false",
        "thalweg.rpc.listener=:9094 security.inter.broker.protocol=SSL",
    ];
    for settings in SECURED {
        for port in closed_ports {
            assert_eq!(refusal(settings, port), None, "{settings} {port}");
        }
    }
}

#[test]
fn a_node_without_logins_and_acls_may_have_an_open_port() {
    for settings in ["", "listeners=SSL://:1", "ssl.client.auth=required"] {
        assert_eq!(refusal(settings, OPEN), None, "{settings}");
    }
}

#[test]
fn logins_cannot_be_turned_on_at_run_time_beside_an_open_port() {
    let key = "listener.name.ssl.ssl.client.auth";
    let entries = [(key.to_owned(), Some("required".to_owned()))];
    let open = config(&format!("listeners=SSL://:1\n{OPEN}"));
    let refused = replace_broker(BrokerTarget::This, &overrides(""), &entries, &open).unwrap_err();
    assert!(refused.to_string().contains(REFUSAL), "{refused}");

    let stored = overrides(&format!("{key}=required"));
    let upgraded = open.with_dynamic(Arc::new(stored.clone()), Arc::default()).unwrap();
    assert!(replace_broker(BrokerTarget::This, &stored, &entries, &upgraded).is_ok());
}
