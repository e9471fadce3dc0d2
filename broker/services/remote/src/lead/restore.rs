//! Restores a cluster or a topic. The job writes a *seed*, and the metadata names it until the restore is finished, so
//! any later leader can finish it. Each partition's leader then takes its list from the seed.

use std::collections::BTreeSet;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use thalweg_model::metadata::{ClusterImage, Command, ImageRecord, OWN_PRODUCER_IDS, Origin, RemoteCommand};
use thalweg_protocol::TimestampMs;
use thalweg_protocol::lean::{LeanCollect as _, LeanSort as _};
use thalweg_protocol::remote::{Report, Source};
use thalweg_replica::orders::remote::may_be_uploaded;
use thalweg_service::cluster::{Cluster as _, Placing};
use thalweg_storage::object::ObjectWriter;

use super::{Lead, folders, prepare};
use crate::bucket::{File, Kind};
use crate::limits::{CONCURRENCY, POLL_INTERVAL};
use crate::point::{Point, SavedTopic};
use crate::{Error, Result, Site};

const SCHEMAS_TOPIC: &str = "_schemas";
const COMMANDS_PER_SUBMISSION_MAX: usize = 256;

impl<S: Site> Lead<S> {
    /// `only` has a topic's name in the source, and here.
    pub(super) async fn restore(&self, source: &Source, only: Option<(&str, &str)>, is_dry: bool) -> Result<Report> {
        let _collector = self.take_turn().await?;
        let (seed, mut report) = self.patiently(async || self.sow(source, only, is_dry).await).await?;
        if !is_dry {
            report.remarks.extend(self.patiently(async || self.finish_restore(seed).await).await?);
            self.patiently(async || self.await_serving().await).await?;
        }
        Ok(report)
    }

    async fn choose(&self, source: &Source, only: Option<(&str, &str)>) -> Result<(File, Point, Vec<String>)> {
        let mut remarks = Vec::new();
        for file in folders::candidates(&self.shared, source, only.is_some()).await? {
            let mut point = match self.shared.read_point(&file).await {
                Err(Error::Missing(_)) => return Err(Error::Moved),
                read => read?,
            };
            let Some((topic, name)) = only else { return Ok((file, point, remarks)) };
            point.topics.retain(|saved| saved.name == topic);
            let Some(saved) = point.topics.first_mut() else { continue };
            saved.name = name.to_owned();
            for topics in point.groups.values_mut() {
                *topics = topics.remove(topic).map(|offsets| (name.to_owned(), offsets)).into_iter().lean_collect();
            }
            if source.backup.is_none() && !file.label.is_empty() {
                remarks.push(format!("the newest copy of the topic is in the backup `{}`", file.label));
            }
            return Ok((file, Point { records: Vec::new(), features: Default::default(), ..point }, remarks));
        }
        Err(Error::Invalid(format!(
            "no cut and no backup that was searched has a topic `{:.250}`",
            only.unwrap_or_default().0
        )))
    }

    async fn check_room(&self, point: &Point, is_cluster: bool) -> Result<()> {
        let (site, image) = (&self.shared.site, self.shared.site.image());
        for topic in image.topics.values().filter(|topic| is_cluster && may_be_uploaded(topic)) {
            if *topic.name != *SCHEMAS_TOPIC || !site.is_empty(&topic.name).await? {
                let hint = "restore into an empty cluster, or use `thalweg topic restore`";
                return Err(Error::Invalid(format!("this cluster has a topic `{}`; {hint}", topic.name)));
            }
        }
        let wanted = point.topics.iter().filter(|topic| !is_cluster || topic.name != SCHEMAS_TOPIC).map(placing);
        let refusal = site.place(wanted.collect()).await?.into_iter().find_map(Result::err);
        refusal.map_or(Ok(()), |why| {
            Err(Error::Invalid(format!("{why} `--as NAME` restores a topic under another name.")))
        })
    }

    /// Pins the source's objects, and writes the seed. Returns its number.
    async fn sow(&self, source: &Source, only: Option<(&str, &str)>, is_dry: bool) -> Result<(u64, Report)> {
        let (shared, site) = (&self.shared, &self.shared.site);
        self.show("reading the cut");
        let turn = self.begin().await?;
        let (file, mut point, mut remarks) = self.choose(source, only).await?;
        remarks.extend(prepare::adapt(&mut point, &site.image(), &site.settings()));
        self.check_room(&point, only.is_none()).await?;
        let cut = Some(point.summary(Some(file.label.clone()).filter(|name| !name.is_empty())));
        let open: usize = point.topics.iter().flat_map(|topic| &topic.partitions).map(|it| it.open.len()).sum();
        remarks.extend((open > 0).then(|| "the transactions that were open at the cut are aborted".to_owned()));
        let keys: BTreeSet<_> = site.keys().fingerprints().chain([0]).lean_collect();
        if let Some(segment) = point.segments().find(|segment| !keys.contains(&segment.key)) {
            return Err(Error::Invalid(format!(
                "the cut needs the key {:08x}, which thalweg.remote.key.file lacks",
                segment.key
            )));
        }
        let report = Report { cut, remarks, ..Report::default() };
        if is_dry {
            return Ok((turn.round, report));
        }
        let objects = point.objects();
        for other in objects.iter().map(|object| object.owner).filter(|it| *it != turn.owner).collect::<BTreeSet<_>>() {
            self.hold(turn, other, &objects).await?;
        }
        self.check_kept(&file).await?;
        if open > 0 {
            let mut markers = ObjectWriter::new(shared.new_object(turn.owner), &site.keys());
            for (index, saved) in point.topics.iter_mut().flat_map(|topic| topic.partitions.iter_mut().enumerate()) {
                prepare::abort_open(saved, index, &mut markers, TimestampMs(point.taken_ms));
            }
            shared.bucket.put_object(markers).await?;
        }
        shared.write_point(&File::new(turn.owner, Kind::Seeds, turn.round), &point).await?;
        // The old cluster's producers may still be running, with their ids.
        let random = site.unique_id().as_u64_pair().1 % (OWN_PRODUCER_IDS.end - OWN_PRODUCER_IDS.start).unsigned_abs();
        let producer_ids = (file.owner != turn.owner).then_some(OWN_PRODUCER_IDS.start + random.cast_signed());
        let restore = || vec![RemoteCommand::Restore { token: turn.token, producer_ids }.into()];
        // The command may have been applied although its answer was lost.
        self.patiently(async || Ok(site.submit(restore()).await?)).await?;
        Ok((turn.round, report))
    }

    /// Every step can be repeated. Returns remarks.
    pub(super) async fn finish_restore(&self, seed: u64) -> Result<Vec<String>> {
        let (site, mut remarks) = (&self.shared.site, Vec::new());
        if site.image().remote.restoring != Some(seed) {
            return Ok(remarks);
        }
        self.show("creating the topics");
        let mut point = self.shared.read_point(&File::new(self.shared.owner()?, Kind::Seeds, seed)).await?;
        let mut commands = vec![Command::SetFeatures { levels: std::mem::take(&mut point.features) }];
        commands.extend(std::mem::take(&mut point.records).into_iter().filter_map(command_of));
        self.submit_all(commands).await?;
        let is_restored = |image: &ClusterImage, name: &str| {
            image.topic(name).and_then(|topic| topic.origin.as_ref()).is_some_and(|origin| origin.seed == seed)
        };
        let (image, mut commands) = (site.image(), Vec::new());
        let mut missing: Vec<_> = point.topics.iter().filter(|topic| !is_restored(&image, &topic.name)).collect();
        if let Some(vacant) = image.topic(SCHEMAS_TOPIC).filter(|_| missing.iter().any(|it| it.name == SCHEMAS_TOPIC))
            && site.is_empty(SCHEMAS_TOPIC).await?
        {
            // The registry creates its topic whenever it is missing, so both commands go together.
            commands.push(Command::DeleteTopic { id: vacant.id });
        }
        missing.lean_sort_by_key(|topic| topic.name != SCHEMAS_TOPIC);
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
                Err(why) => remarks.push(format!("topic `{}` is not restored: {why}", topic.name)),
            }
        }
        self.submit_all(commands).await?;

        self.show("committing the groups' offsets");
        let image = site.image();
        point.groups.values_mut().for_each(|topics| topics.retain(|name, _| is_restored(&image, name)));
        let commits =
            stream::iter(point.groups.iter().filter(|(_, topics)| !topics.is_empty())).map(async |(group, topics)| {
                let is_done = site.commit(group, topics).await?;
                Ok::<_, Error>((!is_done).then(|| format!("group `{group}` has members, so it keeps its own offsets")))
            });
        remarks.extend(commits.buffer_unordered(CONCURRENCY).try_collect::<Vec<_>>().await?.into_iter().flatten());
        site.submit(vec![RemoteCommand::EndRestore { seed }.into()]).await?;
        remarks.iter().for_each(|remark| tracing::warn!(remark, "a restore has left something out"));
        Ok(remarks)
    }

    async fn submit_all(&self, commands: Vec<Command>) -> Result<()> {
        for some in commands.chunks(COMMANDS_PER_SUBMISSION_MAX) {
            self.shared.site.submit(some.to_vec()).await?;
        }
        Ok(())
    }

    /// Fails if no further partition begins to serve for a while.
    async fn await_serving(&self) -> Result<()> {
        let (site, mut most, mut at) = (&self.shared.site, 0, self.shared.site.now());
        loop {
            let image = site.image();
            let count: usize =
                image.topics.values().filter_map(|topic| topic.origin.as_ref()).map(|it| it.ends.len()).sum();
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

fn placing(topic: &SavedTopic) -> Placing {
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
