//! Follows the source's access rules and quotas. A link removes only what it has added itself.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use thalweg_admin::access::quotas::{self, Entity};
use thalweg_admin::access::rules::{self, Change, Rule};
use thalweg_client::To;
use thalweg_client::driver::Client;
use thalweg_model::metadata::Link;
use thalweg_protocol::lean::LeanCollect as _;
use thalweg_protocol::link::LinkState;
use thalweg_service::cluster::Cluster as _;

use super::kafka::Kafka;
use super::local::Local;
use super::store;
use crate::limits::SETTINGS_INTERVAL;
use crate::{Node, Result, Site as _};

/// The rules and limits that a link has added, each as one text.
type Added = BTreeSet<String>;
type Limits = BTreeMap<(Entity, String), f64>;

pub(super) async fn run(site: &Local, node: &Node<Local>) {
    let mut known: Vec<(Link, Kafka, Option<Added>)> = Vec::new();
    loop {
        let image = site.image();
        let follows =
            |link: &Link| link.state == LinkState::Active && (link.spec.follows.rules || link.spec.follows.quotas);
        let links: Vec<_> = image.links.values().filter(|link| follows(link)).collect();
        let leads = !links.is_empty() && site.is_controller().await;
        known.retain(|(link, ..)| leads && links.iter().any(|current| ***current == *link));
        for link in links.iter().filter(|_| leads) {
            if known.iter().all(|(other, ..)| *other != ***link) {
                known.push((Link::clone(link), site.source(link), None));
            }
        }
        for (link, source, added) in &mut known {
            node.note(&link.spec.name, "access rules and quotas", follow(site, link, source, added).await);
        }
        if links.is_empty() { site.pause(Duration::from_secs(60)).await } else { site.sleep(SETTINGS_INTERVAL).await }
    }
}

async fn limits(client: &mut Client) -> Result<Limits> {
    let all = quotas::list(client, To::Any).await?.into_iter();
    Ok(all
        .flat_map(|quota| quota.limits.into_iter().map(move |(key, it)| ((quota.entity.clone(), key), it)))
        .lean_collect())
}

async fn follow(site: &Local, link: &Link, source: &Kafka, known: &mut Option<Added>) -> Result<()> {
    let added = match known.take() {
        Some(added) => added,
        None => store::get(site, link.id, store::ACCESS).await?.unwrap_or_default(),
    };
    let (mut theirs, mut ours) = (source.checked_client().await?, site.cluster.client().await?);
    let of_rule = |rule: &Rule| serde_json::to_string(&rule.cells()).unwrap_or_default();
    let of_limit = |key: &(Entity, String)| serde_json::to_string(key).unwrap_or_default();
    let (mut change, mut altered) = (Change::default(), Vec::new());
    if link.spec.follows.rules {
        let (wanted, present) = (rules::list(&mut theirs, To::Any).await?, rules::list(&mut ours, To::Any).await?);
        change.created = wanted.difference(&present).cloned().collect();
        change.deleted = present.difference(&wanted).filter(|rule| added.contains(&of_rule(rule))).cloned().collect();
    }
    if link.spec.follows.quotas {
        let (wanted, present) = (limits(&mut theirs).await?, limits(&mut ours).await?);
        let set = wanted.iter().filter(|(key, limit)| present.get(key) != Some(limit));
        let removed = present.keys().filter(|key| !wanted.contains_key(key) && added.contains(&of_limit(key)));
        altered = set.map(|(key, it)| (key.clone(), Some(*it))).chain(removed.map(|key| (key.clone(), None))).collect();
    }
    if change.is_empty() && altered.is_empty() {
        *known = Some(added);
        return Ok(());
    }
    // Stored before and after, so that no crash leaves an addition unrecorded.
    let mut added = added;
    added.extend(change.created.iter().map(of_rule).chain(altered.iter().map(|(key, _)| of_limit(key))));
    store::put(site, link.id, store::ACCESS, Some(&added)).await?;
    change.apply(&mut ours).await?;
    for ((entity, key), limit) in &altered {
        quotas::alter(&mut ours, entity, &[(key, *limit)]).await?;
    }
    let removed = altered.iter().filter(|(_, limit)| limit.is_none()).map(|(key, _)| of_limit(key));
    change.deleted.iter().map(of_rule).chain(removed).for_each(|text| _ = added.remove(&text));
    store::put(site, link.id, store::ACCESS, Some(&added)).await
}
