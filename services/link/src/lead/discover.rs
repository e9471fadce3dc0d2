//! Follows the source's topics, their partitions, settings and generations.

use std::time::Instant;

use thalweg_client::metadata;
use thalweg_messages::link::{LinkState, MetadataVersion, Problem, Roles, Stage};
use thalweg_model::limits::PARTITIONS_PER_REQUEST_MAX;
use thalweg_model::metadata::{Command, Link, LinkChange, MovedBy, Topic};
use thalweg_service::cluster::Placing;

use super::Lead;
use super::missing::{Listing, Missing};
use super::plan::{self, Skip};
use crate::life::is_other_topic;
use crate::limits::{DISCOVERY_INTERVAL, SETTINGS_INTERVAL};
use crate::remote::{self, FenceOrder, LATEST};
use crate::status::View;
use crate::{Error, Resource, Result, SettingsError, Site, SourceCluster as _, level};

/// A mirror that is being copied, with its source.
type Copied<'a> = (&'a Topic, &'a metadata::Topic);

pub(super) async fn run<S: Site>(lead: &Lead<S>) {
    let mut settings_due = lead.site.now();
    loop {
        let began = lead.site.now();
        let with_settings = lead.link.spec.follows.settings && began >= settings_due;
        if with_settings {
            settings_due = began + SETTINGS_INTERVAL;
        }

        match lead.current() {
            Some(link) if link.state == LinkState::Turned => {
                lead.notes.borrow_mut().skipped.clear();
                lead.tell(Problem::Topics, None);
            }
            Some(link) => {
                let outcome = round(lead, &link, with_settings).await;
                // A source that is switched off after a switch is in order.
                let is_needed = link.state == LinkState::Active || lead.has_mirror(Stage::is_copying);
                lead.note(Problem::Topics, if is_needed { outcome } else { Ok(()) });
            }
            None => {}
        }
        lead.rest(began, DISCOVERY_INTERVAL).await;
    }
}

/// A source that is too old is reported. Its further topics and partitions are still copied, or a failover would lack them.
async fn round<S: Site>(lead: &Lead<S>, link: &Link, with_settings: bool) -> Result<()> {
    let began = lead.site.now();

    if !lead.is_source_checked.get() {
        let checked = level::check_source(&lead.control, link).await;
        if matches!(checked, Err(Error::Invalid(_))) {
            let listing = Listing { topics: lead.control.topics(None).await?, roles: None };
            return checked.and(follow_listing(lead, link, listing, began, with_settings).await);
        }
        checked?;
        lead.is_source_checked.set(true);
    }

    let listing = Listing::read(&lead.control, link, false).await?;
    follow_listing(lead, link, listing, began, with_settings).await
}

/// A failure of one step does not prevent the others. The listing was requested at `began`.
async fn follow_listing<S: Site>(
    lead: &Lead<S>,
    link: &Link,
    listing: Listing,
    began: Instant,
    with_settings: bool,
) -> Result<()> {
    lead.note_heard();
    lead.roles.replace(listing.roles.clone());

    let mut outcome = add_mirrors(lead, link, &listing).await;
    if outcome.is_ok() {
        lead.discovered_at.set(Some(began));
    }

    let image = lead.site.image();
    let copied = listing.topics.iter().filter_map(|topic| {
        let local = image.topic(&link.mirror_name(&topic.name))?;
        let mirror =
            local.mirror.as_ref().filter(|mirror| mirror.link == link.spec.name && mirror.stage.is_copying())?;
        (!is_other_topic(topic.id, mirror.source_id)).then_some((&**local, topic))
    });
    let copied: Vec<Copied<'_>> = copied.collect();

    for (local, topic) in &copied {
        if link.spec.follows.partitions && topic.partitions.len() > local.partitions.len() {
            outcome = outcome.and(extend(lead, local, topic).await);
        }
    }
    if let Some(roles) = &listing.roles {
        tell_circle(lead, &copied, roles);
        outcome = outcome.and(learn_generations(lead, &copied, roles).await);
        outcome = outcome.and(lift_stale_fences(lead, roles).await);
        outcome = outcome.and(readmit_unfenced(lead, link, roles).await);
    }
    if with_settings {
        let named: Vec<_> = copied.iter().map(|(local, topic)| (*local, topic.name.as_str())).collect();
        let outcome = follow_settings(lead, &named).await;
        lead.note(Problem::TopicSettings, outcome.and_then(|failure| failure.map_or(Ok(()), Err)));
    }
    outcome
}

async fn add_mirrors<S: Site>(lead: &Lead<S>, link: &Link, listing: &Listing) -> Result<()> {
    let closed = match link.spec.follows.topics {
        false => Some(Skip::Ignored),
        true => (!lead.site.image().takes_mirrors(link)).then_some(Skip::Late),
    };
    let missing = Missing::find(&lead.site, &lead.control, link, listing, closed).await?;

    lead.notes.borrow_mut().skipped.clone_from(&missing.skipped);
    missing.create(&lead.site, link).await
}

async fn extend<S: Site>(lead: &Lead<S>, local: &Topic, topic: &metadata::Topic) -> Result<()> {
    let existing = local.partitions.len();
    let ends = lead.control.bounds(std::slice::from_ref(topic), LATEST).await?.concat().into_iter().skip(existing);
    // Their leaders are being elected.
    let Some(may_skip_to) = ends.take(PARTITIONS_PER_REQUEST_MAX).collect::<Option<Vec<_>>>() else { return Ok(()) };

    let replication_factor = local.partitions.first().map_or(1, |info| info.replication_factor());
    let placing =
        Placing { topic: local.name.to_string(), is_new: false, partitions: may_skip_to.len(), replication_factor };
    let assignments = lead.site.place(vec![placing]).await?.pop().ok_or(Error::Moved)?.map_err(Error::Unavailable)?;
    lead.site.submit(vec![LinkChange::Extend { id: local.id, existing, assignments, may_skip_to }.into()]).await
}

/// Two commands that overlap can make each site follow the other, if one cannot announce itself.
fn tell_circle<S: Site>(lead: &Lead<S>, copied: &[Copied<'_>], roles: &Roles) {
    let own_cluster = lead.site.cluster_id();
    let is_circle = |(local, topic): &&Copied<'_>| {
        let original = roles.get(&topic.name).and_then(|role| role.mirrors.as_ref());
        original.is_some_and(|original| original.cluster == own_cluster && original.id == local.id)
    };
    let text =
        |(local, _): &Copied<'_>| format!("`{}` and its source mirror each other; fail one of them over", local.name);
    lead.tell(Problem::Circle, copied.iter().find(is_circle).map(text));
}

/// The middle of a chain may be promoted while this cluster follows it.
async fn learn_generations<S: Site>(lead: &Lead<S>, copied: &[Copied<'_>], roles: &Roles) -> Result<()> {
    let mut commands = Vec::new();
    for (local, topic) in copied {
        let generation = remote::generation(Some(roles), &topic.name);
        if generation > local.succession.generation {
            commands.push(LinkChange::Learn { id: local.id, generation }.into());
        }
    }
    submit(lead, commands).await
}

/// A topic that an earlier link has moved here, and that was deleted, is in use at the source again.
async fn readmit_unfenced<S: Site>(lead: &Lead<S>, link: &Link, roles: &Roles) -> Result<()> {
    let image = lead.site.image();
    let mut topics = Vec::new();
    for (name, by) in image.moved_names(lead.name()) {
        if by == MovedBy::EarlierLink && roles.get(link.source_name(name)).is_none_or(|role| role.fence.is_none()) {
            topics.push(name.to_owned());
        }
    }

    if topics.is_empty() {
        return Ok(());
    }
    submit(lead, vec![LinkChange::Readmit { link: lead.name().to_owned(), topics }.into()]).await
}

/// A promotion was cancelled while the source was unreachable, or its fence has arrived late.
async fn lift_stale_fences<S: Site>(lead: &Lead<S>, roles: &Roles) -> Result<()> {
    let image = lead.site.image();
    let Some(link) = lead.current().filter(|link| link.state == LinkState::Active) else { return Ok(()) };
    let is_own_fence = |topic: &Topic| {
        let fence = roles.get(link.source_name(&topic.name)).and_then(|role| role.fence.as_ref());
        fence.is_some_and(|owner| owner.link == Some(link.id))
    };

    let following = image.mirrors(lead.name()).filter(|(_, mirror)| mirror.stage == Stage::Following);
    let stale: Vec<&Topic> = following.map(|(topic, _)| &**topic).filter(|topic| is_own_fence(topic)).collect();
    if stale.is_empty() {
        return Ok(());
    }
    FenceOrder::new(&link, &stale, Some(roles), MetadataVersion(image.version), false).send(&lead.control, &link).await
}

/// Copies the settings of a promotion's sealed mirrors once more. Returns a failure that a repetition may avoid.
pub(super) async fn carry_last<S: Site>(lead: &Lead<S>, view: &View) -> Option<String> {
    if !lead.link.spec.follows.settings {
        return None;
    }

    let sealed: Vec<_> = view.in_stage(Stage::Sealed).iter().map(|seen| (seen.topic, seen.source_name)).collect();
    match follow_settings(lead, &sealed).await {
        Err(error) if !remote::is_final(&error) => {
            Some(format!("for {}", Problem::TopicSettings.line(&error.to_string())))
        }
        Err(error) | Ok(Some(error)) => {
            lead.tell(Problem::TopicSettings, Some(error.to_string()));
            None
        }
        Ok(None) => None,
    }
}

/// Takes mirrors with their names at the source. Returns the first failure of a single one.
async fn follow_settings<S: Site>(lead: &Lead<S>, copied: &[(&Topic, &str)]) -> Result<Option<Error>> {
    let names: Vec<&str> = copied.iter().map(|(_, name)| *name).collect();
    let all = lead.control.settings(Resource::Topic, &names).await?;
    let config = lead.site.settings();

    let mut commands = Vec::new();
    let mut failure = None;
    for &(local, source_name) in copied {
        let mut settings = match all.get(source_name) {
            Some(Ok(settings)) => plan::settings(&lead.link, &config, source_name, settings).0,
            Some(Err(error)) => {
                failure.get_or_insert_with(|| Error::Unavailable(format!("`{source_name}`: {error}")));
                // A topic that has returned has settings which somebody has chosen for it.
                match (error, local.mirror.as_deref()) {
                    (SettingsError::Refused(_), Some(mirror)) if !mirror.has_returned => {
                        plan::undescribed_settings(local, mirror)
                    }
                    _ => continue,
                }
            }
            None => continue,
        };

        // Such a mirror is meant to keep the records that its source deletes.
        if let Some(mirror) = local.mirror.as_deref().filter(|mirror| !mirror.follows_start) {
            plan::keep_retention(&config, local, mirror, &mut settings);
        }

        if config.topic_config(&local.configs).remote_storage_enable
            && config.topic_config(&settings).cleanup_policy.compact
        {
            let reason =
                "its source is compacted, and a compacted topic cannot be tiered; turn remote.storage.enable off";
            failure.get_or_insert_with(|| Error::Unavailable(format!("`{}`: {reason}", local.name)));
        } else if local.mirror.as_ref().is_some_and(|mirror| mirror.settings.as_ref() != Some(&settings)) {
            commands.push(LinkChange::Configure { id: local.id, settings }.into());
        }
    }

    submit(lead, commands).await?;
    Ok(failure)
}

async fn submit<S: Site>(lead: &Lead<S>, commands: Vec<Command>) -> Result<()> {
    if commands.is_empty() { Ok(()) } else { lead.site.submit(commands).await }
}
