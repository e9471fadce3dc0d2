//! Answers the requests of operators and of other clusters. A change is checked here, and carried out by the link's tasks.

mod announce;
mod define;
mod differences;
mod failback;
mod failover;
mod follow;
mod losses;
mod old_site;
mod parting;
mod preview;
mod promotion;
mod refusal;
mod returning;

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::{FutureExt as _, LocalBoxFuture, join, join_all};
use thalweg_messages::link::{
    Cut, End, LinkReply, LinkRequest, LinkState, LinkStatus, MetadataVersion, MovedPosition, Problem, RemoteRequest,
    Stage, Switch, SwitchKind, SwitchPlan,
};
use thalweg_model::metadata::{ClusterImage, Command, Link, LinkChange, Topic};
use thalweg_model::selection::Selection;
use thalweg_protocol::{LeaderEpoch, PartitionIndex};

pub(crate) use self::define::{check_free, put};
use self::losses::Findings;
use self::refusal::Refusal;
use crate::lead::entries;
use crate::lead::positions::{self, Moved};
use crate::level::TooOld;
use crate::status::{Seen, View};
use crate::{Error, Result, Site, serve};

/// Each attempt fails only if a mirror of the link moves at that moment.
const MOVE_ATTEMPTS_MAX: usize = 20;
/// The expression with which a link of release 0.4.0 probes its source. No topic has this name.
const PROBED_TOPICS: &str = "/";

/// Answers all requests but those between nodes, and drills.
pub fn answer<S: Site>(site: &S, request: LinkRequest) -> LocalBoxFuture<'_, Result<LinkReply>> {
    async move {
        if needs_current_metadata(&request) {
            site.submit(vec![Command::nothing()]).await?;
        }
        match request {
            LinkRequest::Remote(request) => answer_link(site, request).await,
            request => answer_operator(site, request).await,
        }
    }
    .boxed_local()
}

/// A node with older metadata would overlook topics.
const fn needs_current_metadata(request: &LinkRequest) -> bool {
    use RemoteRequest::{CopiedEntries, CopiedOffsets, Cut, Fenced, Level, Offer, Roles};

    !matches!(
        request,
        LinkRequest::Status { .. }
            | LinkRequest::Remote(
                Level
                    | Offer(_)
                    | Cut { .. }
                    | Roles { .. }
                    | Fenced { .. }
                    | CopiedOffsets { .. }
                    | CopiedEntries { .. }
            )
    )
}

async fn answer_operator(site: &impl Site, request: LinkRequest) -> Result<LinkReply> {
    Ok(match request {
        LinkRequest::Status { name } => {
            let image = site.image();
            let named = name.map(|name| find(&image, &name)).transpose()?;
            let links = named.map_or_else(|| image.links.values().cloned().collect(), |link| vec![link]);
            LinkReply::Status(join_all(links.iter().map(|link| status(site, link))).await)
        }
        LinkRequest::Create { spec, login, is_dry } => {
            LinkReply::Plan(define::create(site, spec, &login, is_dry).await?)
        }
        LinkRequest::Alter { name, alteration } => LinkReply::Plan(define::alter(site, &name, alteration).await?),
        LinkRequest::Delete { name, with_mirrors, accept } => {
            LinkReply::Topics(define::delete(site, &name, with_mirrors, &accept).await?)
        }
        LinkRequest::Resume { name, topics } => LinkReply::Topics(define::resume(site, &name, &topics).await?),
        LinkRequest::HandBack { name, groups, topics } => {
            LinkReply::Positions(hand_back(site, &name, &groups, &topics).await?)
        }

        LinkRequest::Switch(request) => LinkReply::Switch(switch(site, &request).await?),
        LinkRequest::Cancel { name } => LinkReply::Topics(promotion::cancel(site, &name).await?),

        LinkRequest::Follow(request) => LinkReply::Plan(follow::follow(site, request).await?),
        LinkRequest::Failback { name, from, login, accept, is_dry } => {
            failback::fail_back(site, &name, from, login, accept, is_dry).await?
        }
        LinkRequest::Unfence { topics } => {
            let selection = Selection::parse(&topics)?;
            LinkReply::Topics(serve::unfence(site, &|topic| selection.has(&topic.name)).await?)
        }
        LinkRequest::Drill { .. } | LinkRequest::Node(_) | LinkRequest::Remote(_) => LinkReply::Unsupported,
    })
}

async fn status(site: &impl Site, link: &Arc<Link>) -> LinkStatus {
    let (View { mut status, .. }, moved) = join(View::observe(site, link), Moved::find(site, link, &|_| true)).await;
    moved.add_to(&mut status);
    positions::add_stored_debts(site, link, &mut status).await;
    status
}

async fn hand_back(site: &impl Site, name: &str, groups: &str, topics: &str) -> Result<Vec<MovedPosition>> {
    let groups = Selection::parse(groups)?;
    let topics = Selection::parse(topics)?;
    let link = find(&site.image(), name)?;
    if !link.spec.prefix.is_empty() {
        let reason =
            format!("link `{name}` has a prefix, so a group's progress at either site counts; reset it instead");
        return Err(Error::Invalid(reason));
    }
    positions::hand_back(site, &View::observe(site, &link).await, &groups, &topics).await
}

async fn answer_link(site: &impl Site, request: RemoteRequest) -> Result<LinkReply> {
    Ok(match request {
        RemoteRequest::Level => LinkReply::Level(site.image().level.0),
        RemoteRequest::Offer(request) => LinkReply::Offer(serve::offer(site, &request).await?),
        RemoteRequest::Roles { with_ends } => LinkReply::Roles(serve::roles(&site.image(), with_ends)),
        RemoteRequest::CopiedOffsets { cluster } => serve::copied_offsets(site, &cluster).await?,
        RemoteRequest::CopiedEntries { cluster } => LinkReply::Entries(copied_entries(site, &cluster).await?),
        RemoteRequest::Fork { topic, partition, epoch } => {
            serve::fork(site, topic, PartitionIndex(partition), LeaderEpoch(epoch)).await?
        }
        RemoteRequest::Claim(request) => serve::claim(site, request).await?,
        RemoteRequest::Announce { topics } => serve::note_follower(site, topics).await?,
        RemoteRequest::Fenced { name, link, topics } => serve::fenced_ends(site, &name, link, topics).await,
        RemoteRequest::Fence { topics, is_on: false, .. } => {
            let names: BTreeSet<String> = topics.into_iter().collect();
            let is_ownerless = |topic: &Topic| topic.fence_owner().is_some_and(|owner| owner.link.is_none());
            let is_wanted = |topic: &Topic| names.contains(&*topic.name) && is_ownerless(topic);
            LinkReply::Topics(serve::unfence(site, &is_wanted).await?)
        }
        RemoteRequest::Cut { topics } if topics == PROBED_TOPICS => LinkReply::Cut(Cut::default()),
        RemoteRequest::Cut { .. } | RemoteRequest::Fence { is_on: true, .. } => return Err(TooOld::Follower.into()),
        RemoteRequest::Return { spec, login, cluster, topics, shared_entries, accept, is_dry } => {
            let request = failback::Return { spec, login, cluster, topics, shared_entries, accept, is_dry };
            LinkReply::Plan(failback::turn_around(site, request).await?)
        }
    })
}

async fn copied_entries(site: &impl Site, cluster: &str) -> Result<BTreeSet<String>> {
    let mut keys = BTreeSet::new();
    for link in
        site.image().links.values().filter(|link| link.source_cluster == cluster && link.state != LinkState::Active)
    {
        keys.extend(entries::load(site, link.id).await?.keys());
    }
    Ok(keys)
}

async fn switch(site: &impl Site, request: &Switch) -> Result<SwitchPlan> {
    let selection = request.topics.as_deref().map(Selection::parse).transpose()?;
    let link = find(&site.image(), &request.name)?;
    let view = match request.kind {
        SwitchKind::Promotion { .. } => View::observe(site, &link).await,
        SwitchKind::Failover { .. } => failover::observe(site, &link, request, selection.as_ref()).await,
    };

    let selected: Vec<Seen<'_>> =
        view.mirrors().filter(|seen| selection.as_ref().is_none_or(|it| it.has(&seen.topic.name))).collect();
    let fences_deleted = matches!(request.kind, SwitchKind::Failover { is_rehearsal: false, .. })
        && !old_site::deleted_topics(&view, selection.as_ref()).is_empty();
    if selected.is_empty() && selection.is_some() && !fences_deleted {
        return Err(Refusal::NoSuchMirror(request.name.clone()).into());
    }
    if let Some(seen) = selected.iter().find(|seen| seen.mirror.stage == Stage::Returning) {
        return Err(Refusal::Returning(seen.status.name.clone()).into());
    }

    // A promotion promises all the source's records, and one site that writes.
    if matches!(request.kind, SwitchKind::Promotion { .. })
        && let Some(seen) = selected.iter().find(|seen| seen.topic.has_left_source_open())
    {
        return Err(Refusal::FailedOver(seen.status.name.clone()).into());
    }
    check_repetition(&selected, request.kind)?;

    let switching = Switching { request, view: &view, selection, selected };
    match request.kind {
        SwitchKind::Promotion { quiet_ms } => promotion::promote(site, &switching, quiet_ms).await,
        SwitchKind::Failover { max_age_ms, is_rehearsal } => {
            failover::fail_over(site, &switching, max_age_ms, is_rehearsal).await
        }
    }
}

/// A command that finds nothing to move succeeds only if its promise still holds.
fn check_repetition(selected: &[Seen<'_>], kind: SwitchKind) -> Result<(), Refusal> {
    if selected.iter().any(|seen| seen.mirror.stage.is_copying() || seen.mirror.stage == Stage::Sealed) {
        return Ok(());
    }
    if let Some(seen) = selected.iter().find(|seen| seen.topic.fence.is_some()) {
        return Err(Refusal::Fenced(seen.status.name.clone()));
    }

    let has_failed_over =
        |seen: &&Seen<'_>| seen.mirror.stage != Stage::Promoted || seen.topic.succession.has_failed_over;
    match selected.iter().find(has_failed_over) {
        Some(seen) if matches!(kind, SwitchKind::Promotion { .. }) => {
            Err(Refusal::FailedOver(seen.status.name.clone()))
        }
        _ => Ok(()),
    }
}

/// A request for a switch, with the mirrors that it names.
struct Switching<'a> {
    request: &'a Switch,
    view: &'a View,
    selection: Option<Selection>,
    selected: Vec<Seen<'a>>,
}

impl Switching<'_> {
    async fn moved_groups(&self, site: &impl Site) -> Moved {
        let is_selected = |topic: &str| self.selection.as_ref().is_none_or(|selection| selection.has(topic));
        Moved::find(site, &self.view.link, &is_selected).await
    }

    /// A dry run reports the refusal in its plan. Returns whether the switch takes place.
    fn decide(&self, plan: &mut SwitchPlan, findings: &Findings, refusal: Option<Refusal>) -> Result<bool> {
        plan.losses = findings.all();
        let spaces = plan.topics.iter().filter_map(|topic| self.view.image.spaces.of(&topic.name));
        plan.full_spaces = spaces.filter_map(|info| info.why_full()).collect();
        let refusal = refusal.or_else(|| findings.check(&self.request.accept, self.request.is_forced).err());
        if self.request.is_dry {
            let problems = self.view.status.problems.iter();
            plan.notes.extend(problems.filter(|line| Problem::is_among(line, &Problem::SETTINGS)).cloned());
        }
        match refusal {
            Some(refusal) if !self.request.is_dry => Err(refusal.into()),
            refusal => {
                plan.refusal = refusal.map(|refusal| refusal.to_string());
                Ok(!self.request.is_dry)
            }
        }
    }
}

/// A change of stage that an operator has asked for.
struct Move<'a> {
    from: &'a [Stage],
    to: Stage,
    quiet_ms: u64,
    /// Becomes the end of each partition.
    end: Option<End>,
    /// The link fences the source when that answers.
    fences_source: bool,
    /// A promotion waits for the open transactions of its source.
    keeps_transactions: bool,
}

impl Move<'_> {
    /// Sets the link's state first. A command that ends between the two can be repeated.
    async fn submit(
        &self,
        site: &impl Site,
        link: &Link,
        state: Option<LinkState>,
        selection: Option<&Selection>,
    ) -> Result<()> {
        let name = &link.spec.name;
        if let Some(state) = state {
            site.submit(vec![LinkChange::SetState { link: name.clone(), state }.into()]).await?;
        }

        for _ in 0..MOVE_ATTEMPTS_MAX {
            let image = site.image();
            let mut topics = Vec::new();
            for (topic, mirror) in
                image.mirrors(name).filter(|(topic, _)| selection.is_none_or(|it| it.has(&topic.name)))
            {
                let has_arrived = mirror.stage == self.to
                    && mirror.quiet_ms == self.quiet_ms
                    && mirror.keeps_transactions == self.keeps_transactions;
                if self.from.contains(&mirror.stage) && !has_arrived {
                    topics.push((topic.id, self.end.map(|end| vec![end; mirror.partitions.len()]).unwrap_or_default()));
                }
            }
            if topics.is_empty() {
                return Ok(());
            }

            let advance = LinkChange::Advance {
                link: name.clone(),
                topics,
                from: self.from.to_vec(),
                to: self.to,
                quiet_ms: self.quiet_ms,
                as_of: Some(MetadataVersion(image.version)),
                fences_source: self.fences_source,
                keeps_transactions: self.keeps_transactions,
            };
            site.submit(vec![advance.into()]).await?;
        }
        Err(Error::Unavailable(format!("the mirrors of link `{name}` keep changing; try again")))
    }
}

pub(crate) fn find(image: &ClusterImage, name: &str) -> Result<Arc<Link>> {
    let unknown =
        || Refusal::NoSuchLink { name: name.to_owned(), known: image.links.keys().map(ToString::to_string).collect() };
    Ok(image.links.get(name).cloned().ok_or_else(unknown)?)
}
