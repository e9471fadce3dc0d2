//! Fences the old site after a failover, as soon as it answers.

use std::collections::BTreeMap;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use thalweg_messages::link::{MetadataVersion, Problem, Roles};
use thalweg_model::metadata::{ClusterImage, Command, Link, LinkChange, SourceFence, UnfencedSource};

use super::Lead;
use crate::life::old_site::{OldSite, Verdict};
use crate::limits::FENCE_INTERVAL;
use crate::remote::{self, FenceOrder};
use crate::{Error, Result, Site};

const NO_FENCES: &str = "only a Thalweg cluster can be fenced; stop its producers, and delete the link";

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

/// A client of the source's first address that answers, and the roles there.
async fn reach<S: Site>(site: &S, link: &Link) -> Result<(S::Source, Roles)> {
    let ask = async |source: S::Source| {
        let roles = remote::roles(&source, link, false).await?;
        Ok((source, roles.unwrap_or_default()))
    };
    let mut answers: FuturesUnordered<_> = remote::each_address(site, link).map(ask).collect();

    let mut failure = None;
    while let Some(answer) = answers.next().await {
        match answer {
            Ok(found) => return Ok(found),
            // A refusal says more than an address that is down.
            Err(error) if failure.is_none() || remote::may_serve(&error) => failure = Some(error),
            Err(_) => {}
        }
    }
    Err(failure.expect("a link has an address"))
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
    let (source, roles) = reach(site, link).await?;

    // An operator may have undone the failover meanwhile, and a deposed leader would not know.
    let is_owed = unfenced(&site.image(), link).iter().any(|topic| topic.left.fence != SourceFence::Withheld);
    if is_owed {
        site.submit(vec![Command::nothing()]).await?;
    }
    let image = site.image();
    let own_cluster = site.cluster_id();

    let mut due = BTreeMap::<MetadataVersion, Vec<UnfencedSource<'_>>>::new();
    let mut settled = Vec::new();
    let mut withheld = Vec::new();
    let mut outcome = Ok(());
    for topic in unfenced(&image, link) {
        let role = roles.get(link.source_name(topic.name));
        match OldSite::new(link, &own_cluster, topic.left.id, role).judge(topic.left) {
            Verdict::Fence(since) => due.entry(since).or_default().push(topic),
            Verdict::Settle => settled.push(topic),
            Verdict::Withhold(rival) => {
                if topic.left.fence != SourceFence::Withheld {
                    withheld.push(topic);
                }
                let reason = format!("its `{}` is left alone, because {rival}", link.source_name(topic.name));
                outcome = outcome.and(Err(Error::Invalid(reason)));
            }
        }
    }
    record(site, &image, link, &withheld, SourceFence::Withheld).await?;

    for (since, topics) in due {
        let sources = topics.iter().map(|topic| (topic.name, topic.left.id));
        let order = FenceOrder::of_sources(link, sources, Some(&roles), since, true);
        match order.send(&source, link).await {
            Ok(()) => {
                tracing::warn!(link = link.spec.name, topics = topics.len(), "a link has fenced the old site");
                settled.extend(topics);
            }
            Err(error) => outcome = Err(error),
        }
    }
    record(site, &image, link, &settled, SourceFence::Settled).await?;
    outcome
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
