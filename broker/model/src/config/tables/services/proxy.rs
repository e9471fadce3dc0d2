//! The listener of the HTTP proxy. Its crate declares its other settings.

use crate::config::schema::Check::Any;
use crate::config::schema::DefaultValue::Unset;
use crate::config::schema::Use::Used;
use crate::config::schema::{ConfigKey, keys};

pub(crate) const KEYS: &[ConfigKey] = keys! {
    "thalweg.proxy.listener": String = Unset, Any, High, ReadOnly, Used;
        "Listener of the HTTP proxy, as host:port. If unset, the node serves no proxy, except that a start without \
         any settings serves it on 127.0.0.1:8082."
    "thalweg.proxy.security.listener": String = Unset, Any, High, ReadOnly, Used;
        "Name of the Kafka listener whose TLS and users the proxy shares. If unset, the first one; it must be set if \
         the listeners have different security protocols."
};
