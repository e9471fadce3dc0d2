//! Operators' requests, as changes of the metadata. The link's tasks do the rest.

use std::sync::Arc;

use thalweg_model::metadata::{
    ClusterImage, Command, Fence, Link, LinkChange, MirrorPartition, NewMirror, OWN_PRODUCER_IDS,
};
use thalweg_model::selection::Selection;
use thalweg_protocol::link::{End, LinkSpec, LinkState, Plan, PlannedTopic, SharedTopic, Stage, Stop};
use uuid::Uuid;

use crate::lead::discover::{LATEST, Missing};
use crate::lead::plan;
use crate::limits::{LINKS_MAX, NAME_BYTES_MAX};
use crate::{Error, Result, Site, Source, status};

fn invalid<T>(reason: impl Into<String>) -> Result<T> {
    Err(Error::Invalid(reason.into()))
}

/// Comes before every change. A node with older metadata would overlook topics.
///
/// # Errors
/// When the controller does not answer.
pub async fn catch_up(site: &impl Site) -> Result<()> {
    site.submit(vec![Command::nothing()]).await
}

/// # Errors
/// When there is no such link.
pub fn find(image: &ClusterImage, name: &str) -> Result<Arc<Link>> {
    let known = || match image.links.keys().map(|name| &**name).collect::<Vec<_>>().join(", ") {
        none if none.is_empty() => "this cluster has none, and links belong to the cluster that receives".to_owned(),
        names => format!("this cluster has {names}"),
    };
    image.links.get(name).cloned().ok_or_else(|| Error::Invalid(format!("there is no link `{name:.80}`; {}", known())))
}

/// # Errors
/// The first flaw.
pub fn check(spec: &LinkSpec) -> Result<()> {
    let is_word = |text: &str| {
        text.len() <= NAME_BYTES_MAX && text.bytes().all(|it| it.is_ascii_alphanumeric() || b"._-".contains(&it))
    };
    if !is_word(&spec.name) || !spec.name.starts_with(|first: char| first.is_ascii_alphanumeric()) {
        return invalid(format!(
            "a link's name has up to {NAME_BYTES_MAX} letters, digits, `.`, `_` and `-`, and begins with a letter or digit"
        ));
    }
    if !is_word(&spec.prefix) || spec.prefix.starts_with("__") {
        return invalid(format!(
            "a prefix has up to {NAME_BYTES_MAX} letters, digits, `.`, `_` and `-`, and does not begin with `__`"
        ));
    }
    if spec.follows.schemas && !spec.prefix.is_empty() {
        return invalid("schemas cannot be followed under a prefix, because both registries assign ids");
    }
    if spec.follows.rules && !spec.prefix.is_empty() {
        return invalid("access rules cannot be followed under a prefix, because they name the source's topics");
    }
    if spec.from.len() > 4096 || spec.bandwidth == Some(0) || spec.replication_factor == Some(0) {
        return invalid("the addresses exceed 4096 bytes, or the bandwidth or the replication factor is 0");
    }
    Selection::parse(&spec.topics)?;
    Selection::parse(&spec.groups)?;
    Ok(())
}

/// # Errors
/// When the name is taken, or the cluster has no room for another link.
pub fn check_free(image: &ClusterImage, name: &str) -> Result<()> {
    match image.links.get(name) {
        Some(link) if link.state != LinkState::Turned => invalid(format!("link `{name}` already exists")),
        None if image.links.len() >= LINKS_MAX => invalid(format!("a cluster has at most {LINKS_MAX} links")),
        _ => Ok(()),
    }
}

fn creation(site: &impl Site, link: &Link) -> LinkChange {
    let span = (OWN_PRODUCER_IDS.end - OWN_PRODUCER_IDS.start).unsigned_abs();
    let producer_ids = OWN_PRODUCER_IDS.start + (site.unique_id().as_u64_pair().1 % span).cast_signed();
    LinkChange::Create { link: link.clone(), producer_ids }
}

/// Creates the link with its first mirrors, or stores its changes and adds the mirrors that it then lacks.
///
/// # Errors
/// When the source cannot be read, or the controller refuses.
pub async fn put(site: &impl Site, source: &impl Source, link: &Link, is_dry: bool) -> Result<Plan> {
    let there = site.image().links.get(link.spec.name.as_str()).filter(|there| there.id == link.id).cloned();
    let takes_topics = link.state == LinkState::Active
        && (link.spec.follows.topics || there.as_ref().is_none_or(|it| it.spec.topics != link.spec.topics));
    let missing = Missing::find(site, source, link, &source.topics(None).await?, takes_topics).await?;
    let plan = missing.plan(link);
    if !is_dry {
        let change = if there.is_some() { LinkChange::Alter { link: link.clone() } } else { creation(site, link) };
        site.submit(vec![change.into()]).await?;
        missing.create(site, link).await?;
    }
    Ok(plan)
}

/// The ids and names of a link's mirrors in these stages.
fn mirrors_in(
    image: &ClusterImage,
    link: &str,
    stages: &[Stage],
    selection: Option<&Selection>,
) -> Vec<(Uuid, String)> {
    let mirrors = image.mirrors(link).filter(|(_, mirror)| stages.contains(&mirror.stage));
    let selected = mirrors.filter(|(topic, _)| selection.is_none_or(|selection| selection.has(&topic.name)));
    selected.map(|(topic, _)| (topic.id, topic.name.to_string())).collect()
}

/// Sets the link's state, and then moves its mirrors. Returns their names.
async fn advance(
    site: &impl Site,
    (link, state): (&str, Option<LinkState>),
    (from, selection): (&[Stage], Option<&Selection>),
    (to, quiet_ms): (Stage, u64),
) -> Result<Vec<String>> {
    if let Some(state) = state {
        site.submit(vec![LinkChange::SetState { link: link.to_owned(), state }.into()]).await?;
    }
    let (ids, names): (Vec<_>, _) = mirrors_in(&site.image(), link, from, selection).into_iter().unzip();
    let topics = ids.into_iter().map(|id| (id, Vec::new())).collect();
    let change = LinkChange::Advance { link: link.to_owned(), topics, from: from.to_vec(), to, quiet_ms };
    site.submit(vec![change.into()]).await.map(|()| names)
}

fn check_not_returning(image: &ClusterImage, name: &str) -> Result<()> {
    match mirrors_in(image, name, &[Stage::Returning], None).first() {
        Some((_, topic)) => invalid(format!("the failback of `{topic}` is not finished")),
        None => Ok(()),
    }
}

/// # Errors
/// When no mirror matches, or one is stopped.
pub async fn promote(site: &impl Site, name: &str, topics: Option<&str>, quiet_ms: u64) -> Result<Vec<String>> {
    let (image, selection) = (site.image(), topics.map(Selection::parse).transpose()?);
    let link = find(&image, name)?;
    check_not_returning(&image, name)?;
    let selected = image.mirrors(name).filter(|(it, _)| selection.as_ref().is_none_or(|wanted| wanted.has(&it.name)));
    let selected: Vec<_> = selected.collect();
    if selected.is_empty() && topics.is_some() {
        return invalid(format!("link `{name}` has no such mirror"));
    }
    for (topic, mirror) in selected.iter().filter(|(_, mirror)| mirror.stage.is_copying()) {
        if let Some((stop, index)) =
            mirror.partitions.iter().zip(0..).find_map(|(it, at)| Some((it.stop.as_ref()?, at)))
        {
            return invalid(format!(
                "{}-{index} is stopped: {stop}; resume or delete the mirror, or fail over",
                topic.name
            ));
        }
    }
    let closes = topics.is_none() && link.state == LinkState::Active;
    if closes && link.spec.follows.topics {
        // The link's last look for topics may be a moment old.
        put(site, &site.source(&link), &link, false).await?;
    }
    let stages = [Stage::Following, Stage::Draining];
    advance(
        site,
        (name, closes.then_some(LinkState::Promoted)),
        (&stages, selection.as_ref()),
        (Stage::Draining, quiet_ms),
    )
    .await?;
    let after = site.image();
    let promoted = after.mirrors(name).filter(|(it, _)| selection.as_ref().is_none_or(|wanted| wanted.has(&it.name)));
    Ok(promoted.map(|(topic, _)| topic.name.to_string()).collect())
}

/// # Errors
/// When no promotion waits, or the source's fence stays.
pub async fn cancel(site: &impl Site, name: &str) -> Result<Vec<String>> {
    let link = find(&site.image(), name)?;
    if mirrors_in(&site.image(), name, &[Stage::Draining], None).is_empty() {
        return invalid(format!("no promotion of link `{name}` is waiting"));
    }
    let state = (link.state == LinkState::Promoted).then_some(LinkState::Active);
    advance(site, (name, state), (&[Stage::Draining], None), (Stage::Following, 0)).await?;
    // Those that were sealed meanwhile stay fenced.
    let names: Vec<_> = mirrors_in(&site.image(), name, &[Stage::Following], None).into_iter().map(|it| it.1).collect();
    if link.is_thalweg {
        let topics = names.iter().map(|name| link.source_name(name).to_owned()).collect();
        site.source(&link).fence(name, topics, false).await.map_err(|error| {
            Error::Unavailable(format!("the source is still fenced: {error}; run `thalweg link unfence` there"))
        })?;
    }
    Ok(names)
}

/// # Errors
/// When the link should have a cut and has none.
pub async fn fail_over(site: &impl Site, name: &str, is_forced: bool) -> Result<Vec<String>> {
    let (link, stages) = (find(&site.image(), name)?, [Stage::Following, Stage::Draining, Stage::Sealed]);
    check_not_returning(&site.image(), name)?;
    let is_needed = !mirrors_in(&site.image(), name, &stages, None).is_empty();
    if is_needed && link.has_cuts && !is_forced && site.stored_cut(&link).await?.is_none() {
        return invalid(
            "the first copy has not finished, so transactions may be incomplete; --force fails over anyway",
        );
    }
    let state = (is_needed || link.state == LinkState::Active).then_some(LinkState::FailedOver);
    advance(site, (name, state), (&stages, None), (Stage::Abandoned, 0)).await?;
    Ok(site.image().mirrors(name).map(|(topic, _)| topic.name.to_string()).collect())
}

/// # Errors
/// When no such partition is stopped, or one of them has other records than its source.
pub async fn resume(site: &impl Site, name: &str, topics: &str) -> Result<Vec<String>> {
    let (image, selection) = (site.image(), Selection::parse(topics)?);
    let (link, mut names) = (find(&image, name)?, Vec::new());
    let source = site.source(&link);
    for (topic, mirror) in image.mirrors(name).filter(|(topic, it)| it.stage.is_copying() && selection.has(&topic.name))
    {
        let stops: Vec<_> = mirror.partitions.iter().filter_map(|partition| partition.stop.as_ref()).collect();
        if let Some(stop) = stops.iter().find(|stop| !matches!(stop, Stop::Overtaken { .. } | Stop::Invalid { .. })) {
            return invalid(format!("`{}` cannot go on: {stop}; delete it, and the link copies it again", topic.name));
        }
        if !stops.is_empty() {
            let found = source.topics(Some(&[link.source_name(&topic.name)])).await?;
            let source_ends = source.bounds(&found, LATEST).await?.concat().into_iter().map(Option::unwrap_or_default);
            site.submit(vec![LinkChange::Resume { id: topic.id, source_ends: source_ends.collect() }.into()]).await?;
            names.push(topic.name.to_string());
        }
    }
    if names.is_empty() { invalid(format!("no such mirror of link `{name}` is stopped")) } else { Ok(names) }
}

/// # Errors
/// When the link has mirrors that must stay, or is in the middle of a switch.
pub async fn delete(site: &impl Site, name: &str, with_mirrors: bool) -> Result<Vec<String>> {
    let status = status(site, &*find(&site.image(), name)?).await;
    let (promoted, active): (Vec<_>, Vec<_>) = status.mirrors.iter().partition(|it| it.stage == Stage::Promoted);
    if let Some(mirror) = active.first().filter(|_| !with_mirrors) {
        return invalid(format!(
            "`{}` is still a mirror: promote or fail over to keep the topics, or pass --with-mirrors to delete them",
            mirror.name
        ));
    }
    if let Some(mirror) = promoted.iter().find(|it| it.partitions.iter().any(|it| it.finished != Some(Stage::Promoted)))
    {
        return Err(Error::Unavailable(format!("`{}` may still have transactions to abort; try again", mirror.name)));
    }
    site.submit(vec![LinkChange::Delete { link: name.to_owned(), with_mirrors }.into()]).await?;
    Ok(active.iter().map(|mirror| mirror.name.clone()).collect())
}

/// Fences topics of this cluster for a link that copies them, or lifts their fence. Returns the changed ones.
///
/// # Errors
/// When the controller does not answer.
pub async fn fence(site: &impl Site, link: Option<&str>, is_wanted: impl Fn(&str) -> bool) -> Result<Vec<String>> {
    let image = site.image();
    let changed =
        image.topics.values().filter(|it| is_wanted(&it.name) && !it.internal && it.fence.is_some() != link.is_some());
    let (topics, names): (Vec<_>, Vec<_>) = changed.map(|topic| (topic.id, topic.name.to_string())).unzip();
    if !topics.is_empty() {
        let fence = link.map(|link| Fence { link: format!("{link:.NAME_BYTES_MAX$}"), at_ms: site.date_ms() });
        site.submit(vec![LinkChange::Fence { topics, fence }.into()]).await?;
    }
    Ok(names)
}

/// At the promoted site: the topics whose history the old site shares.
///
/// # Errors
/// When the link cannot be turned around.
pub fn shared_topics(image: &ClusterImage, link: &Link) -> Result<Vec<SharedTopic>> {
    let name = &link.spec.name;
    if !link.is_thalweg {
        return invalid(
            "only a Thalweg cluster can take records at given offsets; see docs/sites/migration.md for the way back",
        );
    }
    if !link.spec.prefix.is_empty() {
        return invalid("a link with a prefix cannot be turned around");
    }
    if link.state == LinkState::Active || image.mirrors(name).any(|(_, mirror)| mirror.stage != Stage::Promoted) {
        return invalid(format!("link `{name}` must be promoted or failed over first"));
    }
    let topics = image.mirrors(name).map(|(topic, mirror)| SharedTopic {
        name: topic.name.to_string(),
        id: mirror.source_id,
        ends: mirror.partitions.iter().map(|partition| partition.end).collect(),
    });
    Ok(topics.collect())
}

/// At the old site: creates the link back, and makes the shared topics its mirrors. `ends` gives a local topic's ends.
///
/// # Errors
/// When the promoted site cannot be read, or the controller refuses.
pub async fn turn_around(
    site: &impl Site,
    source: &impl Source,
    link: &Link,
    shared: &[SharedTopic],
    (is_dry, ends): (bool, impl AsyncFn(&str) -> Vec<i64>),
) -> Result<Plan> {
    let (image, topics) = (site.image(), source.topics(None).await?);
    let source_ends = source.bounds(&topics, LATEST).await?;
    let (mut returning, mut planned) = (Vec::new(), Vec::new());
    for shared in shared {
        let local = image.topic(&shared.name).filter(|local| local.id == shared.id);
        let found = topics.iter().zip(&source_ends).find(|(topic, _)| topic.name == shared.name);
        let Some((local, (topic, source_ends))) = local.zip(found) else { continue };
        let partitions = (0..local.partitions.len()).map(|index| MirrorPartition {
            may_skip_to: source_ends.get(index).map_or(-1, |end| end.unwrap_or(0)),
            end: shared.ends.get(index).copied().unwrap_or(End { offset: 0, stable: 0 }),
            ..MirrorPartition::default()
        });
        let partitions: Vec<_> = partitions.collect();
        let beyond = partitions.iter().zip(ends(&shared.name).await).zip(0..);
        planned.push(PlannedTopic {
            name: shared.name.clone(),
            partitions: partitions.len(),
            replication_factor: local.partitions.first().map_or(0, |info| info.replication_factor()),
            offsets: partitions.iter().map(|it| (it.may_skip_to - it.end.offset).max(0)).sum(),
            beyond: beyond.map(|((it, end), index)| (index, it.end.offset, end)).filter(|it| it.1 < it.2).collect(),
            ..PlannedTopic::default()
        });
        let (name, id, source_id) = (shared.name.clone(), local.id, topic.id);
        let (assignments, configs) = Default::default();
        returning.push(NewMirror { name, id, source_id, assignments, configs, partitions, is_returning: true });
    }
    let mut missing = Missing::find(site, source, link, &topics, link.spec.follows.topics).await?;
    missing.skipped.retain(|name, _| returning.iter().all(|mirror| mirror.name != *name));
    missing.mirrors.retain(|(new, _)| returning.iter().all(|mirror| mirror.name != new.name));
    missing.mirrors.extend(returning.into_iter().zip(planned));
    let plan = missing.plan(link);
    if !is_dry {
        site.submit(vec![creation(site, link).into()]).await?;
        missing.create(site, link).await?;
    }
    Ok(plan)
}

/// The remarks for a plan. With `shares_ids`, a node's id is also that of a broker of the source.
pub(crate) fn notes(link: &Link, plan: &Plan, shares_ids: bool) -> Vec<String> {
    let LinkSpec { follows, topics, .. } = &link.spec;
    let schemas = plan::SCHEMAS_TOPIC;
    [
        (
            plan.topics.is_empty(),
            format!(
                "No further topic matches `{topics:.200}`. It is a regular expression for whole names: `orders.*`."
            ),
        ),
        (
            true,
            "Users are not copied, because a cluster gives out no passwords. Create them with `thalweg user create`."
                .to_owned(),
        ),
        (
            shares_ids && link.spec.prefix.is_empty(),
            "Both clusters have a node with the same id, so librdkafka's clients must be restarted to move.".to_owned(),
        ),
        (!follows.rules, "Access rules are not copied without `--follow rules`.".to_owned()),
        (
            !follows.schemas && link.spec.prefix.is_empty(),
            format!("Schemas (`{schemas}`) are not copied without `--follow schemas`."),
        ),
        (
            link.is_thalweg && !link.has_cuts,
            "A failover will not keep transactions whole, because the link's user lacks ClusterAction at the source."
                .to_owned(),
        ),
    ]
    .into_iter()
    .filter_map(|(applies, note)| applies.then_some(note))
    .collect()
}
