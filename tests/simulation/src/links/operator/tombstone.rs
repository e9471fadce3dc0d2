//! A key is deleted while a standby is away for longer than the source keeps tombstones.

use std::cell::Cell;
use std::rc::Rc;

use bytes::Bytes;
use thalweg_link::{Error, Result, Site as _, SourceCluster as _};
use thalweg_model::metadata::Command;
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::BatchBuilder;
use uuid::Uuid;

use super::watch::values;
use super::world;
use crate::clock::BEGIN;
use crate::links::site::SimSite;
use crate::links::sites::Sites;
use crate::links::{EAST, SITES_MAX, WEST};
use crate::model::{Records, Verdict};
use crate::operator::Cleanup;
use crate::run::HOSTS;

/// No workload writes it.
pub(super) const TOPIC: &str = "side-table";
const TOPIC_ID: Uuid = Uuid::from_u64_pair(1, 99);
const ERASED: &str = Records::EXPIRING_KEY;
/// The value that the model shows for a tombstone.
const TOMBSTONE: &str = "";
const LAST: &str = "last";
const PASSES_MAX: usize = 200;
const PASS_ROUNDS: usize = 5;

fn record(key: &str, value: Option<&str>) -> Bytes {
    let mut builder = BatchBuilder::new();
    builder.push(BEGIN, Some(key.as_bytes()), value.map(str::as_bytes), &[]).unwrap();
    builder.build().unwrap().freeze()
}

fn write(sites: &mut Sites, key: &'static str, value: Option<&'static str>) -> Verdict {
    sites.operate(EAST, move |site| async move { site.produce(TOPIC, record(key, value)).await })
}

pub(super) fn play(sites: &mut Sites) -> Verdict {
    create_topic(sites)?;
    write(sites, ERASED, Some(ERASED))?;
    write(sites, "kept", Some("kept"))?;
    await_copies(sites, "kept")?;

    sites.watch.as_mut().unwrap().may_lack_ties = true;
    sites.wire.isolated.set(Some(WEST));
    write(sites, ERASED, None)?;
    let tombstone = KafkaOffset(sites.records(EAST, TOPIC).end() - 1);
    compact_away(sites, tombstone)?;
    write(sites, LAST, Some(LAST))?;

    sites.wire.isolated.set(None);
    await_copies(sites, LAST)?;
    for site in 0..SITES_MAX {
        let values = values(&sites.records(site, TOPIC));
        if values.contains(LAST) && values.contains(ERASED) && !values.contains(TOMBSTONE) {
            return Err(format!("site {site} keeps a key whose tombstone it has missed"));
        }
    }
    (0..SITES_MAX).try_for_each(|site| delete_topic(sites, site))
}

fn create_topic(sites: &mut Sites) -> Verdict {
    let mut configs = Cleanup::Compaction.configs(300);
    configs.insert("delete.retention.ms".to_owned(), "1000".to_owned());
    let assignments = vec![vec![0, 1, 2]];
    let create = Command::CreateTopic { name: TOPIC.to_owned(), id: TOPIC_ID, internal: false, assignments, configs };

    sites.until("a topic is not created", |sites| {
        let exists = sites.runs[EAST].model.image().topic(TOPIC).is_some();
        if !exists {
            world::tell(&sites.runs[EAST], create.clone());
        }
        exists
    })
}

/// The end of a chain may stop when the middle starts over. It then tells so.
fn await_copies(sites: &mut Sites, value: &str) -> Verdict {
    sites.until("a compacted topic is not copied", |sites| {
        (0..SITES_MAX).all(|site| {
            let image = sites.runs[site].model.image();
            let mirror = image.topic(TOPIC).and_then(|topic| topic.mirror.as_ref());
            let is_stopped = site != WEST && mirror.is_some_and(|mirror| mirror.partitions[0].stop.is_some());
            is_stopped || values(&sites.records(site, TOPIC)).contains(value)
        })
    })
}

/// Writes further records until compaction has removed the tombstone at the source.
fn compact_away(sites: &mut Sites, tombstone: KafkaOffset) -> Verdict {
    let is_gone = Rc::new(Cell::new(false));
    for _ in 0..PASSES_MAX {
        write(sites, "busy", Some("busy"))?;
        (0..HOSTS.len()).try_for_each(|at| sites.runs[EAST].clean_up(at))?;
        sites.calm_rounds(PASS_ROUNDS)?;

        let found = Rc::clone(&is_gone);
        sites.operate(EAST, move |site| note_if_gone(site, tombstone, Rc::clone(&found)))?;
        if is_gone.get() {
            return Ok(());
        }
    }
    Err("compaction does not remove a tombstone".to_owned())
}

async fn note_if_gone(site: SimSite, offset: KafkaOffset, is_gone: Rc<Cell<bool>>) -> Result<()> {
    let own = site.own();
    let topic = own.topics(Some(&[TOPIC])).await?.pop().ok_or(Error::Moved)?;
    let batch = own.batch_at(&topic, &topic.partitions[0], offset).await?;
    is_gone.set(batch.is_some_and(|batch| batch.base_offset > offset || batch.records_count == 0));
    Ok(())
}

fn delete_topic(sites: &mut Sites, site: usize) -> Verdict {
    sites.until("a topic is not deleted", |sites| {
        let exists = sites.runs[site].model.image().topic(TOPIC).is_some();
        if exists {
            world::tell(&sites.runs[site], Command::DeleteTopic { id: TOPIC_ID });
        }
        !exists
    })
}
