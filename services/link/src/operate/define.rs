//! Creates, alters and deletes links, and resumes their partitions.

use thalweg_messages::link::{Alteration, LinkSpec, LinkState, Login, Plan, Stage, Stop};
use thalweg_messages::loss::{Consent, Losses};
use thalweg_model::limits::RESOURCE_SETTINGS_MAX_BYTES;
use thalweg_model::metadata::{ClusterImage, Link, LinkChange, OWN_PRODUCER_IDS};
use thalweg_model::selection::Selection;

use super::losses::{groups, log_start};
use super::{Refusal, differences, find, promotion};
use crate::lead::entries::Baseline;
use crate::lead::missing::{Listing, Missing};
use crate::lead::plan::{SCHEMAS_TOPIC, Skip};
use crate::limits::{LINKS_MAX, NAME_BYTES_MAX};
use crate::remote::{self, LATEST};
use crate::status::View;
use crate::{Error, Record, Result, Site, SourceCluster, level};

const ADDRESSES_BYTES_MAX: usize = 4096;

/// Fails with the first flaw.
fn check(spec: &LinkSpec) -> Result<()> {
    let is_word = |text: &str| {
        text.len() <= NAME_BYTES_MAX && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
    };
    let has_prefix = !spec.prefix.is_empty();
    let flaws = [
        (!is_word(&spec.name) || !spec.name.starts_with(|first: char| first.is_ascii_alphanumeric()), Refusal::Name),
        (!is_word(&spec.prefix) || spec.prefix.starts_with("__"), Refusal::Prefix),
        (spec.follows.schemas && has_prefix, Refusal::PrefixedSchemas),
        (spec.follows.rules && has_prefix, Refusal::PrefixedRules),
        (
            spec.from.len() > ADDRESSES_BYTES_MAX || spec.bandwidth == Some(0) || spec.replication_factor == Some(0),
            Refusal::Bounds,
        ),
        (spec.topics.len() + spec.groups.len() > RESOURCE_SETTINGS_MAX_BYTES, Refusal::LongSelection),
    ];
    if let Some((_, refusal)) = flaws.into_iter().find(|(applies, _)| *applies) {
        return Err(refusal.into());
    }

    Selection::parse(&spec.topics)?;
    Selection::parse(&spec.groups)?;
    Ok(())
}

/// Fails if the name is taken, or the cluster has no room for another link.
pub(crate) fn check_free(image: &ClusterImage, name: &str) -> Result<()> {
    match image.links.get(name) {
        Some(link) if link.state != LinkState::Turned => Err(Refusal::Exists(name.to_owned()).into()),
        None if image.links.len() >= LINKS_MAX => Err(Refusal::TooMany.into()),
        _ => Ok(()),
    }
}

/// Connects to a source, and describes a link to it. The login is not sealed yet.
pub(super) async fn probe<S: Site>(site: &S, spec: LinkSpec, login: &Login) -> Result<(Link, S::Source)> {
    check(&spec)?;
    let (link, source) = site.probe(spec, login).await?;
    if link.source_cluster == site.cluster_id() {
        return Err(Refusal::OwnCluster(link.spec.from).into());
    }
    level::check_source(&source, &link).await?;
    Ok((link, source))
}

pub(super) fn creation(site: &impl Site, link: &Link) -> LinkChange {
    let span = (OWN_PRODUCER_IDS.end - OWN_PRODUCER_IDS.start).unsigned_abs();
    let producer_ids = OWN_PRODUCER_IDS.start + (site.unique_id().as_u64_pair().1 % span).cast_signed();
    LinkChange::Create { link: link.clone(), producer_ids }
}

pub(super) async fn create(site: &impl Site, spec: LinkSpec, login: &Login, is_dry: bool) -> Result<Plan> {
    check_free(&site.image(), &spec.name)?;
    let (mut link, source) = probe(site, spec, login).await?;
    if !is_dry {
        link.login = site.seal(login).await?;
        let shared = remote::copied_entries(site, &source, &link).await?;
        if !shared.is_empty() {
            Record::Entries.store(site, link.id, &Baseline::of_shared(shared)).await?;
        }
    }

    let differences = differences::find(site, &source, &link).await?;
    let mut plan = put(site, &source, &link, is_dry).await?;
    if plan.topics.is_empty() {
        let topics = &link.spec.topics;
        plan.notes.push(format!(
            "No further topic matches `{topics:.200}`. It is a regular expression for whole names: `orders.*`."
        ));
    }
    plan.notes.extend(differences);
    Ok(plan)
}

pub(super) async fn alter(site: &impl Site, name: &str, alteration: Alteration) -> Result<Plan> {
    let Alteration { from, login, topics, groups, follows, bandwidth, accept } = alteration;
    let before = find(&site.image(), name)?;
    let old = before.spec.clone();
    let spec = LinkSpec {
        from: from.unwrap_or(old.from),
        topics: topics.unwrap_or(old.topics),
        groups: groups.unwrap_or(old.groups),
        follows: follows.unwrap_or(old.follows),
        bandwidth: bandwidth.map_or(old.bandwidth, |rate| Some(rate).filter(|rate| *rate > 0)),
        ..old
    };

    let used = match &login {
        Some(login) => login.clone(),
        None => site.unseal(&before).await?,
    };
    let (found, source) = probe(site, spec, &used).await?;
    if found.source_cluster != before.source_cluster {
        return Err(Refusal::OtherCluster(found.spec.from).into());
    }

    let losses = log_start::of_alteration(site, &source, &before, &found).await?;
    losses.check(&accept).map_err(Refusal::from)?;

    let login = if login.is_some() { site.seal(&used).await? } else { before.login.clone() };
    let plan = put(site, &source, &Link { id: before.id, state: before.state, login, ..found }, false).await?;
    Ok(Plan { losses, ..plan })
}

/// Creates the link with its first mirrors, or stores its changes and adds the mirrors that it then lacks.
pub(crate) async fn put(site: &impl Site, source: &impl SourceCluster, link: &Link, is_dry: bool) -> Result<Plan> {
    let there = site.image().links.get(link.spec.name.as_str()).filter(|there| there.id == link.id).cloned();
    let has_other_topics = there.as_ref().is_none_or(|there| there.spec.topics != link.spec.topics);
    let takes_topics = link.state == LinkState::Active && (link.spec.follows.topics || has_other_topics);

    let listing = Listing::read(source, link, false).await?;
    let missing = Missing::find(site, source, link, &listing, (!takes_topics).then_some(Skip::Ignored)).await?;
    let plan = missing.plan(link);
    if !is_dry {
        let change = if there.is_some() { LinkChange::Alter { link: link.clone() } } else { creation(site, link) };
        site.submit(vec![change.into()]).await?;
        missing.create(site, link).await?;
    }
    Ok(plan)
}

/// Returns the names of the deleted mirrors.
pub(super) async fn delete(site: &impl Site, name: &str, with_mirrors: bool, accept: &Consent) -> Result<Vec<String>> {
    let view = View::observe(site, &find(&site.image(), name)?).await;
    let (promoted, active): (Vec<_>, Vec<_>) = view.mirrors().partition(|seen| seen.mirror.stage == Stage::Promoted);
    if let Some(seen) = active.first().filter(|_| !with_mirrors) {
        return Err(Refusal::StillMirror(seen.status.name.clone()).into());
    }
    if active.iter().any(|seen| seen.status.name == SCHEMAS_TOPIC) {
        check_schemas_unused(&site.image(), &view.link)?;
    }
    if let Some(seen) = promoted.iter().find(|seen| seen.unfinished().is_some()) {
        return Err(Error::Unavailable(format!(
            "`{}` may still have transactions to abort; try again",
            seen.status.name
        )));
    }

    let losses: Losses = groups::owed(site, &view.link).await.into_iter().collect();
    losses.check(accept).map_err(Refusal::Losses)?;

    // The source would otherwise keep its fence, and no site would take writes.
    if !view.in_stage(Stage::Draining).is_empty() {
        promotion::cancel(site, name).await?;
    }
    let image = site.image();
    if let Some((topic, _)) =
        image.mirrors(name).find(|(_, mirror)| mirror.stage == Stage::Sealed && view.link.is_thalweg)
    {
        return Err(Refusal::Sealed(topic.name.to_string()).into());
    }

    site.submit(vec![LinkChange::Delete { link: name.to_owned(), with_mirrors }.into()]).await?;
    forget(site, &view.link).await;
    Ok(active.iter().map(|seen| seen.status.name.clone()).collect())
}

/// Fails if a copy from the link's source outlasts the link. An empty registry would give its records' ids to other schemas.
fn check_schemas_unused(image: &ClusterImage, link: &Link) -> Result<()> {
    let name = &link.spec.name;
    for other in image.links.values().filter(|other| other.source_cluster == link.source_cluster) {
        let mut mirrors = image.mirrors(&other.spec.name);
        if let Some((topic, _)) = mirrors.find(|(_, mirror)| mirror.link != *name || mirror.stage == Stage::Promoted) {
            return Err(Refusal::SchemasInUse { topic: topic.name.to_string(), link: name.clone() }.into());
        }
    }

    // A promoted topic whose link is gone does not tell its source.
    match image.topics.values().find(|topic| topic.mirror.is_none() && topic.succession.copy_end.is_some()) {
        Some(topic) => Err(Refusal::SchemasInUse { topic: topic.name.to_string(), link: name.clone() }.into()),
        None => Ok(()),
    }
}

/// Deletes the records of a link that is gone. One that stays does no harm.
pub(super) async fn forget(site: &impl Site, link: &Link) {
    for record in Record::ALL {
        if site.store(link.id, record, None).await.is_err() {
            return;
        }
    }
}

pub(super) async fn resume(site: &impl Site, name: &str, topics: &str) -> Result<Vec<String>> {
    let image = site.image();
    let selection = Selection::parse(topics)?;
    let link = find(&image, name)?;
    let source = site.source(&link);

    let mut names = Vec::new();
    for (topic, mirror) in
        image.mirrors(name).filter(|(topic, mirror)| mirror.stage.is_copying() && selection.has(&topic.name))
    {
        let stops: Vec<&Stop> = mirror.partitions.iter().filter_map(|partition| partition.stop.as_ref()).collect();
        if let Some(stop) = stops.iter().find(|stop| !matches!(stop, Stop::Overtaken { .. } | Stop::Invalid { .. })) {
            return Err(Refusal::NotResumable { topic: topic.name.to_string(), stop: Stop::clone(stop) }.into());
        }
        if stops.is_empty() {
            continue;
        }

        let found = source.topics(Some(&[link.source_name(&topic.name)])).await?;
        let source_ends =
            source.bounds(&found, LATEST).await?.concat().into_iter().map(Option::unwrap_or_default).collect();
        site.submit(vec![LinkChange::Resume { id: topic.id, source_ends }.into()]).await?;
        names.push(topic.name.to_string());
    }
    if names.is_empty() { Err(Refusal::NotStopped(name.to_owned()).into()) } else { Ok(names) }
}
