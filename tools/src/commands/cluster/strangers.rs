//! Finds nodes that accept unauthenticated peers: their peer listener has neither TLS nor a secret.

use std::net::SocketAddr;

use crate::cluster::Cluster;
use crate::commands::config::{Entry, Resource, describe};

const LISTENER: &str = "thalweg.rpc.listener";
const PROTOCOL: &str = "security.inter.broker.protocol";
const SECRET: &str = "thalweg.rpc.secret.file";
const REQUIRED: &str = "thalweg.rpc.secret.required";

/// The open ones among these nodes. A node that does not reveal its settings is omitted.
pub(super) fn open_nodes(cluster: &mut Cluster, nodes: impl Iterator<Item = i32>) -> Vec<i32> {
    let keys = [LISTENER, PROTOCOL, SECRET, REQUIRED].map(str::to_owned);
    nodes
        .filter(|node| describe(cluster, &Resource::Broker(*node), &keys).is_ok_and(|entries| is_open(&entries)))
        .collect()
}

/// Releases without a peer secret do not list its settings.
fn is_open(entries: &[Entry]) -> bool {
    let value = |key: &str| {
        let entry = entries.iter().find(|entry| entry.key == key);
        entry.and_then(|entry| entry.value.as_deref()).unwrap_or_default()
    };
    let listener = value(LISTENER);
    let is_loopback = listener.parse::<SocketAddr>().is_ok_and(|address| address.ip().is_loopback());
    let is_alone = listener.is_empty() || listener.starts_with("localhost:") || is_loopback;
    let has_secret = !value(SECRET).is_empty() && value(REQUIRED) != "false";
    !is_alone && !value(PROTOCOL).contains("SSL") && !has_secret
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_open_without_tls_and_secret() {
        let is_open = |settings: &[(&str, &str)]| {
            let entry = |(key, value): &(&str, &str)| Entry {
                key: (*key).to_owned(),
                value: Some((*value).to_owned()),
                source: "STATIC_BROKER_CONFIG",
                kind: "STRING",
                read_only: true,
                sensitive: false,
                documentation: None,
            };
            is_open(&settings.iter().map(entry).collect::<Vec<_>>())
        };
        let (there, plain, secret) = ((LISTENER, "10.0.0.1:9094"), (PROTOCOL, "PLAINTEXT"), (SECRET, "/etc/secret"));
        assert!(is_open(&[there, plain]) && is_open(&[(LISTENER, ":9094"), plain]));
        assert!(is_open(&[there, plain, secret, (REQUIRED, "false")]));
        assert!(!is_open(&[there, plain, secret, (REQUIRED, "true")]) && !is_open(&[there, (PROTOCOL, "SSL")]));
        assert!(!is_open(&[plain]) && !is_open(&[(LISTENER, "[::1]:9094"), plain]));
    }
}
