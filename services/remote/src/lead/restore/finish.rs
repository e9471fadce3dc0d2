//! Carries out a restore whose seed the metadata names. Every step can be repeated.

use std::collections::BTreeMap;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use thalweg_messages::link::End;
use thalweg_messages::link::GroupOffset;
use thalweg_model::metadata::{
    ClusterImage, ClusterLevel, Command, ImageRecord, Origin, OriginCut, RemoteCommand, SpaceChange,
};
use thalweg_service::cluster::{self, Cluster as _, GroupReset, Placing, ResetRule, TopicReset};
use uuid::Uuid;

use super::commits::restore_commits;
use super::outcome::LeftOut;
use crate::bucket::{File, Kind};
use crate::lead::Lead;
use crate::limits::{CONCURRENCY, POLL_INTERVAL};
use crate::point::{Point, SavedTopic};
use crate::{Error, Result, Site};

pub(super) const SCHEMAS_TOPIC: &str = thalweg_messages::topics::SCHEMAS_TOPIC;
const COMMANDS_PER_SUBMISSION_MAX: usize = 256;

/// The ids of the topics that a restore is about to create, by name.
pub(super) type TopicIds = BTreeMap<String, Uuid>;

/// The topics that a restore has yet to create.
struct Missing {
    commands: Vec<Command>,
    /// A sentence for each one that cannot be created.
    faults: Vec<String>,
}

impl<S: Site> Lead<S> {
    /// Finishes a restore whose job is gone. Only the log then names what is left out.
    pub(in crate::lead) async fn finish_restore(&self, seed: u64) -> Result<()> {
        self.apply_seed(seed, &mut TopicIds::new(), &mut LeftOut::default()).await?;
        self.end_restore(seed).await
    }

    pub(super) async fn end_restore(&self, seed: u64) -> Result<()> {
        Ok(self.shared.site.submit(vec![RemoteCommand::EndRestore { seed }.into()]).await?)
    }

    /// Gives the groups their offsets, and creates the topics. `ids` has those that a failed attempt has left unused,
    /// and `left_out` the groups that have refused it.
    pub(super) async fn apply_seed(&self, seed: u64, ids: &mut TopicIds, left_out: &mut LeftOut) -> Result<()> {
        let site = &self.shared.site;
        if site.image().remote.restoring != Some(seed) {
            let problem = "another node has finished the restore; its log names whatever was left out";
            return Err(Error::Invalid(problem.to_owned()));
        }

        self.show("creating the topics");
        let mut point = self.shared.read_point(&File::new(self.shared.owner()?, Kind::Seeds, seed)).await?;
        let mut commands = vec![Command::SetFeatures { levels: std::mem::take(&mut point.features) }];
        let records = std::mem::take(&mut point.records).into_iter();
        commands.extend(records.filter_map(|record| command_of(record, &site.image())));
        self.submit_all(commands).await?;

        let missing = self.place_missing(seed, &point, ids).await?;
        left_out.set_topics(missing.faults);
        if site.image().level >= ClusterLevel::SAFEGUARDS {
            // A running consumer starts as soon as its topic exists. A topic from an earlier attempt may be in use.
            self.restore_groups(&point, ids, left_out).await?;
            ids.clear();
            self.submit_all(missing.commands).await?;

            let image = site.image();
            let names = point.topics.iter().map(|topic| topic.name.clone());
            restore_commits(&**site, &point, &names.filter(|name| is_restored(&image, name, seed)).collect()).await?;
        } else {
            self.submit_all(missing.commands).await?;
            let image = site.image();
            let restored = image.topics.values().filter(|topic| is_restored(&image, &topic.name, seed));
            *ids = restored.map(|topic| (topic.name.to_string(), topic.id)).collect();
            self.restore_groups(&point, &std::mem::take(ids), left_out).await?;
        }
        Ok(())
    }

    /// Chooses an id for each topic that is not restored yet, also for one whose name another topic has taken.
    async fn place_missing(&self, seed: u64, point: &Point, ids: &mut TopicIds) -> Result<Missing> {
        let site = &self.shared.site;
        let image = site.image();
        let mut commands = Vec::new();
        let mut missing: Vec<_> = point.topics.iter().filter(|topic| !is_restored(&image, &topic.name, seed)).collect();
        if let Some(vacant) = image.topic(SCHEMAS_TOPIC).filter(|_| missing.iter().any(|it| it.name == SCHEMAS_TOPIC))
            && site.is_empty(SCHEMAS_TOPIC).await?
        {
            // The registry creates its topic whenever it is missing, so both commands go together.
            commands.push(Command::DeleteTopic { id: vacant.id });
        }
        missing.sort_by_key(|topic| topic.name != SCHEMAS_TOPIC);

        let mut faults = Vec::new();
        let replaces = !commands.is_empty();
        let wanted = missing.iter().map(|it| Placing { is_new: !replaces || it.name != SCHEMAS_TOPIC, ..placing(it) });
        for (topic, placed) in missing.iter().zip(site.place(wanted.collect()).await?) {
            let id = *ids.entry(topic.name.clone()).or_insert_with(|| site.unique_id());
            match placed {
                Ok(assignments) => {
                    let name = topic.name.clone();
                    let configs = topic.configs.clone();
                    let origin = origin(&site.image(), seed, point.taken_ms, topic);
                    let create = RemoteCommand::CreateTopic { name, id, assignments, configs, origin };
                    commands.push(site.image().forking(create.into(), site.date_ms()));
                }
                Err(why) => {
                    faults.push(format!("topic `{}` is not restored: {why}", topic.name));
                    // A later topic of this name must not inherit offsets.
                    if image.topic(&topic.name).is_none() {
                        ids.remove(&topic.name);
                    }
                }
            }
        }
        Ok(Missing { commands, faults })
    }

    async fn restore_groups(&self, point: &Point, ids: &TopicIds, left_out: &mut LeftOut) -> Result<()> {
        self.show("setting the groups' offsets");
        let attempts = stream::iter(resets(point, ids)).map(async |reset| {
            match self.shared.site.reset_group(reset.clone()).await {
                Ok(()) => Ok((reset, None)),
                Err(why @ (cluster::Error::Invalid(_) | cluster::Error::HasMembers)) => {
                    Ok((reset, Some(why.to_string())))
                }
                Err(error) => Err(Error::from(error)),
            }
        });

        let outcomes: Vec<_> = attempts.buffer_unordered(CONCURRENCY).try_collect().await?;
        outcomes.iter().for_each(|(reset, _)| left_out.remove_group(&reset.group));
        for (reset, refusal) in outcomes {
            let Some(why) = refusal else { continue };
            let offsets = reset.topics.into_iter().map(|topic| (topic.name, topic.offsets)).collect();
            left_out.add_group(&reset.group, reset.is_share, offsets, &why);
        }
        left_out.log();
        Ok(())
    }

    async fn submit_all(&self, commands: Vec<Command>) -> Result<()> {
        for some in commands.chunks(COMMANDS_PER_SUBMISSION_MAX) {
            self.shared.site.submit(some.to_vec()).await?;
        }
        Ok(())
    }

    /// Fails if no further partition begins to serve for a while.
    pub(super) async fn await_serving(&self, seed: u64) -> Result<()> {
        let (site, mut most, mut at) = (&self.shared.site, 0, self.shared.site.now());
        loop {
            let count = count_awaited(&site.image(), &site.members().await.up, seed);
            let nodes = self.shared.statuses(None).await;
            let serving: usize = nodes.iter().map(|node| node.restored).sum();
            if serving >= count {
                return Ok(());
            }
            let progress = format!("{serving} of {count} restored partitions serve");
            if serving > most {
                (most, at) = (serving, site.now());
            } else if site.now() - at > crate::limits::RETRY_MAX {
                return Err(Error::Unavailable(format!("{progress}; `thalweg remote status` shows the rest")));
            }
            self.show(progress);
            site.sleep(5 * POLL_INTERVAL).await;
        }
    }
}

/// The groups' positions in the topics of `ids`.
fn resets(point: &Point, ids: &TopicIds) -> Vec<GroupReset> {
    let topic_reset = |name: &String, offsets: &BTreeMap<i32, GroupOffset>| {
        Some(TopicReset { name: name.clone(), id: *ids.get(name)?, offsets: offsets.clone() })
    };

    let mut resets = Vec::new();
    for (group, offsets) in &point.groups {
        let topics = offsets.iter().filter_map(|(name, offsets)| topic_reset(name, offsets));
        resets.push(GroupReset {
            group: group.clone(),
            is_share: false,
            topics: topics.collect(),
            rule: ResetRule::Fencing,
        });
    }
    for (group, starts) in point.surroundings.iter().flat_map(|surroundings| &surroundings.share_groups) {
        let topics = point.topics.iter().filter_map(|topic| topic_reset(&topic.name, starts.get(&topic.id?)?));
        resets.push(GroupReset {
            group: group.clone(),
            is_share: true,
            topics: topics.collect(),
            rule: ResetRule::Fencing,
        });
    }
    resets.retain(|reset| !reset.topics.is_empty());
    resets
}

/// The restored partitions that must serve. An offline one from an earlier restore does not hold this one up.
fn count_awaited(image: &ClusterImage, up: &[i32], seed: u64) -> usize {
    let mut count = 0;
    for topic in image.topics.values() {
        let Some(origin) = &topic.origin else { continue };
        for partition in topic.partitions.iter().take(origin.ends.len()) {
            let has_leader = partition.leadership.leader().node.is_some_and(|node| up.contains(&node.0));
            count += usize::from(origin.seed == seed || has_leader);
        }
    }
    count
}

fn is_restored(image: &ClusterImage, name: &str, seed: u64) -> bool {
    image.topic(name).and_then(|topic| topic.origin.as_ref()).is_some_and(|origin| origin.seed == seed)
}

pub(super) fn placing(topic: &SavedTopic) -> Placing {
    let (partitions, replication_factor) = (topic.partitions.len(), topic.replication_factor);
    Placing { topic: topic.name.clone(), is_new: true, partitions, replication_factor }
}

fn origin(image: &ClusterImage, seed: u64, taken_ms: i64, topic: &SavedTopic) -> Origin {
    let stale_dates = topic.partitions.iter().filter_map(|partition| partition.stale.as_ref()?.as_of_ms);
    let cut_ends = topic.partitions.iter().map(|partition| partition.cut_end.unwrap_or(End::at(partition.end)));
    let has_level = image.level >= ClusterLevel::SAFEGUARDS;
    let epochs = topic.partitions.iter().flat_map(|partition| &partition.epochs).map(|(epoch, _)| *epoch);
    Origin {
        seed,
        ends: topic.partitions.iter().map(|partition| partition.end).collect(),
        epoch: epochs.max().unwrap_or(0),
        has_copied_records: topic.has_copied_records && has_level,
        topic_id: topic.id.filter(|_| has_level),
        cut: has_level.then(|| OriginCut { date_ms: stale_dates.fold(taken_ms, i64::min), ends: cut_ends.collect() }),
    }
}

fn command_of(record: ImageRecord, image: &ClusterImage) -> Option<Command> {
    let unset = Vec::new();
    Some(match record {
        ImageRecord::BrokerConfigs { node_id, configs } => Command::SetBrokerConfigs { node_id, set: configs, unset },
        ImageRecord::GroupConfigs { group, configs } => Command::SetGroupConfigs { group, set: configs, unset },
        ImageRecord::ClientMetrics { name, configs } => Command::SetClientMetrics { name, set: configs, unset },
        ImageRecord::Security { change } => Command::ChangeSecurity { change },
        // An operator may have made a space since the plan. A refusal would hold the restore up for good.
        ImageRecord::Space { space, .. } if image.spaces.named(&space.name).is_none() => {
            image.spaces.check_room_for(&space).ok()?;
            Command::ChangeSpace { change: SpaceChange::Set { space: Box::new(space) } }
        }
        _ => return None,
    })
}
