//! Kafka's settings for several combined nodes, in Thalweg's terms: the controllers are the founders, and their listener
//! carries all traffic between nodes.

use super::environment::BITNAMI_PREFIX;
use super::settings::{ADVERTISED, CONTROLLER_LISTENERS, LISTENERS};
use super::{Mistake, Setting, Settings};
use crate::config::{HostPort, Machine};

pub(super) const ROLES: &str = "process.roles";
pub(super) const VOTERS: &str = "controller.quorum.voters";
pub(super) const BOOTSTRAP: &str = "controller.quorum.bootstrap.servers";
const RPC: &str = "thalweg.rpc.listener";

struct Founders {
    /// The setting that lists them.
    list: Setting,
    all: Vec<HostPort>,
    own: HostPort,
}

pub(super) fn translate(settings: &mut Settings, machine: &Machine) {
    if !settings.text(RPC).is_empty() {
        return;
    }
    match founders(settings, machine) {
        Ok(Some(founders)) => adopt(&founders, settings),
        Ok(None) => drop_sasl_between_nodes(settings),
        Err(mistake) => settings.mistakes.push(mistake),
    }
}

/// The lines that make a cluster, in the spelling of `beside`.
pub(super) fn lines_for_a_cluster(beside: &Setting) -> String {
    let prefix = if beside.origin.to_string().starts_with(BITNAMI_PREFIX) { BITNAMI_PREFIX } else { "KAFKA_" };
    let lines = [
        (ROLES, "broker,controller"),
        (CONTROLLER_LISTENERS, "CONTROLLER"),
        (LISTENERS, "<the listeners for clients>,CONTROLLER://:29099"),
        (VOTERS, "<id>@<host>:29099 of each broker, with commas"),
    ];
    let spelled = lines.map(|(key, value)| match beside.is_variable() {
        true => format!("\n  {prefix}{}: {value}", key.to_ascii_uppercase().replace('.', "_")),
        false => format!("\n  {key}={value}"),
    });
    format!("remove ZooKeeper or the separate controllers, and give each broker these lines:{}", spelled.concat())
}

fn unworkable(settings: &Settings, setting: &Setting, problem: &str) -> Mistake {
    let lines = lines_for_a_cluster(setting);
    settings.mistake(setting, format!("{} {problem}. Every node is broker and controller, so {lines}", setting.key))
}

/// `None` if the settings name no other node, or `Config::build` has the better message.
fn founders(settings: &Settings, machine: &Machine) -> Result<Option<Founders>, Mistake> {
    let has_others = [VOTERS, BOOTSTRAP].iter().any(|key| settings.list(key).len() > 1);
    if let Some(roles) = settings.get(ROLES) {
        match roles.value.trim() {
            "controller" => {
                return Err(unworkable(
                    settings,
                    roles,
                    "must include broker: controller-only nodes are not supported",
                ));
            }
            "broker" if has_others => return Err(unworkable(settings, roles, "must include controller")),
            _ => {}
        }
    }

    match settings.get(VOTERS) {
        Some(voters) if settings.list(VOTERS).len() > 1 => of_voters(voters, settings).map(Some),
        _ if has_others => Ok(of_bootstrap_servers(settings, machine)),
        _ => Ok(None),
    }
}

fn of_voters(voters: &Setting, settings: &Settings) -> Result<Founders, Mistake> {
    let ids = [settings.text("node.id"), settings.text("broker.id")];
    let own_id = ids.into_iter().find(|id| !id.is_empty()).unwrap_or("1");

    let mut all = Vec::new();
    let mut own = None;
    for voter in settings.list(VOTERS) {
        let parsed = voter.split_once('@').and_then(|(id, address)| Some((id.trim(), HostPort::parse(address).ok()?)));
        let (id, address) =
            parsed.ok_or_else(|| settings.mistake(voters, format!("{voter} in {VOTERS} must be id@host:port")))?;
        if all.contains(&address) {
            return Err(settings.mistake(voters, format!("{VOTERS} has {address} twice")));
        }
        if id == own_id {
            own = Some(address.clone());
        }
        all.push(address);
    }
    let own = own.ok_or_else(|| unworkable(settings, voters, &format!("lacks this node, whose id is {own_id}")))?;
    Ok(Founders { list: voters.clone(), all, own })
}

/// This list has no ids (KIP-853), so the node looks for one of its host names with its controller listener's port.
fn of_bootstrap_servers(settings: &Settings, machine: &Machine) -> Option<Founders> {
    let all: Vec<_> = settings.list(BOOTSTRAP).iter().map(|text| HostPort::parse(text).ok()).collect::<Option<_>>()?;
    let port = controller_address(settings)?.port;
    let listeners = [settings.listeners(LISTENERS), settings.listeners(ADVERTISED)].concat();
    let is_own_host =
        |host: &String| *host == machine.host_name || listeners.iter().any(|listener| listener.address.host == *host);

    let own = all.iter().find(|server| server.port == port && is_own_host(&server.host))?.clone();
    Some(Founders { list: settings.get(BOOTSTRAP)?.clone(), all, own })
}

fn controller_address(settings: &Settings) -> Option<HostPort> {
    let listener = settings.listeners(LISTENERS).into_iter().find(|listener| settings.is_for_controllers(listener));
    listener.map(|listener| listener.address)
}

fn adopt(Founders { list, all, own }: &Founders, settings: &mut Settings) {
    let Some(bound) = controller_address(settings) else {
        let mistake = unworkable(settings, list, "needs a controller listener in `listeners`");
        return settings.mistakes.push(mistake);
    };
    let addresses: Vec<_> = all.iter().map(HostPort::to_string).collect();

    settings.remove(&list.key);
    settings.set(list.derive(BOOTSTRAP, addresses.join(",")));
    settings.set(list.derive(RPC, bound.to_string()));
    settings.set_if_absent(list.derive("thalweg.rpc.advertised.listener", own.to_string()));
}

/// Kafka demands this line of a broker whose listeners all have SASL, even of a single one.
fn drop_sasl_between_nodes(settings: &mut Settings) {
    if let Some(protocol) = settings.variable("security.inter.broker.protocol")
        && protocol.value.starts_with("SASL_")
    {
        settings.remove(&protocol.key);
        settings.warnings.push(protocol.warn("has no effect: there is no other node".to_owned()));
    }
}
