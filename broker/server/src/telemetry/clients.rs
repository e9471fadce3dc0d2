//! The subscriptions and push intervals of recent clients (Kafka's `ClientMetricsManager`, `ClientMetricsInstance`).

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use thalweg_coordinator::MonotonicMs;
use thalweg_model::config::client_metrics::{INTERVAL_MS_DEFAULT, Property, Subscription};
use thalweg_model::limits::{TELEMETRY_CLIENTS_MAX, TELEMETRY_SERIES_MAX};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::compression::{decompress_until, is_light};
use thalweg_protocol::records::{Compression, RecordError};
use thalweg_service::hooks::GlanceTime;
use uuid::Uuid;

use super::otlp;
use super::series::Series;

/// The prefix that selects all metrics.
const EVERYTHING: &str = "*";
/// A silent client expires after this time or three push intervals, whichever is longer.
const SILENCE_MS_MIN: i64 = 60_000;
/// Client ids, software names and versions are truncated to this length.
const NAME_LEN_MAX: usize = 255;
/// The limit on a decompressed push, as a multiple of `telemetry.max.bytes`.
const EXPANSION_MAX: usize = 2;

/// A client's self-reported identity and its address.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct About {
    instance_id: String,
    client_id: String,
    software_name: String,
    software_version: String,
    address: String,
    port: String,
}

impl About {
    pub fn new(id: Uuid, client_id: &str, software: (&str, &str), address: std::net::SocketAddr) -> Self {
        let short = |text: &str| text.chars().take(NAME_LEN_MAX).collect();
        Self {
            instance_id: thalweg_protocol::uuid_text(id.as_bytes()),
            client_id: short(client_id),
            software_name: short(software.0),
            software_version: short(software.1),
            address: address.ip().to_string(),
            port: address.port().to_string(),
        }
    }

    fn value_of(&self, property: Property) -> &str {
        match property {
            Property::InstanceId => &self.instance_id,
            Property::ClientId => &self.client_id,
            Property::SoftwareName => &self.software_name,
            Property::SoftwareVersion => &self.software_version,
            Property::SourceAddress => &self.address,
            Property::SourcePort => &self.port,
        }
    }

    /// The labels that identify this client's metrics.
    pub(super) fn labels(&self) -> [(&'static str, &str); 4] {
        [
            ("client_id", &self.client_id),
            ("client_instance_id", &self.instance_id),
            ("client_software_name", &self.software_name),
            ("client_software_version", &self.software_version),
        ]
    }
}

/// A client's effective subscription.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Wanted {
    /// Changes when the other fields do.
    pub subscription_id: i32,
    pub interval_ms: i32,
    /// Prefixes of metrics' names; `*` alone is everything.
    pub metrics: Arc<BTreeSet<String>>,
}

/// The distinct lists of metrics that clients have subscribed to. Clients share them, because anybody can add clients.
#[derive(Debug, Default)]
struct Lists(BTreeSet<Arc<BTreeSet<String>>>);

impl Lists {
    fn share(&mut self, metrics: BTreeSet<String>) -> Arc<BTreeSet<String>> {
        if let Some(known) = self.0.get(&metrics) {
            return Arc::clone(known);
        }
        self.0.retain(|list| Arc::strong_count(list) > 1);
        let new = Arc::new(metrics);
        self.0.insert(Arc::clone(&new));
        new
    }
}

impl Wanted {
    fn of(id: Uuid, about: &About, subscriptions: &[Subscription], lists: &mut Lists) -> Self {
        let mine: Vec<_> =
            subscriptions.iter().filter(|one| one.matches(|property| about.value_of(property))).collect();
        let mut metrics: BTreeSet<String> = mine.iter().flat_map(|one| one.metrics.iter().cloned()).collect();
        if metrics.contains(EVERYTHING) {
            metrics = std::iter::once(EVERYTHING.to_owned()).collect();
        }
        let interval_ms = mine.iter().map(|one| one.interval_ms).min().unwrap_or(INTERVAL_MS_DEFAULT);
        let interval_ms = interval_ms.min(INTERVAL_MS_DEFAULT);
        Self { subscription_id: subscription_id(id, &metrics, interval_ms), interval_ms, metrics: lists.share(metrics) }
    }

    /// A client may push more than it was asked for.
    pub(super) fn has(&self, metric: &str) -> bool {
        self.metrics.iter().any(|prefix| prefix == EVERYTHING || metric.starts_with(prefix))
    }
}

/// An FNV-1a hash of the client instance id and its subscription.
fn subscription_id(id: Uuid, metrics: &BTreeSet<String>, interval_ms: i32) -> i32 {
    let names = metrics.iter().flat_map(|metric| metric.bytes().chain(*b","));
    let bytes = id.as_bytes().iter().copied().chain(names).chain(interval_ms.to_be_bytes());
    let hash = bytes.fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
    hash.cast_signed()
}

/// A PushTelemetry request.
#[derive(Clone, Copy, Debug)]
pub struct Push<'a> {
    pub id: Uuid,
    pub subscription_id: i32,
    /// This is the client's final push.
    pub terminating: bool,
    pub compression: i8,
    pub metrics: &'a [u8],
    /// `telemetry.max.bytes`
    pub size_max_bytes: usize,
}

#[derive(Debug)]
pub(super) struct Client {
    pub(super) about: About,
    pub(super) series: Series,
    wanted: Wanted,
    last_get: Option<MonotonicMs>,
    last_push: Option<MonotonicMs>,
    last_error: Option<ErrorCode>,
    has_ended: bool,
    /// Its place in the order of last contact.
    seen: (MonotonicMs, u64),
}

/// A bounded set of clients that evicts the least recently seen.
#[derive(Debug, Default)]
pub(super) struct Clients {
    by_id: HashMap<Uuid, Client>,
    order: BTreeMap<(MonotonicMs, u64), Uuid>,
    lists: Lists,
    contacts: u64,
    series_count: usize,
}

impl Clients {
    pub(super) fn iter(&self) -> impl Iterator<Item = &Client> {
        self.order.values().filter_map(|id| self.by_id.get(id))
    }

    pub(super) fn get(
        &mut self,
        id: Uuid,
        about: About,
        subscriptions: &[Subscription],
        now: MonotonicMs,
    ) -> Result<Wanted, ErrorCode> {
        let client = self.contact(id, about, subscriptions, now);
        let last = client.last_get.max(client.last_push);
        let in_time = last.is_none_or(|last| now.0.saturating_sub(last.0) >= i64::from(client.wanted.interval_ms));
        // After these errors, a client may request its subscription again at once.
        let may_ask =
            matches!(client.last_error, Some(ErrorCode::UnknownSubscriptionId | ErrorCode::UnsupportedCompressionType));
        if in_time {
            client.last_get = Some(now);
        } else if !may_ask {
            return Err(ErrorCode::ThrottlingQuotaExceeded);
        }
        client.last_error = None;
        Ok(client.wanted.clone())
    }

    pub(super) fn push(
        &mut self,
        about: About,
        push: &Push<'_>,
        subscriptions: &[Subscription],
        now: MonotonicMs,
    ) -> Result<(), ErrorCode> {
        if push.id.is_nil() || push.id == Uuid::from_u128(1) {
            return Err(ErrorCode::InvalidRequest);
        }
        let room = TELEMETRY_SERIES_MAX.saturating_sub(self.series_count);
        let client = self.contact(push.id, about, subscriptions, now);
        let before = client.series.len();
        let result = client.check(push, now).and_then(|()| client.keep(push, room));
        client.last_error = result.err();
        client.has_ended = push.terminating;
        let after = client.series.len();
        self.series_count = self.series_count - before + after;
        result
    }

    /// Gets or creates a client, and resets it if its subscription changed.
    fn contact(&mut self, id: Uuid, about: About, subscriptions: &[Subscription], now: MonotonicMs) -> &mut Client {
        self.contacts += 1;
        let seen = (now, self.contacts);
        if let Some(known) = self.by_id.get(&id) {
            self.order.remove(&known.seen);
        } else {
            self.make_room();
        }
        self.order.insert(seen, id);
        let client = self.by_id.entry(id).or_insert_with(|| Client::new(id, about, subscriptions, &mut self.lists));
        client.seen = seen;
        let wanted = Wanted::of(id, &client.about, subscriptions, &mut self.lists);
        if wanted != client.wanted {
            if wanted.metrics != client.wanted.metrics {
                self.series_count -= std::mem::take(&mut client.series).len();
            }
            client.wanted = wanted;
            (client.last_get, client.last_push, client.last_error) = (None, None, None);
            client.has_ended = false;
        }
        client
    }

    fn make_room(&mut self) {
        while self.by_id.len() >= TELEMETRY_CLIENTS_MAX {
            let Some((_, id)) = self.order.pop_first() else { return };
            self.forget(id);
        }
    }

    /// Removes the clients that have been silent for too long.
    pub(super) fn expire(&mut self, now: MonotonicMs) {
        let silent = |client: &Client| {
            let silence_ms = SILENCE_MS_MIN.max(3 * i64::from(client.wanted.interval_ms));
            now.0.saturating_sub(client.seen.0.0) > silence_ms
        };
        let gone: Vec<Uuid> = self.by_id.iter().filter(|(_, client)| silent(client)).map(|(id, _)| *id).collect();
        for id in gone {
            if let Some(client) = self.by_id.get(&id) {
                self.order.remove(&client.seen);
            }
            self.forget(id);
        }
    }

    fn forget(&mut self, id: Uuid) {
        if let Some(client) = self.by_id.remove(&id) {
            self.series_count -= client.series.len();
        }
    }
}

impl Client {
    fn new(id: Uuid, about: About, subscriptions: &[Subscription], lists: &mut Lists) -> Self {
        Self {
            wanted: Wanted::of(id, &about, subscriptions, lists),
            about,
            series: Series::default(),
            last_get: None,
            last_push: None,
            last_error: None,
            has_ended: false,
            seen: (MonotonicMs::default(), 0),
        }
    }

    /// In Kafka's order (`ClientMetricsManager.validatePushRequest`).
    fn check(&mut self, push: &Push<'_>, now: MonotonicMs) -> Result<(), ErrorCode> {
        if self.has_ended {
            return Err(ErrorCode::InvalidRequest);
        }
        let interval_ms = i64::from(self.wanted.interval_ms);
        let in_time = self.last_get > self.last_push
            || self.last_push.is_none_or(|last| now.0.saturating_sub(last.0) >= interval_ms);
        if in_time {
            self.last_push = Some(now);
        } else if !push.terminating {
            return Err(ErrorCode::ThrottlingQuotaExceeded);
        }
        if push.subscription_id != self.wanted.subscription_id {
            return Err(ErrorCode::UnknownSubscriptionId);
        }
        compression(push.compression)?;
        if push.metrics.len() > push.size_max_bytes {
            return Err(ErrorCode::TelemetryTooLarge);
        }
        Ok(())
    }

    fn keep(&mut self, push: &Push<'_>, room: usize) -> Result<(), ErrorCode> {
        if push.metrics.is_empty() || self.wanted.metrics.is_empty() {
            return Ok(());
        }
        let limit_bytes = push.size_max_bytes.saturating_mul(EXPANSION_MAX);
        let bytes = match compression(push.compression)? {
            Compression::None => Cow::Borrowed(push.metrics),
            codec => decompress(codec, push.metrics, limit_bytes)?.into(),
        };
        let data = otlp::read(&bytes).map_err(|_| ErrorCode::InvalidRecord)?;
        self.series.take(data, &self.wanted, room);
        Ok(())
    }
}

/// A push that would hold the core gets an error after which the client pushes again.
fn decompress(codec: Compression, metrics: &[u8], limit_bytes: usize) -> Result<Vec<u8>, ErrorCode> {
    let glance = (!is_light(codec, metrics)).then(GlanceTime::begin);
    let is_late = || glance.is_some_and(GlanceTime::is_over);
    decompress_until(codec, metrics, limit_bytes, Some(&is_late)).map_err(|error| match error {
        RecordError::Interrupted => ErrorCode::ThrottlingQuotaExceeded,
        _ => ErrorCode::InvalidRecord,
    })
}

/// `CompressionType.forId`
fn compression(id: i8) -> Result<Compression, ErrorCode> {
    Compression::from_id(id.into()).ok_or(ErrorCode::UnsupportedCompressionType)
}

#[cfg(test)]
mod tests;
