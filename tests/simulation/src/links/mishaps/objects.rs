//! An object is deleted only by a committed decision, and what a cut names is there.

use crate::draw::{Draw, Feature};
use crate::links::contents::StoredCut;
use crate::links::sites::{Sites, seed_of};
use crate::links::{EAST, TOPICS, WEST, leader_of};
use crate::machine::Machine;
use crate::model::Verdict;

/// Enough for several collections, and for unnamed objects to outlast their retention.
const RIVALRY_ROUNDS: usize = 100;
/// Enough for elections, an audit and an upload.
const AUDIT_ROUNDS_MAX: usize = 400;
/// Retention can empty a topic for a while.
const EMPTY_CUTS_MAX: usize = 8;

/// Earlier snapshots of all drives are started beside the cluster. The copy lacks the later objects, and deletes the
/// records of the earlier ones.
pub(super) fn older_copy(sites: &mut Sites, draw: &Draw) -> Verdict {
    let copied_end = sites.await_upload(TOPICS[0])?;
    sites.runs[EAST].end_processes(false)?;
    let mut copy = draw.cluster(seed_of(draw, WEST));
    copy.machines = sites.runs[EAST].machines.iter().map(Machine::copy).collect();
    copy.model = sites.runs[EAST].model.clone();

    sites.churn(60)?;
    sites.await_upload(TOPICS[0])?;
    for (machine, original) in copy.machines.iter_mut().zip(&sites.runs[EAST].machines) {
        machine.clock = original.clock.clone();
    }

    let unused = std::mem::replace(&mut sites.runs[WEST], copy);
    sites.wire.has_twins.set(true);
    sites.active = EAST..WEST + 1;
    sites.until("the copy does not start", |sites| leader_of(&sites.runs[WEST], TOPICS[0]).is_some())?;
    sites.calm(RIVALRY_ROUNDS / 2)?;
    if let Some(leader) = leader_of(&sites.runs[WEST], TOPICS[0]) {
        leader.delete_records(sites.partition(TOPICS[0]).group, thalweg_protocol::KafkaOffset(copied_end));
    }
    sites.calm_rounds(RIVALRY_ROUNDS)?;

    sites.runs[WEST] = unused;
    sites.wire.has_twins.set(false);
    sites.wire.drop_calls(WEST);
    sites.active = EAST..WEST;
    sites.check_served().map_err(|what| format!("beside an older copy, {what}"))?;

    if sites.features.has(Feature::Backups) {
        let cut = sites.fresh_cut(EAST)?;
        sites.restore_whole_cut(EAST, cut)?;
    }
    Ok(())
}

/// A segment's object or a page vanishes, while the drives have its records. Each node audits its lists at its start.
pub(super) fn lost_object(sites: &mut Sites) -> Verdict {
    let topic = sites.runs[EAST].any(&TOPICS).unwrap();
    sites.await_upload(topic)?;
    let store = sites.store();
    let listed = store.contents.borrow().objects_of(&sites.list(topic).unwrap());
    let listed = listed.map_err(|gone| format!("the store lacks {gone}"))?;

    let lost = sites.runs[EAST].any(&listed).unwrap();
    store.contents.borrow_mut().remove(&lost.to_string());
    sites.runs[EAST].end_processes(false)?;
    sites.within(AUDIT_ROUNDS_MAX, &format!("the lost {lost} of {topic} is not uploaded again"), &mut |sites| {
        sites.list(topic).is_some_and(|list| store.contents.borrow().objects_of(&list).is_ok())
    })?;

    sites.settle()?;
    let cut = sites.fresh_cut(EAST)?;
    sites.restore_whole_cut(EAST, cut)
}

/// The cuts before the newest, once one of them has records. A restore refuses to fall back on a cut without any.
fn earlier_cuts(sites: &mut Sites) -> Result<Vec<StoredCut>, String> {
    for _ in 0..EMPTY_CUTS_MAX {
        sites.fresh_cut(EAST)?;
        sites.await_upload(TOPICS[0])?;
        sites.fresh_cut(EAST)?;

        let mut cuts = sites.cuts(EAST);
        cuts.pop();
        if cuts.iter().any(|cut| cut.has_records) {
            return Ok(cuts);
        }
    }
    Err("no cut has records of both topics".to_owned())
}

/// The cluster is gone. The replica of its bucket has the last cuts, and lacks their objects.
pub(super) fn lagging_bucket(sites: &mut Sites) -> Verdict {
    let cuts = earlier_cuts(sites)?;
    let with_records: Vec<_> = cuts.iter().copied().filter(|cut| cut.has_records).collect();
    let whole = sites.runs[EAST].any(&with_records).unwrap();
    sites.store().contents.borrow_mut().remove_objects_after(whole.written);

    let dates_ms = sites.restore_at(EAST, None)?.dates_ms;
    let is_too_old = |date_ms: &i64| cuts.iter().any(|cut| cut.taken_ms == *date_ms && cut.written < whole.written);
    if dates_ms.iter().any(is_too_old) {
        return Err(format!("the restore takes the cuts of {dates_ms:?}, although {whole:?} is whole"));
    }
    Ok(())
}
