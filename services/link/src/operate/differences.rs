//! The remarks of a plan on what clients will find different in this cluster.

use thalweg_model::metadata::Link;

use crate::lead::plan::SCHEMAS_TOPIC;
use crate::{Resource, Result, Settings, Site, SourceCluster};

/// The settings of brokers by which a client's request is refused, each with whether a lower value is stricter.
const LIMITS: [(&str, bool); 11] = [
    ("group.max.session.timeout.ms", true),
    ("group.max.size", true),
    ("group.min.session.timeout.ms", false),
    ("log.message.timestamp.after.max.ms", true),
    ("log.message.timestamp.before.max.ms", true),
    ("message.max.bytes", true),
    ("offset.metadata.max.bytes", true),
    ("offsets.retention.minutes", true),
    ("socket.request.max.bytes", true),
    ("transaction.max.timeout.ms", true),
    ("transactional.id.expiration.ms", true),
];

pub(super) async fn find(site: &impl Site, source: &impl SourceCluster, link: &Link) -> Result<Vec<String>> {
    let follows = link.spec.follows;
    let has_prefix = !link.spec.prefix.is_empty();
    let brokers = source.brokers().await?;
    let shares_ids = brokers.iter().any(|broker| site.image().brokers.contains_key(broker));

    let schemas = format!("Schemas (`{SCHEMAS_TOPIC}`) are not copied without `--follow schemas`.");
    let remarks = [
        (
            true,
            "Users are not copied, because a cluster gives out no passwords. Use `thalweg user create` or `thalweg user import`.",
        ),
        (
            shares_ids && !has_prefix,
            "Both clusters have a node with the same id, so librdkafka's clients must be restarted to move.",
        ),
        (!follows.rules, "Access rules are not copied without `--follow rules`."),
        (!follows.schemas && !has_prefix, &schemas),
        (
            link.is_thalweg && !link.has_cuts,
            "A failover will not keep transactions whole, because the link's user lacks ClusterAction at the source.",
        ),
    ];
    let mut notes: Vec<String> =
        remarks.into_iter().filter(|(applies, _)| *applies).map(|(_, note)| note.to_owned()).collect();

    let theirs = settings_of(source, brokers.first().copied()).await;
    match theirs.zip(settings_of(&site.own(), Some(site.node())).await) {
        Some((theirs, own)) => notes.extend(stricter_limits(&theirs, &own)),
        None => notes.push(
            "The brokers' limits are not compared, because the source does not describe its settings.".to_owned(),
        ),
    }
    Ok(notes)
}

async fn settings_of(cluster: &impl SourceCluster, broker: Option<i32>) -> Option<Settings> {
    cluster.settings(Resource::Broker, &[&broker?.to_string()]).await.ok()?.pop_first()?.1.ok()
}

fn stricter_limits(theirs: &Settings, own: &Settings) -> Vec<String> {
    let mut notes = Vec::new();
    for (key, is_lower_stricter) in LIMITS {
        let value = |settings: &Settings| settings.get(key)?.value.parse::<i64>().ok();
        let Some((theirs, own)) = value(theirs).zip(value(own)) else { continue };
        if own != theirs && (own < theirs) == is_lower_stricter {
            notes.push(format!("The source's brokers have {key}={theirs}, and this cluster's the stricter {own}."));
        }
    }
    notes
}
