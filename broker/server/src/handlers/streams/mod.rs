//! Streams group APIs: StreamsGroupHeartbeat, StreamsGroupDescribe and StreamsGroupTopologyDescriptionUpdate.
//!
//! The shared code here checks `streams.version` and creates an application's internal topics.

pub(crate) mod k88_streams_group_heartbeat;
pub(crate) mod k89_streams_group_describe;
pub(crate) mod k93_streams_group_topology_description_update;

use std::collections::BTreeMap;

use thalweg_cluster::balance::Placer;
use thalweg_coordinator::group::MissingTopic;
use thalweg_model::config::alter;
use thalweg_model::limits::PARTITIONS_PER_REQUEST_MAX;
use thalweg_model::metadata::features;
use thalweg_protocol::error::ErrorCode;
use thalweg_reactor::yield_if_due;

use super::topics::implicit;
use crate::cores::Core;
use crate::creation::{self, NewTopic};
use crate::refused::Refused;
use crate::request::Context;

/// Whether streams groups are served: `streams.version`.
pub fn check_enabled(core: &Core) -> Result<(), ErrorCode> {
    if core.image().feature(features::STREAMS_VERSION) > 0 { Ok(()) } else { Err(ErrorCode::UnsupportedVersion) }
}

/// Creates topics, and returns the name and reason of each failure. A topic that already exists counts as created.
pub async fn create_topics(context: &Context, missing: Vec<MissingTopic>) -> Vec<(String, String)> {
    let core = &context.core;
    let (mut new, mut failures) = (Vec::new(), Vec::new());
    let mut room = PARTITIONS_PER_REQUEST_MAX;
    let mut placer = Placer::new(core, &core.image());
    for topic in missing {
        yield_if_due().await;
        match prepare(core, &topic, &mut room, &mut placer) {
            Ok(topic) => new.push(topic),
            Err(refused) if refused.code == ErrorCode::TopicAlreadyExists => {}
            Err(refused) => failures.push((topic.name.to_string(), refused.message)),
        }
    }
    let names: Vec<String> = new.iter().map(|topic| topic.name.clone()).collect();
    for (name, result) in names.into_iter().zip(implicit::create_implicitly(context, "streams", new).await) {
        match result {
            Ok(_) | Err(Refused { code: ErrorCode::TopicAlreadyExists, .. }) => {}
            Err(refused) => failures.push((name, refused.message)),
        }
    }
    for (name, why) in &failures {
        yield_if_due().await;
        tracing::warn!(topic = name, why, "cannot create an internal topic of a Streams application");
    }
    failures
}

fn prepare(core: &Core, topic: &MissingTopic, room: &mut usize, placer: &mut Placer) -> Result<NewTopic, Refused> {
    let image = core.image();
    creation::check_free(&image, &topic.name)?;
    let partitions = usize::try_from(topic.partitions).unwrap_or(0);
    *room = room.checked_sub(partitions).ok_or_else(|| {
        let message = format!("One request can create at most {PARTITIONS_PER_REQUEST_MAX} partitions.");
        Refused::new(ErrorCode::PolicyViolation, message)
    })?;
    let factor = match topic.replication_factor {
        0 | -1 => creation::default_factor(&core.shared.config, &image, placer, &topic.name),
        factor => usize::try_from(factor).unwrap_or(0),
    };
    let assignments = creation::assign(placer, None, partitions, factor)?;
    let entries = topic.configs.iter().map(|(key, value)| (key.to_string(), Some(value.to_string())));
    let configs: BTreeMap<String, String> = alter::new_topic(&entries.collect::<Vec<_>>(), &core.config().layers)?;
    let is_factor_chosen = topic.replication_factor > 0;
    let new = NewTopic { name: topic.name.to_string(), internal: false, assignments, is_factor_chosen, configs };
    creation::admit(&core.config(), &image, new)
}
