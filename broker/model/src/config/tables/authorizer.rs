//! What Kafka hands on to its `StandardAuthorizer`: no keys of the broker itself.

use crate::config::schema::Check::Any;
use crate::config::schema::DefaultValue::{Is, Unset};
use crate::config::schema::Use::Used;
use crate::config::schema::{ConfigKey, keys};

pub(super) const KEYS: &[ConfigKey] = keys! {
    "super.users": String = Unset, Any, Medium, ReadOnly, Used;
        "Who may do everything, whatever access rules say: `User:name` with semicolons between them. Somebody must be, to make the first rule. With `security.inter.broker.protocol=SSL` the nodes' certificates must be among them: who is not in this list is no node."
    "allow.everyone.if.no.acl.found": Boolean = Is("false"), Any, Medium, ReadOnly, Used;
        "Whether everybody may do everything with what no access rule is about."
};
