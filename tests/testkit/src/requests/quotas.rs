//! A broker with short quota windows, and changes of its quotas.

use thalweg_protocol::messages::AlterClientQuotasRequest;
use thalweg_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};

use super::asker::{Asker, string};
use crate::{Broker, Options};

/// Three samples: a client may have two seconds' worth, and a part of a third, before it is throttled.
pub fn start() -> (Broker, Asker) {
    let options = Options::default().property("quota.window.num", 3).property("controller.quota.window.num", 1);
    let broker = Broker::start(options);
    let asker = Asker::new(broker.bootstrap(), "quotas-");
    (broker, asker)
}

/// Sets a quota, or removes it; the error's code and message.
pub fn alter(
    asker: &mut Asker,
    entity: &[(&str, Option<&str>)],
    key: &str,
    value: Option<f64>,
) -> (i16, Option<String>) {
    let parts = entity
        .iter()
        .map(|(kind, name)| EntityData::default().with_entity_type(string(kind)).with_entity_name(name.map(string)));
    let change = OpData::default().with_key(string(key)).with_value(value.unwrap_or(0.0)).with_remove(value.is_none());
    let entry = EntryData::default().with_entity(parts.collect()).with_ops(vec![change]);
    let request = AlterClientQuotasRequest::default().with_entries(vec![entry]);
    let answer = asker.quietly(1, &request).unwrap();
    assert_eq!(answer.entries.len(), 1);
    (answer.entries[0].error_code, answer.entries[0].error_message.as_ref().map(ToString::to_string))
}

pub fn set(asker: &mut Asker, entity: &[(&str, Option<&str>)], key: &str, value: Option<f64>) {
    assert_eq!(alter(asker, entity, key, value), (0, None));
}

pub fn set_for_all(broker: &Broker, key: &str, value: f64) {
    set(&mut Asker::new(broker.bootstrap(), "quotas-"), &[("user", None)], key, Some(value));
}

pub fn throttled(broker: &Broker, quota: &str) -> u64 {
    broker.metric(&format!("thalweg_throttled_requests_total{{quota=\"{quota}\"}}"))
}
