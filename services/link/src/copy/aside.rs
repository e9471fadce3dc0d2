//! The topic that takes the records which a link removes from a mirror.

use std::collections::BTreeMap;

use bytes::Bytes;
use thalweg_messages::link::{SET_ASIDE_SUFFIX, set_aside};
use thalweg_model::metadata::{Command, Topic};
use thalweg_protocol::TOPIC_NAME_LENGTH_MAX;
use thalweg_service::cluster::Placing;
use uuid::Uuid;

use super::Replica;
use crate::limits::{RETRY_MAX, RETRY_MIN};
use crate::{Error, Result, Site};

const _: () = assert!(set_aside::STEM_BYTES_MAX + SET_ASIDE_SUFFIX.len() == TOPIC_NAME_LENGTH_MAX);

const BACKUP_KEY: &str = "thalweg.backup.enable";
/// A new topic is tiered like its mirror, whose records may exceed the drives.
const TIERING_PREFIXES: [&str; 2] = ["remote.", "local."];

/// Appends the copies that precede one rewind.
#[derive(Default)]
pub(super) struct Writer {
    /// The topic that has the copies so far.
    topic_id: Option<Uuid>,
}

impl Writer {
    /// Waits while the topic refuses the batch, as on a full drive, and shows the reason in the partition's status.
    /// Starting over would repeat all earlier copies, and so take the room that an operator has freed.
    ///
    /// Fails if the topic was deleted with the earlier copies, which must then be made again.
    pub(super) async fn append(&mut self, site: &impl Site, replica: &Replica, batch: Bytes) -> Result<()> {
        let mut backoff = RETRY_MIN;
        let topic_id = loop {
            match try_append(site, &replica.topic, batch.clone()).await {
                Ok(topic_id) => break topic_id,
                Err(Error::Moved) => {}
                Err(error) => replica.status.borrow_mut().problem = Some(error.to_string()),
            }
            site.sleep(backoff).await;
            backoff = RETRY_MAX.min(backoff * 2);
        };
        replica.status.borrow_mut().problem = None;

        if *self.topic_id.get_or_insert(topic_id) == topic_id { Ok(()) } else { Err(Error::Moved) }
    }
}

/// Returns the id of the topic that has the batch.
async fn try_append(site: &impl Site, mirror: &str, batch: Bytes) -> Result<Uuid> {
    let name = prepare(site, mirror).await?;
    let find_id = || site.image().topic(&name).map(|topic| topic.id).ok_or(Error::Moved);

    let topic_id = find_id()?;
    site.append(&name, batch).await?;
    if find_id()? == topic_id { Ok(topic_id) } else { Err(Error::Moved) }
}

/// Creates the topic, or makes one of that name keep all records. Returns the name.
async fn prepare(site: &impl Site, mirror: &str) -> Result<String> {
    let name = set_aside::name_for(mirror);
    let image = site.image();
    let mirror = image.topic(mirror).ok_or(Error::Moved)?;
    let mut configs = required_settings(mirror);

    if let Some(topic) = image.topic(&name) {
        configs.retain(|key, value| topic.configs.get(key) != Some(value));
        if !configs.is_empty() {
            site.submit(vec![Command::SetTopicConfigs { id: topic.id, set: configs, unset: Vec::new() }]).await?;
        }
        return Ok(name);
    }

    if !site.settings().topic_config(&mirror.configs).remote_copy_disable {
        let tiering = mirror.configs.iter().filter(|(key, _)| TIERING_PREFIXES.iter().any(|it| key.starts_with(it)));
        configs.extend(tiering.map(|(key, value)| (key.clone(), value.clone())));
    }
    let factor = mirror.partitions.first().map_or(1, |it| it.replication_factor());
    let placing = Placing { topic: name.clone(), is_new: true, partitions: 1, replication_factor: factor };
    let assignments = site.place(vec![placing]).await?.pop().ok_or(Error::Moved)?.map_err(Error::Unavailable)?;
    let create =
        Command::CreateTopic { name: name.clone(), id: site.unique_id(), internal: false, assignments, configs };
    // The leader of another partition may have created it.
    site.submit(vec![create]).await.or_else(|error| site.image().topic(&name).map(drop).ok_or(error))?;
    Ok(name)
}

fn required_settings(mirror: &Topic) -> BTreeMap<String, String> {
    let never = i64::MAX.to_string();
    let fixed = [
        ("cleanup.policy", "delete"),
        ("retention.ms", "-1"),
        ("retention.bytes", "-1"),
        ("max.message.bytes", "2147483647"),
        ("message.timestamp.type", "CreateTime"),
        ("message.timestamp.after.max.ms", &never),
        ("message.timestamp.before.max.ms", &never),
        ("thalweg.write.caching", "false"),
    ];
    let backup = mirror.configs.get(BACKUP_KEY).map(|value| (BACKUP_KEY, value.as_str()));
    fixed.into_iter().chain(backup).map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}
