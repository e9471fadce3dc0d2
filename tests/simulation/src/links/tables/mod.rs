//! Iceberg tables (ADR 0092) of the linked topics at both sites, through storms, a failover and a failback.

mod reader;
mod site;

use std::collections::BTreeMap;

use thalweg_messages::table::{MODE, TableMode};
use thalweg_model::metadata::{Command, Table};
use thalweg_protocol::records::BatchView;
use thalweg_service::cluster::Cluster as _;

use self::reader::Rows;
pub(super) use self::site::{Lake, settings};
use super::sites::Sites;
use super::{EAST, Plot, TOPICS, Twist, WEST};
use crate::draw::{Draw, Feature, Features};
use crate::model::{Records, Verdict};

const STORM_STEPS_MAX: usize = 1000;
/// For each of [`TOPICS`].
const MODES: [TableMode; 2] = [TableMode::Append, TableMode::Upsert];

pub(super) fn play(sites: &mut Sites, draw: &Draw) -> Verdict {
    sites.wire.lake.get_or_init(|| Lake::new(draw.seed));
    sites.create_topics()?;
    sites.start_workload(EAST);
    sites.calm(40)?;
    ask_for_tables(sites, EAST)?;
    sites.create_link()?;
    for _ in 0..3 {
        sites.storm(STORM_STEPS_MAX)?;
        check_beside_writes(sites, EAST)?;
    }

    sites.follow()?;
    ask_for_tables(sites, WEST)?;
    check_beside_writes(sites, WEST)?;
    sites.fail_over()?;
    sites.start_workload(WEST);
    // The old site goes on alone, so its tables get rows that the failback takes away.
    sites.until("the old site's tables do not go on", |sites| has_passed(sites, EAST, WEST))?;
    check_beside_writes(sites, WEST)?;

    sites.fail_back()?;
    ask_for_tables(sites, EAST)?;
    check_beside_writes(sites, EAST)?;
    let is_corrected = table_of(sites, EAST, TOPICS[0])
        .is_some_and(|table| table.progress.events.iter().any(|event| event.text.contains("a failback")));
    if is_corrected { Ok(()) } else { Err("the failback has not corrected the table".to_owned()) }
}

/// Snapshots expire soon, so that files are deleted during the run. The simulation's links do not copy the mode.
fn ask_for_tables(sites: &mut Sites, site: usize) -> Verdict {
    sites.operate(site, async |site| {
        let image = site.image();
        let commands = TOPICS.into_iter().zip(MODES).map(|(name, mode)| {
            let settings = [
                (MODE, mode.name()),
                ("thalweg.table.snapshot.retention.ms", "1000"),
                ("thalweg.table.erase.ms", "2000"),
            ];
            let set = settings.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
            Command::SetTopicConfigs { id: image.topic(name).unwrap().id, set, unset: Vec::new() }
        });
        site.submit(commands.collect()).await
    })
}

fn table_of(sites: &Sites, site: usize, topic: &str) -> Option<Table> {
    sites.runs[site].model.image().tables.named.get(topic).map(|table| Table::clone(table))
}

/// Whether a site's first table has records beyond the other site's last fork.
fn has_passed(sites: &Sites, site: usize, forked: usize) -> bool {
    let fork = sites.runs[forked].model.image().topic(TOPICS[0]).unwrap().partitions[0].forks.last().unwrap().offset;
    table_of(sites, site, TOPICS[0]).is_some_and(|table| table.progress.ends[0].offset > fork.0)
}

/// Waits until both tables have reached one later cut, and compares them with their topics as of that cut.
fn check_beside_writes(sites: &mut Sites, site: usize) -> Verdict {
    let version = sites.runs[site].model.image().version;
    let tables = |sites: &Sites| TOPICS.map(|topic| table_of(sites, site, topic));
    let waited = sites.until("the tables do not reach a cut", |sites| match tables(sites) {
        [Some(one), Some(other)] => {
            let as_of_ms = one.progress.as_of_ms;
            let is_at_target = one.target.as_ref().is_some_and(|target| Some(target.taken_ms) == as_of_ms);
            one.progress.metadata_version > version && is_at_target && as_of_ms == other.progress.as_of_ms
        }
        _ => false,
    });
    waited.map_err(|what| format!("{:?}: {what}", tables(sites)))?;

    let mut transactions = Vec::new();
    for table in tables(sites).into_iter().flatten() {
        let records = sites.records(site, &table.name).before(table.progress.ends[0].offset);
        let mut found = sites.wire.lake.get().unwrap().rows(&table)?;
        let mut expected = expected_rows(&records, table.mode);
        if found.len() as u64 != table.progress.size.rows {
            return Err(format!(
                "the table {} counts {:?}, and has {} rows",
                table.name,
                table.progress.size,
                found.len()
            ));
        }

        // DeleteRecords does not wait for a table.
        let deleted_end = if table.mode == TableMode::Append { sites.deleted_end() } else { 0 };
        [&mut found, &mut expected].into_iter().for_each(|rows| rows.retain(|offset, _| *offset >= deleted_end));
        if found != expected {
            return Err(format!("at site {site}, the table {table:?} has {found:?} instead of {expected:?}"));
        }
        transactions
            .push(records.committed().into_iter().rfind(|record| record.is_transactional).map(|record| record.value));
    }
    match &transactions[..] {
        [one, other] if one == other => Ok(()),
        _ => Err(format!("at site {site}, the tables end with the transactions {transactions:?}")),
    }
}

fn expected_rows(records: &Records, mode: TableMode) -> Rows {
    let committed = records.committed().into_iter().map(|record| (record.offset, record.value));
    if mode == TableMode::Append {
        return committed.collect();
    }

    let mut latest = BTreeMap::new();
    for (offset, value) in committed {
        let batch = BatchView::first(records.batch_at(offset).unwrap()).unwrap();
        let record =
            batch.records(1 << 20).unwrap().map(Result::unwrap).find(|record| record.offset.0 == offset).unwrap();
        latest.extend(record.key.map(|key| (key, record.value.map(|_| (offset, value)))));
    }
    latest.into_values().flatten().collect()
}

fn check(seeds: std::ops::Range<u64>) {
    for seed in seeds {
        let mut draw = Draw::plain(seed, Features::of(&[Feature::Link, Feature::Transactions, Feature::Compaction]));
        draw.plot = Plot { twist: Twist::Tables, ..Plot::default() };
        if let Err(failure) = draw.run().verdict {
            panic!("seed {seed}: {failure}");
        }
    }
}

#[test]
fn tables_match_their_topics_through_elections_and_switches() {
    check(0..1);
}

#[test]
#[ignore = "long form: .ci/full planted"]
fn tables_outlast_many_storms() {
    check(1..16);
}
