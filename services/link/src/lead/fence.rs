//! Fences the old site after a failover, as soon as it answers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use thalweg_messages::link::{MetadataVersion, Problem};
use thalweg_model::metadata::{ClusterImage, Command, Link, LinkChange, SourceFence, UnfencedSource};

use super::Lead;
use crate::life::is_other_topic;
use crate::life::old_site::{OldSite, Verdict};
use crate::limits::FENCE_INTERVAL;
use crate::remote::{self, FenceOrder};
use crate::{Error, Result, Site, SourceCluster};

const NO_FENCES: &str = "only a Thalweg cluster can be fenced; stop its producers, and delete the link";
const NO_RIGHT: &str = "the link's user needs DESCRIBE and ALTER on the cluster there";

pub(super) async fn run<S: Site>(lead: &Lead<S>) {
    loop {
        let outcome = match lead.current() {
            Some(link) => fence_old_site(&lead.site, &link).await,
            None => Ok(()),
        };
        lead.note(Problem::Unfenced, outcome);
        lead.site.sleep(FENCE_INTERVAL).await;
    }
}

/// Empty if another link has taken the name.
fn unfenced<'a>(image: &'a ClusterImage, link: &'a Link) -> Vec<UnfencedSource<'a>> {
    let name = link.spec.name.as_str();
    if image.links.get(name).is_none_or(|current| current.id != link.id) {
        return Vec::new();
    }
    image.unfenced_sources(name).collect()
}

/// Sets the fences that the link's failovers owe.
///
/// # Errors
/// While a topic's source is not known to be fenced.
pub(crate) async fn fence_old_site(site: &impl Site, link: &Link) -> Result<()> {
    if unfenced(&site.image(), link).is_empty() {
        return Ok(());
    }
    if !link.is_thalweg {
        return Err(Error::Invalid(NO_FENCES.to_owned()));
    }

    // A broker that is cut off from the others answers, and cannot set a fence. So each one is tried to the end.
    let mut attempts: FuturesUnordered<_> =
        remote::each_address(site, link).map(|source| attempt(site, source, link)).collect();
    let mut failure = None;
    while let Some(outcome) = attempts.next().await {
        match outcome {
            Ok(progress) => {
                progress.record(site, link).await?;
                let Some(reason) = progress.obstacle else { return Ok(()) };
                failure = Some(Error::Invalid(reason));
            }
            // Any answer says more than an address that is down.
            Err(error) if failure.is_none() || remote::may_serve(&error) => failure = Some(error),
            Err(_) => {}
        }
    }
    Err(failure.expect("a link has an address"))
}

/// The outcome of an attempt through one broker. Topics have their names in this cluster.
struct Progress {
    image: Arc<ClusterImage>,
    settled: BTreeSet<String>,
    withheld: BTreeSet<String>,
    /// Why some topic is not settled.
    obstacle: Option<String>,
}

async fn attempt<S: Site>(site: &S, source: S::Source, link: &Link) -> Result<Progress> {
    // A verdict on an owed fence is final, so it needs the current metadata of both sites.
    let is_owed = unfenced(&site.image(), link).iter().any(|topic| topic.left.fence != SourceFence::Withheld);
    let roles =
        if is_owed { remote::current_roles(&source, link).await } else { remote::roles(&source, link, false).await };
    let roles = roles?.ok_or_else(|| Error::Invalid(NO_RIGHT.to_owned()))?;
    if is_owed {
        // An operator may have undone the failover meanwhile, and a deposed leader would not know.
        site.submit(vec![Command::nothing()]).await?;
    }
    let image = site.image();
    let own_cluster = site.cluster_id();
    let mut progress =
        Progress { image: Arc::clone(&image), settled: BTreeSet::new(), withheld: BTreeSet::new(), obstacle: None };

    let mut due = BTreeMap::<MetadataVersion, Vec<UnfencedSource<'_>>>::new();
    let mut unconfirmed = Vec::new();
    for topic in unfenced(&image, link) {
        let source_name = link.source_name(topic.name);
        let old_site = OldSite::new(link, &own_cluster, topic.left.id, roles.get(source_name));
        match old_site.judge(topic.left) {
            Verdict::Fence(since) => due.entry(since).or_default().push(topic),
            Verdict::Settle if old_site.is_fenced() => unconfirmed.push(topic),
            Verdict::Settle => drop(progress.settled.insert(topic.name.to_owned())),
            Verdict::Withhold(rival) => {
                if topic.left.fence != SourceFence::Withheld {
                    progress.withheld.insert(topic.name.to_owned());
                }
                progress.obstacle.get_or_insert_with(|| format!("its `{source_name}` is left alone, because {rival}"));
            }
        }
    }

    for (since, topics) in due {
        let sources = topics.iter().map(|topic| (topic.name, topic.left.id));
        FenceOrder::of_sources(link, sources, Some(&roles), since, true).send(&source, link).await?;
        unconfirmed.extend(topics);
    }
    progress.confirm(&source, link, &unconfirmed).await?;
    Ok(progress)
}

impl Progress {
    /// Settles the topics whose leaders have the fence, and those that are gone. A leader without it takes writes.
    async fn confirm(&mut self, source: &impl SourceCluster, link: &Link, topics: &[UnfencedSource<'_>]) -> Result<()> {
        if topics.is_empty() {
            return Ok(());
        }
        let names: Vec<&str> = topics.iter().map(|topic| link.source_name(topic.name)).collect();
        let confirmed =
            remote::fenced_ends(source, link, names.iter().map(|name| (*name).to_owned()).collect()).await?;
        let present = source.topics(Some(&names)).await?;
        let ids: BTreeMap<&str, _> = present.iter().map(|topic| (topic.name.as_str(), topic.id)).collect();

        for (topic, name) in topics.iter().zip(names) {
            let is_gone = match ids.get(name) {
                Some(id) => is_other_topic(*id, topic.left.id),
                None => !confirmed.contains_key(name) && source.is_deleted(name).await?,
            };
            if is_gone || confirmed.contains_key(name) {
                self.settled.insert(topic.name.to_owned());
            } else {
                let reason = || format!("a leader of its `{name}` has not confirmed the fence, and may take writes");
                self.obstacle.get_or_insert_with(reason);
            }
        }
        Ok(())
    }

    async fn record(&self, site: &impl Site, link: &Link) -> Result<()> {
        let among = |names: &BTreeSet<String>| {
            let mut topics = unfenced(&self.image, link);
            topics.retain(|topic| names.contains(topic.name));
            topics
        };
        record(site, &self.image, link, &among(&self.withheld), SourceFence::Withheld).await?;
        record(site, &self.image, link, &among(&self.settled), SourceFence::Settled).await?;
        if !self.settled.is_empty() {
            tracing::warn!(link = link.spec.name, topics = self.settled.len(), "a link has fenced the old site");
        }
        Ok(())
    }
}

async fn record(
    site: &impl Site,
    image: &ClusterImage,
    link: &Link,
    topics: &[UnfencedSource<'_>],
    fence: SourceFence,
) -> Result<()> {
    let mut present = Vec::new();
    let mut deleted = Vec::new();
    for topic in topics {
        match topic.topic_id {
            Some(id) => present.push(id),
            None => deleted.push(topic.name.to_owned()),
        }
    }

    let as_of = MetadataVersion(image.version);
    let mut commands: Vec<Command> = Vec::new();
    if !present.is_empty() {
        commands.push(LinkChange::SetSourceFence { topics: present, fence: Some(fence), as_of }.into());
    }
    if !deleted.is_empty() {
        commands.push(LinkChange::SetMovedFence { link: link.spec.name.clone(), topics: deleted, fence, as_of }.into());
    }
    if commands.is_empty() { Ok(()) } else { site.submit(commands).await }
}
