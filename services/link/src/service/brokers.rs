//! The brokers that each link's source has named. They lead to it while the link's own addresses are down.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use futures::future::join_all;
use thalweg_messages::link::LinkState;
use thalweg_model::metadata::{ClusterImage, Link};
use thalweg_service::cluster::Cluster as _;
use uuid::Uuid;

use super::local::Local;
use crate::limits::DISCOVERY_INTERVAL;
use crate::{Site as _, SourceCluster as _};

/// A node asks for the brokers if its tasks have not seen them for this long.
const AGE_MAX: Duration = Duration::from_secs(60);
/// A broker that is cut off names only itself, so the others stay known for this long.
const UNNAMED_TIME_MAX: Duration = Duration::from_secs(24 * 3600);
/// Without links, only a change of the image matters.
const IDLE_INTERVAL: Duration = Duration::from_secs(60);

/// By the link's id. All threads of a node share it.
#[derive(Default)]
pub(super) struct KnownBrokers(Mutex<BTreeMap<Uuid, Listing>>);

struct Listing {
    /// The link's addresses at that time. An operator who changes them ends the use of the listing.
    from: String,
    /// Each with the time when the source last named it.
    addresses: BTreeMap<String, Instant>,
    at: Instant,
}

impl KnownBrokers {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Uuid, Listing>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Ignores an answer that came through other addresses than the link's present ones.
    pub(super) fn note(&self, image: &ClusterImage, link: &Link, addresses: Vec<String>) {
        if addresses.is_empty() || !has_link(image, link.id, &link.spec.from) {
            return;
        }
        let (mut listings, now) = (self.lock(), Instant::now());
        let earlier = listings.remove(&link.id).filter(|listing| listing.from == link.spec.from);
        let mut known = earlier.map(|listing| listing.addresses).unwrap_or_default();
        known.retain(|_, named_at| now - *named_at < UNNAMED_TIME_MAX);
        known.extend(addresses.into_iter().map(|address| (address, now)));
        listings.insert(link.id, Listing { from: link.spec.from.clone(), addresses: known, at: now });
    }

    pub(super) fn of(&self, link: &Link) -> Vec<String> {
        match self.lock().get(&link.id) {
            Some(listing) if listing.from == link.spec.from => listing.addresses.keys().cloned().collect(),
            _ => Vec::new(),
        }
    }

    fn is_fresh(&self, link: &Link) -> bool {
        self.lock().get(&link.id).is_some_and(|listing| listing.at.elapsed() < AGE_MAX)
    }
}

fn has_link(image: &ClusterImage, id: Uuid, from: &str) -> bool {
    image.links.values().any(|link| link.id == id && link.spec.from == from)
}

/// Keeps the listings current. Any node can get a failover's request, also one that copies nothing.
pub(super) async fn run(site: &Local) {
    let known = &site.shared.brokers;
    loop {
        let image = site.image();
        known.lock().retain(|id, listing| has_link(&image, *id, &listing.from));

        let due = image.links.values().filter(|link| link.state == LinkState::Active && !known.is_fresh(link));
        let sources: Vec<_> = due.map(|link| site.source(link)).collect();
        drop(image);
        // The link's leader reports a source that fails.
        join_all(sources.iter().map(|source| source.topics(Some(&[])))).await;

        if site.image().links.is_empty() {
            site.pause(IDLE_INTERVAL).await;
        } else {
            site.sleep(DISCOVERY_INTERVAL).await;
        }
    }
}
