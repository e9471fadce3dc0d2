//! The first stage of a promotion: it waits until the source is quiet and everything has arrived.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use thalweg_client::offsets::Moment;
use thalweg_protocol::lean::LeanCollect as _;
use thalweg_protocol::link::{MirrorStatus, Stage};

use super::discover::LATEST;
use super::switch::advance;
use crate::node::Running;
use crate::{Result, Site, Source as _, status};

/// The source's end of each partition, by the name of its mirror.
type Ends = BTreeMap<String, Vec<Option<i64>>>;

#[derive(Default)]
pub(super) struct Drain {
    /// The ends at the last look, and the first look that gave them.
    seen: Option<(Ends, Instant)>,
}

impl Drain {
    /// Returns what the promotion waits for. All its topics go on together, because a transaction may span them.
    pub(super) async fn step<S: Site>(&mut self, run: &Running<S>) -> Result<Option<String>> {
        let Running { site, source, link, .. } = run;
        let image = site.image();
        let draining: Vec<_> = image.mirrors(run.name()).filter(|(_, it)| it.stage == Stage::Draining).collect();
        let Some(quiet) = draining.iter().map(|(_, mirror)| Duration::from_millis(mirror.quiet_ms)).max() else {
            self.seen = None;
            return Ok(None);
        };
        let names: Vec<&str> = draining.iter().map(|(topic, _)| link.source_name(&topic.name)).collect();
        if link.is_thalweg && self.seen.is_none() {
            source.fence(run.name(), names.iter().map(ToString::to_string).collect(), true).await?;
        }
        let (topics, asked_at) = (source.topics(Some(&names)).await?, site.now());
        let by_mirror =
            |all: Vec<Vec<Option<i64>>>| topics.iter().map(|it| link.mirror_name(&it.name)).zip(all).lean_collect();
        let ends: Ends = by_mirror(source.bounds(&topics, LATEST).await?);
        let before = self.seen.take().filter(|(before, _)| *before == ends).map(|(_, since)| since);
        let is_quiet = before.is_some_and(|since| asked_at >= since + quiet);
        self.seen = Some((ends.clone(), before.unwrap_or_else(|| site.now())));

        let status = status(site, link).await;
        let mut mirrors = status.mirrors.iter().filter(|mirror| mirror.stage == Stage::Draining);
        if let Some(reason) = mirrors.find_map(|mirror| missing(mirror, ends.get(&mirror.name))) {
            return Ok(Some(reason));
        }
        if !is_quiet {
            return Ok(Some("for the source to be quiet; stop its producers".to_owned()));
        }
        // A fenced source aborts its open transactions itself, so that none can commit there afterwards.
        if link.is_thalweg && by_mirror(source.bounds(&topics, Moment::Latest { read_committed: true }).await?) != ends
        {
            return Ok(Some("for the source to end its open transactions".to_owned()));
        }
        let sealed = draining.iter().map(|(topic, _)| (topic.id, Vec::new()));
        advance(run, sealed.collect(), Stage::Draining, Stage::Sealed).await.map(|()| None)
    }
}

/// The first reason why a mirror does not have all of its source.
fn missing(mirror: &MirrorStatus, source_ends: Option<&Vec<Option<i64>>>) -> Option<String> {
    let name = &mirror.name;
    let Some(source_ends) = source_ends else { return Some(format!("for `{name}`, which the source lacks")) };
    source_ends.iter().zip(0..).find_map(|(source_end, index)| {
        let Some(partition) = mirror.partitions.get(index) else {
            return (*source_end != Some(0)).then(|| format!("for partition {index} of `{name}` to be added"));
        };
        match (&partition.stop, partition.end.zip(*source_end)) {
            (Some(stop), _) => Some(format!("for {name}-{index}, which is stopped: {stop}")),
            (None, None) => Some(format!("for the leaders of {name}-{index}")),
            (None, Some((end, source_end))) if end.offset == source_end => None,
            (None, Some((end, source_end))) => {
                Some(format!("for {name}-{index}, which ends at offset {} and its source at {source_end}", end.offset))
            }
        }
    })
}
