//! Resolves a topic's settings once for all its partitions on a core.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use thalweg_model::config::{Config, TopicConfig};

/// Keeps the defaults and the last result. A topic's partitions are mostly configured one after the other.
#[derive(Default)]
pub(crate) struct TopicConfigs {
    defaults: Option<Resolved>,
    last: Option<Resolved>,
}

struct Resolved {
    broker: Arc<Config>,
    overrides: BTreeMap<String, String>,
    config: Rc<TopicConfig>,
}

impl TopicConfigs {
    pub(crate) fn resolve(&mut self, broker: &Arc<Config>, overrides: &BTreeMap<String, String>) -> Rc<TopicConfig> {
        let kept = if overrides.is_empty() { &mut self.defaults } else { &mut self.last };
        kept.take_if(|kept| !Arc::ptr_eq(&kept.broker, broker) || kept.overrides != *overrides);

        let resolved = kept.get_or_insert_with(|| Resolved {
            broker: Arc::clone(broker),
            overrides: overrides.clone(),
            config: Rc::new(broker.topic_config(overrides)),
        });
        Rc::clone(&resolved.config)
    }
}
