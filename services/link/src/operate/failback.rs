//! Turns a link around: the promoted site asks the old one to follow it.

use std::collections::BTreeSet;

use thalweg_messages::link::{
    LinkReply, LinkSpec, LinkState, Login, MetadataVersion, Plan, Problem, RemoteRequest, Role, Roles, SharedTopic,
    Stage,
};
use thalweg_messages::loss::{Consent, LossKind, Losses};
use thalweg_model::metadata::{
    ClusterImage, ClusterLevel, Link, LinkChange, Mirror, SourceFence, Topic, is_mirrorable,
};
use thalweg_model::selection::Selection;

use super::announce::announce;
use super::define::{check_free, creation, forget, probe};
use super::losses::{groups, of_topic};
use super::returning::{self, Candidate, Returns};
use super::{Refusal, find};
use crate::lead::entries::{self, Baseline};
use crate::lead::fence::fence_old_site;
use crate::lead::missing::{Listing, Missing};
use crate::lead::plan::{self, Skip};
use crate::{Error, Record, Result, Site, level, remote};

/// The fields of [`RemoteRequest::Return`].
pub(super) struct Return {
    pub(super) spec: LinkSpec,
    pub(super) login: Login,
    pub(super) cluster: String,
    pub(super) topics: Vec<SharedTopic>,
    pub(super) shared_entries: BTreeSet<String>,
    pub(super) accept: Consent,
    pub(super) is_dry: bool,
}

/// At the promoted site.
pub(super) async fn fail_back(
    site: &impl Site,
    name: &str,
    from: String,
    login: Login,
    accept: Consent,
    is_dry: bool,
) -> Result<LinkReply> {
    let image = site.image();
    let link = find(&image, name)?;
    let topics = shared_topics(&image, &link)?;
    let source = site.source(&link);
    let of_old_site = |error| Error::Unavailable(format!("the old site at {}: {error}", link.spec.from));
    level::check_source(&source, &link).await.map_err(of_old_site)?;

    let roles = remote::current_roles(&source, &link).await.map_err(of_old_site)?;

    // A repetition is harmless only while the old site still follows.
    if link.state == LinkState::Turned {
        let roles = roles.as_ref().ok_or_else(|| Refusal::TurnedBefore(name.to_owned()))?;
        let originals = || roles.values().filter_map(|role| role.mirrors.as_ref());
        if !topics.is_empty() && !originals().any(|original| original.cluster == site.cluster_id()) {
            return Err(Refusal::UsedUp(name.to_owned()).into());
        }
    }

    let mut losses = live_sources(&image, &link, roles.as_ref());
    losses.extend(groups::owed(site, &link).await);
    if !is_dry {
        losses.check(&accept).map_err(Refusal::Losses)?;
    }

    // A fence that arrives during the request would count as another cluster's switch. The failback itself needs none.
    let unfenced = if is_dry { None } else { fence_old_site(site, &link).await.err() };

    let spec = LinkSpec { from, ..link.spec.clone() };
    let shared_entries = entries::load(site, link.id).await?.keys();
    let request =
        RemoteRequest::Return { spec, login, cluster: site.cluster_id(), topics, shared_entries, accept, is_dry };
    let mut reply = remote::ask(&source, request).await.map_err(of_old_site)?;
    if let LinkReply::Plan(plan) = &mut reply {
        plan.losses.extend(losses);
        let aftermath = "what it takes until the failback has reached all its leaders is set aside";
        plan.notes.extend(unfenced.map(|error| Problem::Unfenced.line(&format!("{error}; {aftermath}"))));
    }
    if !is_dry {
        site.submit(vec![LinkChange::SetState { link: name.to_owned(), state: LinkState::Turned }.into()]).await?;
    }
    Ok(reply)
}

/// The topics whose old site may be in production. That site cannot tell a rehearsal from a failover.
fn live_sources(image: &ClusterImage, link: &Link, roles: Option<&Roles>) -> Losses {
    if link.state == LinkState::Turned {
        return Losses::default();
    }

    const LEFT_OPEN: &str = "its failover has left the source alone, as a rehearsal does, and a failback would rewind \
                             that source and stop its writes; `thalweg link follow` ends a rehearsal";
    let deleted = image.open_sources_of_deleted(&link.spec.name);
    let mut losses: Losses = deleted.map(|source| of_topic(LossKind::LiveSource, source.name, LEFT_OPEN)).collect();

    for (topic, mirror) in image.mirrors(&link.spec.name) {
        let role = roles.and_then(|roles| roles.get(link.source_name(&topic.name)));
        let detail = if topic.has_left_source_open() {
            LEFT_OPEN
        } else if role.is_some_and(|role| is_unfenced_by_operator(link, topic, mirror, role)) {
            "an operator has unfenced its source, and a failback would rewind that source and stop its writes; \
             `thalweg link follow` keeps that site in production"
        } else {
            continue;
        };
        losses.push(of_topic(LossKind::LiveSource, &topic.name, detail));
    }
    losses
}

/// The source keeps the link's claim when its fence is lifted.
fn is_unfenced_by_operator(link: &Link, topic: &Topic, mirror: &Mirror, role: &Role) -> bool {
    // Before an owed fence arrives, the claim may be that of a cancelled promotion.
    let since = match mirror.source_fence {
        Some(SourceFence::Owed { since }) => since,
        _ => MetadataVersion::default(),
    };
    let was_fenced = role.claim.is_some_and(|claim| claim.link == link.id && claim.as_of >= since);

    // The old site itself refuses the failback of a topic that a later switch has given it.
    let is_left = role.id == mirror.source_id && role.generation < topic.succession.generation;
    was_fenced && is_left && role.fence.is_none() && role.mirrors.is_none()
}

fn shared_topics(image: &ClusterImage, link: &Link) -> Result<Vec<SharedTopic>, Refusal> {
    let name = &link.spec.name;
    if !link.is_thalweg {
        return Err(Refusal::NotThalweg);
    }
    if !link.spec.prefix.is_empty() {
        return Err(Refusal::Prefixed);
    }
    if link.state == LinkState::Active || image.mirrors(name).any(|(_, mirror)| mirror.stage != Stage::Promoted) {
        return Err(Refusal::NotPromoted(name.clone()));
    }
    if let Some((topic, _)) = image.mirrors(name).find(|(topic, _)| topic.fence.is_some()) {
        let is_used = link.state == LinkState::Turned;
        return Err(if is_used { Refusal::UsedUp(name.clone()) } else { Refusal::Unwritable(topic.name.to_string()) });
    }

    let topics = image.mirrors(name).map(|(topic, mirror)| SharedTopic {
        name: topic.name.to_string(),
        id: mirror.source_id,
        ends: mirror.partitions.iter().map(|partition| partition.end).collect(),
        generation: topic.succession.generation,
        settings: mirror.promoted_with.clone(),
        ends_at_cut: mirror.has_cuts && topic.is_failed_over(),
    });
    Ok(topics.collect())
}

/// At the old site. A repeated request finds its link, and adds only the mirrors that are missing.
pub(super) async fn turn_around(site: &impl Site, request: Return) -> Result<Plan> {
    let Return { spec, login, cluster, topics, shared_entries, accept, is_dry } = request;
    let image = site.image();
    let there = image.links.get(spec.name.as_str()).cloned();
    let earlier = there.as_ref().filter(|link| link.source_cluster == cluster && link.state == LinkState::Active);
    if earlier.is_none() {
        check_free(&image, &spec.name)?;
    }

    let (probed, source) = probe(site, spec, &login).await?;
    if probed.source_cluster != cluster {
        return Err(Refusal::NotThePromoted(probed.spec.from).into());
    }
    let mut link = earlier.map_or(probed, |earlier| Link::clone(earlier));

    let listing = Listing::read(&source, &link, false).await?;
    let mut candidates = Vec::new();
    let mut hidden = Vec::new();
    for shared in &topics {
        let Some(local) = image.topic(&shared.name).filter(|local| local.id == shared.id) else { continue };
        let is_following =
            earlier.is_some() && local.active_mirror().is_some_and(|mirror| mirror.link == link.spec.name);
        if is_following {
            continue;
        }
        if !listing.topics.iter().any(|topic| topic.name == shared.name) {
            let reason = "the promoted site hides it from the link's user, who needs DESCRIBE and READ";
            hidden.push((shared.name.clone(), Error::Invalid(reason.to_owned())));
            continue;
        }

        check_succession(local, shared, earlier.is_some().then_some(&link), listing.roles.as_ref())?;
        let copy_ends = Some(shared.ends.clone());
        candidates.push(Candidate {
            local,
            source_name: shared.name.clone(),
            generation: shared.generation,
            copy_ends,
            has_stable_ends: true,
            known_settings: shared.settings.clone(),
            hands_back_unmarked: shared.ends_at_cut && image.level >= ClusterLevel::SAFEGUARDS,
        });
    }
    let Returns { mirrors, mut failed, losses, notes } = returning::prepare(site, &source, &link, candidates).await?;
    failed.extend(hidden);
    let names: Vec<String> = mirrors.iter().map(|(mirror, _)| mirror.name.clone()).collect();

    let mut missing =
        Missing::find(site, &source, &link, &listing, (!link.spec.follows.topics).then_some(Skip::Ignored)).await?;
    missing.skipped.retain(|name, _| !names.contains(name) && !failed.contains_key(name));
    missing.mirrors.retain(|(mirror, _)| !names.contains(&mirror.name));
    missing.mirrors.extend(mirrors);

    let mut plan = missing.plan(&link);
    plan.skipped.extend(failed.iter().map(|(topic, error)| (topic.clone(), error.to_string())));
    // The link that this one replaces may know the name as deleted, although it is in use again.
    let is_taken = |topic: &str, skip: &Skip| match skip {
        Skip::Moved => image.topic(topic).is_some(),
        _ => matches!(skip, Skip::Taken(_)),
    };
    for (topic, _) in missing.skipped.iter().filter(|(topic, skip)| is_taken(topic, skip)) {
        let reason =
            "the old site has another topic of that name, which may still take writes; save and delete it there";
        plan.skipped.insert(topic.clone(), reason.to_owned());
    }
    plan.losses = losses;
    plan.notes.extend(notes);
    plan.notes.extend(unshared(&image, &link, &listing, &topics)?);
    if is_dry {
        return Ok(plan);
    }
    plan.losses.check(&accept).map_err(Refusal::Losses)?;

    let returning = missing.mirrors.iter_mut().map(|(mirror, _)| mirror).filter(|mirror| mirror.is_returning);
    announce(&image, &source, &link, listing.roles.as_ref(), returning.collect()).await?;

    if earlier.is_none() {
        link.login = site.seal(&login).await?;
        if !shared_entries.is_empty() {
            Record::Entries.store(site, link.id, &Baseline::of_shared(shared_entries)).await?;
        }
        site.submit(vec![creation(site, &link).into()]).await?;
    }
    if let Err(error) = missing.create(site, &link).await {
        // A link without mirrors would still reserve names. The deletion is refused once it has one.
        let deletion = LinkChange::Delete { link: link.spec.name.clone(), with_mirrors: false };
        let is_refused = matches!(error, Error::Invalid(_));
        if earlier.is_none() && is_refused && site.submit(vec![deletion.into()]).await.is_ok() {
            forget(site, &link).await;
        }
        return Err(error);
    }
    if let Some(replaced) = there.filter(|there| there.id != link.id) {
        forget(site, &replaced).await;
    }

    // The fork does the same after the rewind, but a commit must fail from the end of this request on.
    let _ = site.abort_transactions(&names).await;
    Returns::check_complete(&failed).map(|()| plan)
}

/// The old site's topic must be older than the promoted one, which must take writes. `earlier` is the link back.
fn check_succession(
    local: &Topic,
    shared: &SharedTopic,
    earlier: Option<&Link>,
    roles: Option<&Roles>,
) -> Result<(), Refusal> {
    let topic = shared.name.clone();
    if let Some(mirror) = local.active_mirror() {
        return Err(Refusal::OtherLink { topic, link: mirror.link.clone() });
    }

    let own = local.succession.generation;
    let is_promoted_back =
        earlier.zip(local.mirror.as_ref()).is_some_and(|(link, mirror)| mirror.link == link.spec.name);
    if is_promoted_back || !shared.generation.is_first() && own >= shared.generation {
        return Err(Refusal::Superseded { topic, own, theirs: shared.generation });
    }
    if roles.and_then(|roles| roles.get(&topic)).is_some_and(|role| role.mirrors.is_some() || role.fence.is_some()) {
        return Err(Refusal::Unwritable(topic));
    }
    Ok(())
}

/// A link deletes no topic, so one that the promoted site has deleted or never had stays.
fn unshared(image: &ClusterImage, link: &Link, listing: &Listing, shared: &[SharedTopic]) -> Result<Vec<String>> {
    let selection = Selection::parse(&link.spec.topics)?;
    let is_matching = |name: &str| is_mirrorable(name) && selection.has(name) && name != plan::SCHEMAS_TOPIC;
    let own = image
        .topics
        .values()
        .filter(|topic| !topic.internal && is_matching(&topic.name) && topic.active_mirror().is_none());
    let listed = listing.topics.iter().map(|topic| topic.name.as_str());
    let theirs: BTreeSet<&str> = listed.chain(shared.iter().map(|topic| topic.name.as_str())).collect();
    let unshared = own.filter(|own| !theirs.contains(&*own.name));

    let (fenced, writable): (Vec<_>, Vec<_>) = unshared.partition(|topic| topic.fence.is_some());
    let fates = [
        (writable, "stay as they are and take writes there"),
        (fenced, "stay fenced there; delete them there too, or run `thalweg link unfence`"),
    ];

    let mut notes = Vec::new();
    for (topics, fate) in fates.iter().filter(|(topics, _)| !topics.is_empty()) {
        let names = topics.iter().map(|topic| &*topic.name).collect::<Vec<_>>().join("`, `");
        notes.push(format!("Only the old site has `{names:.300}`, which {fate}."));
    }
    Ok(notes)
}
