//! Carries out a restore whose seed the metadata names. Every step can be repeated.

use futures::{StreamExt as _, TryStreamExt as _, stream};
use thalweg_model::metadata::{ClusterImage, Command, ImageRecord, Origin, RemoteCommand};
use thalweg_service::cluster::{self, Cluster as _, Placing, TopicOffsets};

use super::outcome::LeftOut;
use crate::bucket::{File, Kind};
use crate::lead::Lead;
use crate::limits::{CONCURRENCY, POLL_INTERVAL};
use crate::point::{Point, SavedTopic};
use crate::{Error, Result, Site};

pub(super) const SCHEMAS_TOPIC: &str = thalweg_messages::topics::SCHEMAS_TOPIC;
const COMMANDS_PER_SUBMISSION_MAX: usize = 256;

impl<S: Site> Lead<S> {
    /// Finishes a restore whose job is gone. Only the log then names what is left out.
    pub(in crate::lead) async fn finish_restore(&self, seed: u64) -> Result<()> {
        self.apply_seed(seed).await?;
        self.end_restore(seed).await
    }

    pub(super) async fn end_restore(&self, seed: u64) -> Result<()> {
        Ok(self.shared.site.submit(vec![RemoteCommand::EndRestore { seed }.into()]).await?)
    }

    /// Creates the topics, and gives the groups their offsets.
    pub(super) async fn apply_seed(&self, seed: u64) -> Result<LeftOut> {
        let site = &self.shared.site;
        if site.image().remote.restoring != Some(seed) {
            let problem = "another node has finished the restore; its log names whatever was left out";
            return Err(Error::Invalid(problem.to_owned()));
        }

        self.show("creating the topics");
        let mut point = self.shared.read_point(&File::new(self.shared.owner()?, Kind::Seeds, seed)).await?;
        let mut commands = vec![Command::SetFeatures { levels: std::mem::take(&mut point.features) }];
        commands.extend(std::mem::take(&mut point.records).into_iter().filter_map(command_of));
        self.submit_all(commands).await?;
        let mut left_out = LeftOut::of_topics(self.create_topics(seed, &point).await?);

        self.show("committing the groups' offsets");
        let image = site.image();
        point.topics.retain(|topic| is_restored(&image, &topic.name, seed));
        point.groups.values_mut().for_each(|topics| topics.retain(|name, _| is_restored(&image, name, seed)));
        self.restore_groups(&point, &mut left_out).await?;
        self.restore_share_groups(&point, &mut left_out).await?;

        left_out.log();
        Ok(left_out)
    }

    async fn create_topics(&self, seed: u64, point: &Point) -> Result<Vec<String>> {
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
            match placed {
                Ok(assignments) => {
                    let (name, configs, origin) = (topic.name.clone(), topic.configs.clone(), origin(seed, topic));
                    commands.push(
                        RemoteCommand::CreateTopic { name, id: site.unique_id(), assignments, configs, origin }.into(),
                    );
                }
                Err(why) => faults.push(format!("topic `{}` is not restored: {why}", topic.name)),
            }
        }
        self.submit_all(commands).await?;
        Ok(faults)
    }

    async fn restore_groups(&self, point: &Point, left_out: &mut LeftOut) -> Result<()> {
        let groups = point.groups.iter().filter(|(_, topics)| !topics.is_empty());
        let commits = stream::iter(groups).map(async |(group, topics)| {
            let is_done = self.shared.site.restore_offsets(group, topics).await?;
            Ok::<_, Error>((!is_done).then_some((group, topics)))
        });
        let refused: Vec<_> = commits.buffer_unordered(CONCURRENCY).try_collect().await?;
        for (group, topics) in refused.into_iter().flatten() {
            left_out.add_group(group, topics.clone(), "it has members");
        }
        Ok(())
    }

    async fn restore_share_groups(&self, point: &Point, left_out: &mut LeftOut) -> Result<()> {
        for (group, topics) in point.surroundings.iter().flat_map(|surroundings| &surroundings.share_groups) {
            let mut offsets = TopicOffsets::new();
            for topic in &point.topics {
                if let Some(starts) = topic.id.and_then(|id| topics.get(&id)) {
                    offsets.insert(topic.name.clone(), starts.clone());
                }
            }

            match self.shared.site.set_share_offsets(group, &offsets).await {
                Err(cluster::Error::Invalid(why)) => left_out.add_group(group, offsets, &why),
                outcome => outcome?,
            }
        }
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

fn origin(seed: u64, topic: &SavedTopic) -> Origin {
    let epochs = topic.partitions.iter().flat_map(|partition| &partition.epochs).map(|(epoch, _)| *epoch);
    Origin {
        seed,
        ends: topic.partitions.iter().map(|partition| partition.end).collect(),
        epoch: epochs.max().unwrap_or(0),
    }
}

fn command_of(record: ImageRecord) -> Option<Command> {
    let unset = Vec::new();
    Some(match record {
        ImageRecord::BrokerConfigs { node_id, configs } => Command::SetBrokerConfigs { node_id, set: configs, unset },
        ImageRecord::GroupConfigs { group, configs } => Command::SetGroupConfigs { group, set: configs, unset },
        ImageRecord::ClientMetrics { name, configs } => Command::SetClientMetrics { name, set: configs, unset },
        ImageRecord::Security { change } => Command::ChangeSecurity { change },
        _ => return None,
    })
}
