//! Settings about membership or identity that a node cannot honour. Ignored in silence, they would split a cluster,
//! or change who a client is. See `docs/internals/adr/0047-directories-and-identity.md`.

use super::quorum::{self, BOOTSTRAP, ROLES, VOTERS};
use super::settings::CONTROLLER_LISTENERS;
use super::{Setting, Settings, Warning};
use crate::config::BrokerTable;
use crate::config::broker::Config;
use crate::config::layers::BrokerLayers;
use crate::config::listeners::{self, HostPort, Listener};
use crate::config::scope::{self, Scope};
use crate::config::value::split_list;
use crate::security::SecurityProtocol;

/// The keys whose Java code decides who a client or a node is, with the values that Thalweg's own code equals.
const PLUGINS: [(&str, &[&str]); 5] = [
    ("principal.builder.class", &["org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder"]),
    ("security.providers", &[]),
    ("ssl.engine.factory.class", &["org.apache.kafka.common.security.ssl.DefaultSslEngineFactory"]),
    ("ssl.keymanager.algorithm", &["SunX509", "NewSunX509", "PKIX", "IbmX509"]),
    ("ssl.trustmanager.algorithm", &["PKIX", "SunPKIX", "SunX509", "X509", "X.509", "IbmX509", "IbmPKIX"]),
];

const AUTHORIZER_KEYS: [&str; 3] = ["authorizer.class.name", "super.users", "allow.everyone.if.no.acl.found"];

/// A line about membership or identity that has no effect. Health shows it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Ignored {
    pub warning: Warning,
    /// A node without data refuses to start. One with data has run this way, and keeps starting.
    pub stops_fresh_node: bool,
}

/// Each text continues a sentence that begins with the key.
enum Verdict {
    Refuse(String),
    Tell(String),
}

pub(super) fn find(settings: &Settings, config: &Config) -> Vec<Ignored> {
    let mut found = Vec::new();
    for setting in settings.values().filter(|setting| !setting.value.trim().is_empty()) {
        let value = setting.value.trim();
        match membership(setting, config).or_else(|| identity(&setting.key, value, config)) {
            Some(Verdict::Refuse(why)) => found.push(Ignored { warning: setting.warn(why), stops_fresh_node: true }),
            Some(Verdict::Tell(why)) => found.push(Ignored { warning: setting.warn(why), stops_fresh_node: false }),
            None => {}
        }
    }
    found
}

/// The ignored dynamic settings, as sentences. Only an older release accepts them.
pub fn ignored_dynamic(layers: &BrokerLayers) -> Vec<String> {
    let stored = layers.dynamic_broker.iter().chain(layers.dynamic_default.iter());
    stored.filter_map(|(key, value)| Some(format!("dynamic: {key} {}", foreign_plugin(key, value)?))).collect()
}

/// The problem of a setting that hands identities to Java code, with or without a listener's prefix.
pub(in crate::config) fn foreign_plugin(key: &str, value: &str) -> Option<String> {
    let name = scope::row(BrokerTable::default(), key)?.name;
    let (_, built_in) = PLUGINS.iter().find(|(plugin, _)| *plugin == name)?;
    let value = value.trim();
    if value.is_empty() || built_in.iter().any(|known| known.eq_ignore_ascii_case(value)) {
        return None;
    }
    Some(format!(
        "cannot be honoured: {value} is Java code, and without it clients get other names or pass other checks. Use \
         the trust store, ssl.principal.mapping.rules or sasl.kerberos.principal.to.local.rules, check the ACLs, and \
         remove the setting"
    ))
}

fn founds_alone(setting: &Setting) -> String {
    let remedy = match setting.is_variable() {
        true => quorum::lines_for_a_cluster(setting),
        false => format!("also set thalweg.rpc.listener on each, and list those addresses in {BOOTSTRAP}"),
    };
    format!("this node founds a cluster of its own. For a single node, remove the line. For several, {remedy}")
}

/// ZooKeeper's address says nothing about other brokers. Their ids differ or are unset, so at most one of them passes.
fn may_be_sole_broker(config: &Config) -> bool {
    let factors = [config.default_replication_factor, config.offsets_topic_replication_factor];
    has_id(config) && config.node_id.0 == 1 && factors.iter().all(|factor| factor.among(1) == 1)
}

fn has_id(config: &Config) -> bool {
    config.layers.is_set("node.id") || config.layers.is_set("broker.id")
}

fn membership(setting: &Setting, config: &Config) -> Option<Verdict> {
    let value = setting.value.trim();
    let founds_alone = founds_alone(setting);
    // Such a node has said in Thalweg's terms which cluster it is in.
    let names_founders = config.rpc_listener.is_some() && !config.bootstrap_servers.is_empty();
    let is_true = value.eq_ignore_ascii_case("true");

    Some(match setting.key.as_str() {
        ROLES if !names_founders && !has_controller_role(config) => {
            Verdict::Refuse(format!("says that the controller is another node, but {founds_alone}"))
        }
        VOTERS if !config.founds_alone() => {
            Verdict::Tell(format!("has no effect: {BOOTSTRAP} decides the cluster and its voters. Remove the line"))
        }
        VOTERS if !is_sole_voter(config) => {
            Verdict::Refuse(format!("names another voter than node {}, but {founds_alone}", config.node_id))
        }
        BOOTSTRAP if !names_founders && !config.bootstrap_servers.iter().all(|server| is_this_node(server, config)) => {
            Verdict::Refuse(format!("is not the address of this node's controller listener, but {founds_alone}"))
        }
        "zookeeper.connect" if !names_founders && may_be_sole_broker(config) => Verdict::Tell(
            "has no effect: this node is a cluster of its own. For several nodes, see docs/setup/containers.md".to_owned(),
        ),
        "zookeeper.connect" if !names_founders => {
            Verdict::Refuse(format!("has no effect: there is no ZooKeeper, so {founds_alone}"))
        }
        "zookeeper.metadata.migration.enable" if is_true => Verdict::Refuse(
            "cannot be honoured: nothing is read from ZooKeeper. Remove the line, and copy the cluster with `thalweg link`"
                .to_owned(),
        ),
        "broker.id.generation.enable" if is_true && !has_id(config) => {
            let problem = format!("has no effect: every such node is node {}. Set node.id", config.node_id);
            if config.founds_alone() { Verdict::Tell(problem) } else { Verdict::Refuse(problem) }
        }
        "inter.broker.listener.name" | CONTROLLER_LISTENERS if is_safer_than_rpc(value, config) => {
            let [tls, secret] = match setting.is_variable() {
                true => ["KAFKA_SECURITY_INTER_BROKER_PROTOCOL: SSL", "KAFKA_THALWEG_RPC_SECRET_FILE"],
                false => ["security.inter.broker.protocol=SSL", "thalweg.rpc.secret.file"],
            };
            Verdict::Refuse(format!(
                "names a secured listener, but nodes use thalweg.rpc.listener, which is less protected. Set {tls} for TLS, \
                 or {secret} in place of SASL"
            ))
        }
        _ => return None,
    })
}

fn identity(key: &str, value: &str, config: &Config) -> Option<Verdict> {
    if key == "delegation.token.master.key" && config.sasl.tokens.is_none() {
        let problem = "has no effect, so delegation tokens are off. Rename it to delegation.token.secret.key";
        return Some(Verdict::Tell(problem.to_owned()));
    }

    let (row, scope) = scope::find(config.layers.table, key)?;
    let is_for =
        |listener: &str| key.to_lowercase().starts_with(&format!("listener.name.{}.", listener.to_lowercase()));
    if list(config, CONTROLLER_LISTENERS).iter().any(|listener| is_for(listener)) {
        // No client can connect there.
        return None;
    }
    if let Some(problem) = foreign_plugin(key, value) {
        return Some(Verdict::Refuse(problem));
    }
    if scope == Scope::Broker {
        return None;
    }

    if AUTHORIZER_KEYS.contains(&row.name) {
        return Some(Verdict::Refuse(format!("cannot be set for one listener. Set {} for all", row.name)));
    }
    let has_listener = is_for("rpc") || config.listeners.iter().any(|listener| is_for(&listener.name));
    if scope::is_kept_apart(row.name) && !has_listener {
        return Some(Verdict::Tell("has no effect: `listeners` has no listener of this name".to_owned()));
    }
    None
}

fn list(config: &Config, key: &str) -> Vec<String> {
    split_list(config.layers.text(key).unwrap_or_default())
}

fn has_controller_role(config: &Config) -> bool {
    list(config, ROLES).iter().any(|role| role == "controller")
}

fn is_sole_voter(config: &Config) -> bool {
    let voters = list(config, VOTERS);
    let [voter] = voters.as_slice() else { return false };
    voter.split_once('@').is_some_and(|(id, _)| id.trim().parse() == Ok(config.node_id.0))
}

/// Whether a controller's address means this node, as in Kafka's file for a single node. Names are not resolved.
fn is_this_node(server: &HostPort, config: &Config) -> bool {
    if is_sole_voter(config) {
        return true;
    }

    let parse = |key| listeners::parse_listeners(key, &list(config, key)).unwrap_or_default();
    let own: Vec<Listener> = ["listeners", "advertised.listeners"].into_iter().flat_map(parse).collect();
    let mut hosts = own.iter().map(|listener| &listener.address.host).chain([&config.machine.host_name]);
    let is_this_host =
        server.is_loopback() || server.is_wildcard() || hosts.any(|host| host.eq_ignore_ascii_case(&server.host));

    let names = list(config, CONTROLLER_LISTENERS);
    let controllers = own.iter().filter(|listener| names.iter().any(|name| name.eq_ignore_ascii_case(&listener.name)));
    let ports: Vec<u16> = controllers.map(|listener| listener.address.port).collect();
    if ports.is_empty() {
        // An override of `listeners` may have dropped the controller's.
        return is_this_host && config.layers.is_set(ROLES) && has_controller_role(config);
    }
    is_this_host && ports.contains(&server.port)
}

/// Whether one of these listeners encrypts or authenticates, and the listener between nodes does not.
fn is_safer_than_rpc(names: &str, config: &Config) -> bool {
    if config.rpc_listener.is_none() || config.inter_broker_protocol.has_tls() {
        return false;
    }

    let map = config.layers.text("listener.security.protocol.map").unwrap_or_default();
    let protocols = listeners::parse_protocol_map(map).unwrap_or_default();
    let is_safer =
        |protocol: &SecurityProtocol| protocol.has_tls() || protocol.has_sasl() && config.rpc_secret_file.is_none();
    split_list(names).iter().filter_map(|name| protocols.get(&name.to_ascii_uppercase())).any(is_safer)
}
