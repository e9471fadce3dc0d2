//! The listener of the console, and the names under which browsers reach a node. The console's crate declares its other
//! settings.

use crate::config::schema::Check::Any;
use crate::config::schema::DefaultValue::{Is, Unset};
use crate::config::schema::Use::Used;
use crate::config::schema::{ConfigKey, keys};

pub(crate) const KEYS: &[ConfigKey] = keys! {
    "thalweg.console.listener": String = Unset, Any, High, ReadOnly, Used;
        "HTTP listener of the console, as host:port. If unset, the node serves no console, except that a start \
         without any settings serves it on 127.0.0.1:8080."
    "thalweg.console.security.listener": String = Unset, Any, High, ReadOnly, Used;
        "Name of the Kafka listener whose TLS and users the console shares. If unset, the first one; it must be set \
         if the listeners have different security protocols."
    "thalweg.console.url": String = Unset, Any, Medium, ReadOnly, Used;
        "Address of the console behind a proxy, with its path prefix: `https://ops.example.com/kafka`. With `https`, \
         the proxy provides TLS."
    "thalweg.http.host.names": List = Is(""), Any, Low, ReadOnly, Used;
        "Host names under which browsers may use an HTTP listener that has no login. Localhost, IP addresses and the \
         node's [own names](limits.md#http-listeners) need no entry."
};
