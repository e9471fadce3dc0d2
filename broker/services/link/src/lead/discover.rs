//! Follows the source's topics, their partitions and their settings.

use std::collections::BTreeMap;

use thalweg_client::metadata;
use thalweg_client::offsets::Moment;
use thalweg_model::limits::PARTITIONS_PER_REQUEST_MAX;
use thalweg_model::metadata::{Command, Link, LinkChange, MirrorPartition, NewMirror, Topic};
use thalweg_model::selection::Selection;
use thalweg_protocol::lean::LeanCollect as _;
use thalweg_protocol::link::{LinkState, Plan, PlannedTopic};
use thalweg_service::cluster::Placing;
use uuid::Uuid;

use super::plan::{self, Verdict};
use crate::limits::{DISCOVERY_INTERVAL, SETTINGS_INTERVAL};
use crate::node::Running;
use crate::{Error, Result, Site, Source};

pub(crate) const LATEST: Moment = Moment::Latest { read_committed: false };

/// The mirrors that a link lacks.
#[derive(Default)]
pub(crate) struct Missing {
    pub(crate) mirrors: Vec<(NewMirror, PlannedTopic)>,
    pub(crate) skipped: BTreeMap<String, Option<String>>,
}

pub(super) async fn run<S: Site>(run: &Running<S>) {
    let mut settings_due = run.site.now();
    loop {
        if run.site.image().links.get(run.name()).is_some_and(|link| link.state == LinkState::Active) {
            let with_settings = run.link.spec.follows.settings && run.site.now() >= settings_due;
            if with_settings {
                settings_due = run.site.now() + SETTINGS_INTERVAL;
            }
            run.note("the source's topics", round(run, with_settings).await);
        } else {
            run.tell("the source's topics", None);
        }
        run.site.sleep(DISCOVERY_INTERVAL).await;
    }
}

async fn round<S: Site>(run: &Running<S>, with_settings: bool) -> Result<()> {
    let Running { site, source, link, .. } = run;
    let topics = source.topics(None).await?;
    run.note_heard();
    let missing = Missing::find(site, source, link, &topics, link.spec.follows.topics).await?;
    run.notes.borrow_mut().skipped.clone_from(&missing.skipped);
    missing.create(site, link).await?;
    let image = site.image();
    let copied = topics.iter().filter_map(|topic| {
        let local = image.topic(&link.mirror_name(&topic.name))?;
        let mirror =
            local.mirror.as_ref().filter(|mirror| mirror.link == link.spec.name && mirror.stage.is_copying())?;
        (mirror.source_id == topic.id || mirror.source_id.is_nil()).then_some((&**local, topic))
    });
    let copied: Vec<_> = copied.collect();
    for (local, topic) in copied.iter().filter(|(local, topic)| topic.partitions.len() > local.partitions.len()) {
        if link.spec.follows.partitions {
            extend(site, source, local, topic).await?;
        }
    }
    if with_settings { follow_settings(run, &copied).await } else { Ok(()) }
}

impl Missing {
    /// Without `takes_topics`, all are skipped.
    pub(crate) async fn find(
        site: &impl Site,
        source: &impl Source,
        link: &Link,
        topics: &[metadata::Topic],
        takes_topics: bool,
    ) -> Result<Self> {
        let (selection, image) = (Selection::parse(&plan::expression(link))?, site.image());
        let (mut missing, mut found, mut vacant) = (Self::default(), Vec::new(), None);
        for topic in topics {
            match plan::judge(link, &selection, &image, topic) {
                Verdict::Unselected | Verdict::Mirrored => {}
                Verdict::Skipped(reason) => missing.skip(topic, reason),
                Verdict::New | Verdict::Vacant(_) if !takes_topics => missing.skip(topic, None),
                Verdict::New => found.push(topic.clone()),
                Verdict::Vacant(local) if site.is_empty(&local.name).await? => {
                    vacant = Some(local.id);
                    found.push(topic.clone());
                }
                Verdict::Vacant(_) => missing.skip(topic, Some("this cluster's registry has schemas".to_owned())),
            }
        }
        if !found.is_empty() {
            missing.describe(site, source, link, found, vacant).await?;
            missing.place(site).await?;
        }
        Ok(missing)
    }

    fn skip(&mut self, topic: &metadata::Topic, reason: Option<String>) {
        self.skipped.insert(topic.name.clone(), reason);
    }

    /// `vacant` is the id of the local topic for the schemas.
    async fn describe(
        &mut self,
        site: &impl Site,
        source: &impl Source,
        link: &Link,
        topics: Vec<metadata::Topic>,
        vacant: Option<Uuid>,
    ) -> Result<()> {
        let names: Vec<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
        let (mut all_settings, image, config) = (source.settings(&names).await?, site.image(), site.settings());
        let (starts, ends) = (source.bounds(&topics, Moment::Earliest).await?, source.bounds(&topics, LATEST).await?);
        for (topic, (starts, ends)) in topics.iter().zip(starts.into_iter().zip(ends)) {
            let settings = match all_settings.remove(&topic.name) {
                Some(Ok(settings)) if !plan::is_loop(link, &site.cluster_id(), &settings) => settings,
                other => {
                    let reason = other.and_then(Result::err).map(|why| format!("its settings cannot be read: {why}"));
                    self.skip(topic, reason);
                    continue;
                }
            };
            let Some(ends) = ends.into_iter().collect::<Option<Vec<i64>>>() else {
                self.skip(topic, Some("one of its partitions has no leader yet".to_owned()));
                continue;
            };
            let (name, (configs, dropped_settings)) =
                (link.mirror_name(&topic.name), plan::settings(link, &config, &settings));
            // Clients that move to this cluster then see the topic that they know.
            let keeps_id = link.spec.prefix.is_empty() && !topic.id.is_nil() && image.topic_by_id(topic.id).is_none();
            let local = vacant.filter(|_| name == plan::SCHEMAS_TOPIC);
            let planned = PlannedTopic {
                name: name.clone(),
                partitions: if local.is_some() { 0 } else { ends.len() },
                replication_factor: plan::replication_factor(link, &config, &image, topic),
                offsets: ends.iter().sum::<i64>() - starts.into_iter().flatten().sum::<i64>(),
                settings: configs.clone(),
                dropped_settings,
                beyond: Vec::new(),
            };
            let mirror = NewMirror {
                name,
                id: local.unwrap_or_else(|| if keeps_id { topic.id } else { site.unique_id() }),
                source_id: topic.id,
                assignments: Vec::new(),
                configs,
                partitions: ends
                    .into_iter()
                    .map(|end| MirrorPartition { may_skip_to: end, ..Default::default() })
                    .collect(),
                is_returning: false,
            };
            self.mirrors.push((mirror, planned));
        }
        Ok(())
    }

    async fn place(&mut self, site: &impl Site) -> Result<()> {
        let placings = self.mirrors.iter().map(|(_, planned)| Placing {
            topic: planned.name.clone(),
            is_new: planned.partitions > 0,
            partitions: planned.partitions,
            replication_factor: planned.replication_factor,
        });
        let placed = site.place(placings.collect()).await?;
        for ((mirror, planned), placed) in std::mem::take(&mut self.mirrors).into_iter().zip(placed) {
            match placed {
                Ok(assignments) => {
                    let planned = PlannedTopic { partitions: mirror.partitions.len(), ..planned };
                    self.mirrors.push((NewMirror { assignments, ..mirror }, planned));
                }
                Err(reason) => drop(self.skipped.insert(mirror.name, Some(reason))),
            }
        }
        Ok(())
    }

    pub(crate) fn plan(&self, link: &Link) -> Plan {
        let skipped = self.skipped.iter().filter_map(|(topic, reason)| Some((topic.clone(), reason.clone()?)));
        Plan {
            source_cluster: link.source_cluster.clone(),
            topics: self.mirrors.iter().map(|(_, planned)| planned.clone()).collect(),
            skipped: skipped.lean_collect(),
            notes: Vec::new(),
        }
    }

    pub(crate) async fn create(self, site: &impl Site, link: &Link) -> Result<()> {
        let (mut commands, mut partitions) = (Vec::new(), 0);
        for (mirror, _) in self.mirrors {
            tracing::info!(link = link.spec.name, topic = mirror.name, "a link adds a mirror");
            partitions += mirror.partitions.len();
            commands.push(LinkChange::AddMirror { link: link.spec.name.clone(), mirror }.into());
            if partitions >= PARTITIONS_PER_REQUEST_MAX / 10 {
                site.submit(std::mem::take(&mut commands)).await?;
                partitions = 0;
            }
        }
        if commands.is_empty() { Ok(()) } else { site.submit(commands).await }
    }
}

async fn extend(site: &impl Site, source: &impl Source, local: &Topic, topic: &metadata::Topic) -> Result<()> {
    let existing = local.partitions.len();
    let ends = source.bounds(std::slice::from_ref(topic), LATEST).await?.concat().into_iter().skip(existing);
    // Their leaders are being elected.
    let Some(may_skip_to) = ends.take(PARTITIONS_PER_REQUEST_MAX).collect::<Option<Vec<_>>>() else { return Ok(()) };
    let replication_factor = local.partitions.first().map_or(1, |info| info.replication_factor());
    let placing =
        Placing { topic: local.name.to_string(), is_new: false, partitions: may_skip_to.len(), replication_factor };
    let assignments = site.place(vec![placing]).await?.pop().ok_or(Error::Moved)?.map_err(Error::Unavailable)?;
    site.submit(vec![LinkChange::Extend { id: local.id, existing, assignments, may_skip_to }.into()]).await
}

async fn follow_settings<S: Site>(run: &Running<S>, copied: &[(&Topic, &metadata::Topic)]) -> Result<()> {
    let names: Vec<&str> = copied.iter().map(|(_, topic)| topic.name.as_str()).collect();
    let (all, config) = (run.source.settings(&names).await?, run.site.settings());
    let commands = copied.iter().filter_map(|(local, topic)| {
        let (wanted, _) = plan::settings(&run.link, &config, all.get(&topic.name)?.as_ref().ok()?);
        let (set, unset) = plan::difference(&local.configs, wanted);
        (!set.is_empty() || !unset.is_empty()).then_some(Command::SetTopicConfigs { id: local.id, set, unset })
    });
    let commands: Vec<_> = commands.collect();
    if commands.is_empty() { Ok(()) } else { run.site.submit(commands).await }
}
