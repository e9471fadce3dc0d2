//! Topic settings that Kafka keeps undocumented, for tests.

use crate::config::schema::Check::Any;
use crate::config::schema::DefaultValue::Unset;
use crate::config::schema::Use::Used;
use crate::config::schema::{ConfigKey, keys};

pub(super) const KEYS: &[ConfigKey] = keys! {
    internal = true;
    "internal.segment.bytes": Int = Unset, Any, Medium, ClusterWide, Used;
        "Overrides `segment.bytes` and may be below its minimum."
};
