//! The scope of a broker setting: the whole broker, or one listener (`listener.name.<listener>.<key>`).

use super::schema::{ConfigKey, Use};
use super::tables::BrokerTable;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    Broker,
    Listener,
}

/// The row and scope of a setting. A per-listener name may have a SASL mechanism before the key.
pub(super) fn find(table: BrokerTable, name: &str) -> Option<(&'static ConfigKey, Scope)> {
    if let Some(key) = table.key(name) {
        return Some((key, Scope::Broker));
    }
    let (_listener, mut rest) = name.strip_prefix("listener.name.")?.split_once('.')?;
    loop {
        if let Some(key) = table.key(rest) {
            return Some((key, Scope::Listener));
        }
        rest = rest.split_once('.')?.1;
    }
}

pub(super) fn row(table: BrokerTable, name: &str) -> Option<&'static ConfigKey> {
    find(table, name).map(|(key, _)| key)
}

/// Whether a listener may have its own value of a key.
pub(super) fn is_kept_apart(key: &str) -> bool {
    key.starts_with("ssl.") || key.starts_with("sasl.") || key == "connections.max.reauth.ms"
}

/// The reason why a per-listener value of any other key has no effect.
pub(super) fn why_not_apart(key: &ConfigKey) -> &'static str {
    match key.usage {
        Use::NoEffect(reason) | Use::Refused(reason) => reason,
        Use::Used => "this key cannot be set per listener",
    }
}

/// Whether a dynamic setting, with or without a listener's prefix, is a password or a key. No service has such a one.
pub(crate) fn is_sensitive(name: &str) -> bool {
    row(BrokerTable::default(), name).is_some_and(|key| key.is_sensitive())
}
