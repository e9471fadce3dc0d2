//! A cut is one moment, and one partition's trouble stops no cut. A restore gives a state that existed.

use std::time::Duration;

use futures::FutureExt as _;
use thalweg_messages::link::{CutStep, GroupOffset, Stage};
use thalweg_messages::loss::LossKind;
use thalweg_messages::remote::RestorePoint;
use thalweg_replica::replication::cut::survey;

use crate::draw::{Draw, Feature, Features};
use crate::links::cuts::offered_ms;
use crate::links::sites::Sites;
use crate::links::{EAST, RESTORED_CUT, TOPICS, Twist, WEST};
use crate::model::Verdict;
use crate::run::HOSTS;

const TRIMMER: &str = "linked-trimmer";
/// Reads the first topic, and has its results in the second. It uses no transactions.
const BILLER: &str = "linked-biller";
/// Longer than a commit and its deletion, and shorter than a request's timeout.
const SLOW_UPLOAD_TIME: Duration = Duration::from_millis(1200);
const TRIMMED_CUTS: usize = 3;
const TRIMS_MAX: usize = 200;

/// A group deletes the records that it has read, as Kafka Streams does, while uploads are slow.
pub(super) fn trims(sites: &mut Sites) -> Verdict {
    let since = sites.next_cut(EAST)?.written;
    sites.store().upload_time.set(SLOW_UPLOAD_TIME);

    let mut later = Vec::new();
    for _ in 0..TRIMS_MAX {
        trim(sites)?;
        later = sites.cuts(EAST);
        later.retain(|cut| cut.written > since);
        if later.len() >= TRIMMED_CUTS {
            break;
        }
    }
    sites.store().upload_time.set(Duration::ZERO);

    let cut = sites.runs[EAST].any(&later).ok_or("no cut is taken while a group trims its topic")?;
    let records = sites.restore_cut(EAST, cut)?;
    sites.sheltered(WEST, |sites| {
        let start = sites.read_restored(WEST, RESTORED_CUT[0])?.from;
        let offset = sites.committed_offset(WEST, TRIMMER, RESTORED_CUT[0])?.unwrap_or(0);
        if start > offset {
            return Err(format!("the restored log starts at {start}, after its group's offset {offset}"));
        }
        if cut.is_whole { sites.check_moment(WEST, records) } else { Ok(()) }
    })
}

fn trim(sites: &mut Sites) -> Verdict {
    let offset = commit_end(sites, TRIMMER)?;
    sites.delete_records_before(offset);
    Ok(())
}

/// Returns the end of the first topic, which the group has committed.
fn commit_end(sites: &mut Sites, group: &'static str) -> Result<i64, String> {
    let offset = sites.records(EAST, TOPICS[0]).end();
    sites.operate(EAST, move |site| async move {
        let position = GroupOffset { offset, metadata: String::new(), has_epoch: false };
        let offsets = [(TOPICS[0].to_owned(), [(0, position)].into())].into();
        site.store_offsets(group, &offsets).await
    })?;
    Ok(offset)
}

/// The second site takes cuts of its mirrors, and the first restores one.
pub(super) fn standby(sites: &mut Sites) -> Verdict {
    sites.create_link()?;
    sites.repair_until(WEST, "no cut arrives", |sites| sites.is_in(WEST, Stage::Following) && sites.has_cut(WEST))?;
    let since = sites.next_cut(WEST)?.written;
    if sites.runs[EAST].random.one_in(2) {
        sites.delete_records();
    }
    sites.churn(40)?;
    sites.next_cut(WEST)?;

    let cut = sites.any_cut(WEST, since).unwrap();
    sites.restore_whole_cut(WEST, cut)
}

/// The second topic's only replica goes down, right after it has taken the results of some applications.
pub(super) fn offline_partition(sites: &mut Sites) -> Verdict {
    let host = sites.runs[EAST].below(HOSTS.len());
    sites.reassign(TOPICS[1], &[host])?;
    sites.until("the second topic stays empty", |sites| sites.records(EAST, TOPICS[1]).end() > 0)?;
    sites.fresh_cut(EAST)?;

    let has_transactions = sites.features.has(Feature::Transactions);
    if has_transactions {
        let count = |sites: &Sites| {
            sites.records(EAST, TOPICS[0]).committed().iter().filter(|record| record.is_transactional).count()
        };
        let before = count(sites);
        sites.until("no transaction commits", |sites| count(sites) > before)?;
    }
    let results_end = sites.records(EAST, TOPICS[1]).end();
    commit_end(sites, BILLER)?;
    sites.take_away(host)?;

    sites.churn(30)?;
    let written = sites.records(EAST, TOPICS[0]).end();
    sites.fresh_cut(EAST).map_err(|what| format!("beside an offline partition, {what}"))?;

    let source = RestorePoint { cluster: Some(EAST.to_string()), ..RestorePoint::default() };
    let (of_healthy, of_offline) = sites.sheltered(WEST, |sites| {
        sites.start()?;
        Ok::<_, String>((sites.plan(WEST, &source, 0)?, sites.plan(WEST, &source, 1)?))
    })?;
    let healthy_end = of_healthy.cut.unwrap().topics[0].partitions[0].1;
    if healthy_end < written || of_healthy.losses.kinds().contains(&LossKind::StalePartitions) {
        return Err(format!("an offline partition holds another at {healthy_end}, before {written}"));
    }

    // The operator accepts no loss, and so takes the offered cut if the plan has one.
    let at_ms = match offered_ms(&of_offline) {
        Some(offered_ms) => offered_ms,
        None if of_offline.losses.is_empty() => of_offline.cut.unwrap().taken_ms,
        None => return Err(format!("no whole cut is offered: {:?}", of_offline.remarks)),
    };
    let records = sites.restore_at(EAST, Some(at_ms))?.records;
    let has_billed = sites.sheltered(WEST, |sites| sites.committed_offset(WEST, BILLER, RESTORED_CUT[0]))?.is_some();
    if has_billed && records[1].end() < results_end {
        return Err(format!("a restore has a group's offset without its results up to {results_end}"));
    }
    sites.check_moment(WEST, records)?;

    sites.bring_back(host);
    sites.check_served()
}

/// A cut's uploads wait for that commit, so the cut would wait for the end of its own pause.
#[test]
fn a_restarted_leader_commits_its_log_start_during_a_pause() -> Verdict {
    let mut sites = Sites::new(&Draw::plain(1, Features::of(&[Feature::Tiering])));
    sites.is_sheltered = true;
    sites.set_up(Twist::None)?;
    let end = sites.await_upload(TOPICS[0])?;
    sites.delete_records_before(end);
    sites.calm_rounds(20)?;
    for at in 0..HOSTS.len() {
        sites.runs[EAST].on_cores(at, async |core| core.store.checkpoint().await.unwrap());
    }
    sites.calm_rounds(20)?;
    sites.runs[EAST].end_processes(false)?;

    let group = sites.partition(TOPICS[0]).group;
    let mut was_pending = false;
    sites.within(300, "the log start stays pending", &mut |sites| {
        let run = &sites.runs[EAST];
        let pause = CutStep::PauseDeletion { is_paused: true, compacted: Vec::new() };
        run.cores().for_each(|core| drop(survey(core, &pause).now_or_never().unwrap()));

        let mut logs = run.cores().filter_map(|core| core.store.log(group));
        let is_pending = logs.any(|log| log.borrow().pending_log_start().is_some());
        was_pending |= is_pending;
        run.leader(group).is_some() && !is_pending
    })?;
    assert!(was_pending, "the scenario needs a checkpoint after the deletion");
    Ok(())
}
