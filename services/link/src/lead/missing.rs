//! The mirrors that a link lacks.

use std::collections::BTreeMap;

use thalweg_client::metadata;
use thalweg_client::offsets::Moment;
use thalweg_messages::link::{Plan, PlannedTopic, Roles};
use thalweg_model::limits::PARTITIONS_PER_REQUEST_MAX;
use thalweg_model::metadata::{ClusterLevel, Link, LinkChange, MirrorPartition, NewMirror};
use thalweg_model::selection::Selection;
use thalweg_service::cluster::Placing;
use uuid::Uuid;

use super::plan::{self, Skip, Verdict};
use crate::remote::{self, LATEST};
use crate::{Resource, Result, Settings, SettingsError, Site, SourceCluster};

#[derive(Default)]
pub(crate) struct Missing {
    pub(crate) mirrors: Vec<(NewMirror, PlannedTopic)>,
    /// By name at the source.
    pub(crate) skipped: BTreeMap<String, Skip>,
    /// The mirrors whose sources are tiered.
    tiered: Vec<String>,
    /// The mirrors that keep everything, because their sources' settings are unknown.
    undescribed: Vec<String>,
}

/// The source's topics, and their parts in links.
pub(crate) struct Listing {
    pub(crate) topics: Vec<metadata::Topic>,
    pub(crate) roles: Option<Roles>,
}

impl Listing {
    pub(crate) async fn read(source: &impl SourceCluster, link: &Link, with_ends: bool) -> Result<Self> {
        let topics = source.topics(None).await?;
        Ok(Self { topics, roles: remote::roles(source, link, with_ends).await? })
    }
}

impl Missing {
    /// With `closed`, all are skipped for that reason.
    pub(crate) async fn find(
        site: &impl Site,
        source: &impl SourceCluster,
        link: &Link,
        listing: &Listing,
        closed: Option<Skip>,
    ) -> Result<Self> {
        let selection = Selection::parse(&plan::expression(link))?;
        let image = site.image();
        let mut missing = Self::default();
        let mut found = Vec::new();
        let mut vacant = None;

        for topic in &listing.topics {
            match (plan::judge(link, &selection, &image, topic), &closed) {
                (Verdict::Unselected | Verdict::Mirrored, _) => {}
                (Verdict::Skipped(skip), _) => missing.skip(topic, skip),
                (Verdict::New | Verdict::Vacant(_), Some(Skip::Ignored)) => missing.skip(topic, Skip::Ignored),
                (Verdict::New, _) => found.push(topic.clone()),
                (Verdict::Vacant(local), _) if site.is_empty(&local.name).await? => {
                    vacant = Some(local.id);
                    found.push(topic.clone());
                }
                (Verdict::Vacant(_), _) => missing.skip(topic, Skip::OwnSchemas),
            }
        }
        if found.is_empty() {
            return Ok(missing);
        }

        missing.describe(site, source, link, &found, listing.roles.as_ref()).await?;
        if let Some(skip) = closed {
            let late =
                missing.mirrors.drain(..).map(|(mirror, _)| (link.source_name(&mirror.name).to_owned(), skip.clone()));
            missing.skipped.extend(late);
        }
        missing.place(site, link, vacant).await?;
        Ok(missing)
    }

    fn skip(&mut self, topic: &metadata::Topic, skip: Skip) {
        self.skipped.insert(topic.name.clone(), skip);
    }

    async fn describe(
        &mut self,
        site: &impl Site,
        source: &impl SourceCluster,
        link: &Link,
        topics: &[metadata::Topic],
        roles: Option<&Roles>,
    ) -> Result<()> {
        let names: Vec<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
        let mut all_settings = source.settings(Resource::Topic, &names).await?;
        let starts = source.bounds(topics, Moment::Earliest).await?;
        let ends = source.bounds(topics, LATEST).await?;
        let image = site.image();
        let config = site.settings();

        for (topic, (starts, ends)) in topics.iter().zip(starts.into_iter().zip(ends)) {
            let name = link.mirror_name(&topic.name);
            let described = all_settings.remove(&topic.name);
            let checked = check_settings(link, &site.cluster_id(), topic, described, roles);
            let ends = ends.into_iter().collect::<Option<Vec<i64>>>().ok_or(Skip::Leaderless);
            let (settings, ends) = match checked.and_then(|settings| Ok((settings, ends?))) {
                Ok(found) => found,
                Err(skip) => {
                    self.skip(topic, skip);
                    continue;
                }
            };

            match &settings {
                None => self.undescribed.push(name.clone()),
                Some(settings) if plan::is_tiered(settings) => self.tiered.push(name.clone()),
                Some(_) => {}
            }
            let (configs, dropped_settings) = plan::settings(link, &config, &topic.name, &settings.unwrap_or_default());
            let planned = PlannedTopic {
                name: name.clone(),
                partitions: ends.len(),
                replication_factor: plan::replication_factor(link, &config, &image, topic),
                offsets: ends.iter().sum::<i64>() - starts.into_iter().flatten().sum::<i64>(),
                settings: configs.clone(),
                dropped_settings,
                beyond: Vec::new(),
            };

            // Clients that move to this cluster then see the topic that they know.
            let keeps_id = link.spec.prefix.is_empty() && !topic.id.is_nil() && image.topic_by_id(topic.id).is_none();
            let mirror = NewMirror {
                name,
                id: if keeps_id { topic.id } else { site.unique_id() },
                source_id: topic.id,
                configs,
                partitions: ends
                    .into_iter()
                    .map(|end| MirrorPartition { may_skip_to: end, ..Default::default() })
                    .collect(),
                generation: remote::generation(roles, &topic.name),
                began_ms: (image.level >= ClusterLevel::SAFEGUARDS).then(|| site.date_ms()),
                ..NewMirror::default()
            };
            self.mirrors.push((mirror, planned));
        }
        Ok(())
    }

    /// `vacant` is the id of the local topic for the schemas, which needs no partitions.
    async fn place(&mut self, site: &impl Site, link: &Link, vacant: Option<Uuid>) -> Result<()> {
        let local = |name: &str| vacant.filter(|_| name == plan::SCHEMAS_TOPIC);
        let placings = self.mirrors.iter().map(|(_, planned)| Placing {
            topic: planned.name.clone(),
            is_new: local(&planned.name).is_none(),
            partitions: if local(&planned.name).is_none() { planned.partitions } else { 0 },
            replication_factor: planned.replication_factor,
        });
        let placed = site.place(placings.collect()).await?;

        for ((mirror, planned), placed) in std::mem::take(&mut self.mirrors).into_iter().zip(placed) {
            match placed {
                Ok(assignments) => {
                    let id = local(&mirror.name).unwrap_or(mirror.id);
                    self.mirrors.push((NewMirror { id, assignments, ..mirror }, planned));
                }
                Err(reason) => {
                    drop(self.skipped.insert(link.source_name(&mirror.name).to_owned(), Skip::Unplaced(reason)))
                }
            }
        }
        Ok(())
    }

    pub(crate) fn plan(&self, link: &Link) -> Plan {
        let mut notes = Vec::new();
        if !self.tiered.is_empty() {
            notes.push(format!(
                "The source tiers `{:.300}`. Their mirrors keep all records on this cluster's drives, until you set \
                 remote.storage.enable=true for them.",
                self.tiered.join("`, `")
            ));
        }
        if !self.undescribed.is_empty() {
            notes.push(format!(
                "The link's user may not read the settings of `{:.300}`. Their mirrors keep all records, also \
                 after a switch, until you set their cleanup.policy and retention.",
                self.undescribed.join("`, `")
            ));
        }

        let skipped = self.skipped.iter().filter(|(_, skip)| skip.is_problem());
        Plan {
            source_cluster: link.source_cluster.clone(),
            topics: self.mirrors.iter().map(|(_, planned)| planned.clone()).collect(),
            skipped: skipped.map(|(topic, skip)| (topic.clone(), skip.to_string())).collect(),
            notes,
            ..Plan::default()
        }
    }

    pub(crate) async fn create(self, site: &impl Site, link: &Link) -> Result<()> {
        let mut commands = Vec::new();
        let mut partitions = 0;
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

/// `None` if the topic gets a mirror without its settings.
fn check_settings(
    link: &Link,
    own_cluster: &str,
    topic: &metadata::Topic,
    described: Option<Result<Settings, SettingsError>>,
    roles: Option<&Roles>,
) -> Result<Option<Settings>, Skip> {
    // Only its settings say whether a mirror has a prefix, and so whether its copy would go round in a circle.
    let may_be_mirror = roles.is_none_or(|roles| roles.get(&topic.name).is_some_and(|role| role.mirrors.is_some()));
    let may_loop = link.is_thalweg && !link.spec.prefix.is_empty() && may_be_mirror;

    match described {
        Some(Ok(settings)) if plan::is_loop(link, own_cluster, &settings) => Err(Skip::Unwanted),
        Some(Ok(settings)) => Ok(Some(settings)),
        Some(Err(SettingsError::Refused(_))) if may_loop => Err(Skip::Unidentified),
        Some(Err(SettingsError::Refused(_))) => Ok(None),
        Some(Err(SettingsError::Unavailable(why))) => Err(Skip::Undescribed(why)),
        None => Err(Skip::Undescribed("the response omits them".to_owned())),
    }
}
