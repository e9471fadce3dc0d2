//! Why a group lags, which records its lag omits, and what to do. No I/O.

use thalweg_admin::groups::lag::{GroupLag, PartitionLag, Stretch};
use thalweg_admin::groups::members::Described;

use super::observations::Progress;
use crate::problem::ASK_FOR_RIGHTS;
use crate::ui::Tone;
use crate::ui::format::{amount, count, duration, some};

/// A lag that the group reads within this time is the distance between its commits.
const NORMAL_SECONDS: f64 = 10.0;

type Diagnosis = (Tone, String, String);

pub(super) fn is_rebalancing(state: &str) -> bool {
    ["PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling", "NotReady"].contains(&state)
}

/// With `has_hidden`, the group may also read topics that the visitor may not see.
pub(super) fn diagnose(
    group: &Described,
    lag: &GroupLag,
    progress: Option<&Progress>,
    has_hidden: bool,
) -> Vec<Diagnosis> {
    let hidden = has_hidden.then(|| {
        let cause = "The group may read topics that you may not see. Its lag in those is left out.";
        (Tone::Plain, cause.to_owned(), ASK_FOR_RIGHTS.to_owned())
    });
    let mut found: Vec<_> =
        [deleted_unread(lag), beyond_end(lag), without_commit(lag), hidden].into_iter().flatten().collect();
    if has_hidden && lag.partitions.iter().all(|it| it.lag.is_none() && it.error.is_none()) {
        return found;
    }

    let of_lag = cause_of_lag(group, lag, progress);
    // Good news about the lag would be about a part of the records only.
    if found.is_empty() || !matches!(of_lag, (Tone::Good, ..)) {
        found.insert(0, of_lag);
    }
    found
}

fn deleted_unread(lag: &GroupLag) -> Option<Diagnosis> {
    let (records, places) = summed(&lag.deleted_unread)?;
    let cause = format!("The group has missed {records} of {places}: they were deleted before it read them.");
    let advice = "Its members go on where their `auto.offset.reset` says. Compare the topic's retention with the group's pauses.";
    Some((Tone::Bad, cause, advice.to_owned()))
}

fn beyond_end(lag: &GroupLag) -> Option<Diagnosis> {
    let ahead =
        some(lag.partitions.iter().filter(|row| row.end_offset.is_some() && row.committed > row.end_offset).map(name));
    let advice = "The log has lost records, or the offset was set by hand. Reset it, or the group can skip records.";
    (!ahead.is_empty())
        .then(|| (Tone::Bad, format!("The group's offset is beyond the end of {ahead}."), advice.to_owned()))
}

fn without_commit(lag: &GroupLag) -> Option<Diagnosis> {
    let (records, places) = summed(&lag.without_commit)?;
    let cause = format!("The group has no commit in {places}, so its lag omits {records}.");
    let advice = "A member is stuck at its first record there, has begun at the end, or does not read that partition.";
    Some((Tone::Warn, cause, advice.to_owned()))
}

/// The number of their records, and their partitions. `None` if there are none.
fn summed(stretches: &[Stretch]) -> Option<(String, String)> {
    let records: i128 = stretches.iter().map(|stretch| i128::from(stretch.records)).sum();
    let places = stretches.iter().map(|stretch| format!("`{}-{}`", stretch.topic, stretch.partition));
    (records > 0).then(|| (count(records, "record"), some(places)))
}

fn awaiting<'a>(tone: Tone, transactions: impl Iterator<Item = &'a Stretch>) -> Option<Diagnosis> {
    let places =
        some(transactions.map(|open| format!("`{}-{}` at offset {}", open.topic, open.partition, open.offset)));
    let advice =
        "With `read_committed` it goes on when the producer commits or aborts. Access lists the open transactions.";
    (!places.is_empty())
        .then(|| (tone, format!("The group waits at an open transaction in {places}."), advice.to_owned()))
}

fn cause_of_lag(group: &Described, lag: &GroupLag, progress: Option<&Progress>) -> Diagnosis {
    let (records, lagging) = (count(lag.lag, "record"), || lag.partitions.iter().filter(|it| it.lag > Some(0)));
    let says = |tone, cause: String, advice: &str| (tone, cause, advice.to_owned());
    let unknown = some(lag.partitions.iter().filter(|it| it.error.is_some()).map(name));
    if !unknown.is_empty() {
        return says(
            Tone::Bad,
            format!("The group cannot read {unknown}: no leader responds."),
            "The overview shows failed nodes.",
        );
    }
    if is_rebalancing(&group.state) {
        let advice = "That takes seconds. If it goes on, a member keeps crashing or exceeds `max.poll.interval.ms`.";
        return says(Tone::Warn, format!("The group is rebalancing, and lags by {records}."), advice);
    }
    if lag.partitions.iter().all(|it| it.lag.is_none()) {
        return says(Tone::Plain, "The group has committed no offsets, so its lag is unknown.".to_owned(), "");
    }
    if lag.lag == 0 {
        return says(Tone::Good, "The group has read everything.".to_owned(), "");
    }
    if group.members.is_empty() && progress.is_none_or(|progress| !progress.is_steady) {
        let advice = "Start its consumers. If it is no longer needed, delete it.";
        return says(Tone::Warn, format!("The group lags by {records} because it has no member."), advice);
    }
    let is_unread = |it: &&PartitionLag| !group.members.iter().any(|member| member.reads(&it.topic, it.partition));
    if !group.members.is_empty() && lagging().all(|it| is_unread(&it)) {
        let advice =
            "Its members no longer subscribe to that topic. `thalweg group delete-offsets` removes old offsets.";
        return says(Tone::Warn, format!("No member reads {}.", some(lagging().filter(is_unread).map(name))), advice);
    }
    match progress {
        Some(progress) => by_progress(lag, progress),
        None => awaiting(Tone::Plain, lag.awaited_transactions()).unwrap_or_else(|| at_first_sight(lag)),
    }
}

fn at_first_sight(lag: &GroupLag) -> Diagnosis {
    let worst =
        lag.partitions.iter().find(|it| lag.partitions.len() > 1 && it.lag.unwrap_or(0) as f64 >= lag.lag as f64 * 0.9);
    let place = worst.map(|worst| format!(", nearly all of it in {}", name(worst))).unwrap_or_default();
    let cause = format!("The group lags by {}{place}.", count(lag.lag, "record"));
    (Tone::Plain, cause, "Watching whether it moves. Keep this page open for 10 seconds.".to_owned())
}

fn by_progress(lag: &GroupLag, progress: &Progress) -> Diagnosis {
    let moved = || lag.partitions.iter().zip(&progress.partitions).filter_map(|(it, moved)| Some((it, (*moved)?)));
    // Its lag is older than the observation.
    let stuck = moved().filter(|(it, (read, arrived))| *read == 0 && it.lag.unwrap_or(0) > *arrived);
    let (stuck, time): (Vec<_>, _) = (stuck.map(|(it, _)| it).collect(), duration(progress.seconds.round()));
    let is_stuck = |open: &&Stretch| {
        stuck.binary_search_by_key(&(&open.topic, open.partition), |row| (&row.topic, row.partition)).is_ok()
    };
    if let Some(waiting) = awaiting(Tone::Bad, lag.awaited_transactions().filter(is_stuck)) {
        return waiting;
    }

    let (read, arrived) = moved().fold((0, 0), |(a, b), (_, (read, arrived))| (a + read.max(0), b + arrived));
    let (read, arrived) = (read as f64 / progress.seconds, arrived as f64 / progress.seconds);
    let rates = format!("it reads {} records/s, and {} arrive", amount(read), amount(arrived));
    let (tone, cause, advice) = match stuck.as_slice() {
        [one] if lag.partitions.len() > 1 => (
            Tone::Bad,
            format!("One partition is stuck: {} has not moved for {time}.", name(one)),
            format!(
                "Look at {}, and at the record at offset {}.",
                one.client_id.as_ref().map_or_else(|| "its consumer".to_owned(), |client| format!("client `{client}`")),
                one.committed.unwrap_or(0)
            ),
        ),
        [_, ..] if read == 0.0 => (
            Tone::Bad,
            format!("The group is stuck: it has committed nothing for {time}."),
            "Look at its members' logs. One that has died stays a member until its session times out.".to_owned(),
        ),
        [_, ..] => (
            Tone::Bad,
            format!("{} are stuck, and have not moved for {time}.", count(stuck.len(), "partition")),
            format!("Look at the members that read {}.", some(stuck.iter().copied().map(name))),
        ),
        [] if read == 0.0 => return at_first_sight(lag),
        [] if lag.lag as f64 <= read * NORMAL_SECONDS => {
            (Tone::Good, "The group keeps up. Its lag is the distance between its commits.".to_owned(), String::new())
        }
        [] if read <= arrived => (
            Tone::Warn,
            format!("The group is too slow: {rates}."),
            "Add members, up to one for each partition, or make them faster.".to_owned(),
        ),
        [] => (
            Tone::Plain,
            format!("The group is catching up: {rates}."),
            format!("At this rate it needs {}.", duration((lag.lag as f64 / (read - arrived)).ceil())),
        ),
    };
    // A member commits no offset after aborted records, so it can wait well before the transaction.
    match lag.after_open_transaction.iter().find(is_stuck) {
        Some(open) => {
            (tone, cause, format!("{advice} It may also wait for the open transaction at offset {}.", open.offset))
        }
        None => (tone, cause, advice),
    }
}

fn name(partition: &PartitionLag) -> String {
    format!("`{}-{}`", partition.topic, partition.partition)
}

#[cfg(test)]
mod tests {
    use thalweg_admin::groups::members::{Assigned, Member};

    use super::*;

    /// Each partition has its lag, and the records that were read and that arrived in 10 s.
    fn cause(state: &str, assigned: &[i32], partitions: &[(i64, Option<(i64, i64)>)]) -> String {
        let member = Member {
            member: "m".to_owned(),
            instance_id: None,
            client_id: "c".to_owned(),
            host: String::new(),
            epoch: None,
            assigned: vec![Assigned { topic: "t".to_owned(), partitions: assigned.to_vec() }],
            subscribed: None,
        };
        let group = Described {
            group: "g".to_owned(),
            kind: "Classic".to_owned(),
            state: state.to_owned(),
            protocol: None,
            assignor: None,
            epoch: None,
            assignment_epoch: None,
            coordinator: 1,
            members: (state != "Empty").then_some(member).into_iter().collect(),
        };
        let rows = (0..).zip(partitions).map(|(partition, (lag, _))| PartitionLag {
            topic: "t".to_owned(),
            partition,
            committed: Some(0),
            committed_leader_epoch: None,
            metadata: None,
            end_offset: Some(*lag),
            lag: Some(*lag),
            member: None,
            client_id: None,
            host: None,
            error: None,
        });
        let total = partitions.iter().map(|(lag, _)| lag).sum();
        let lag = GroupLag {
            group: "g".to_owned(),
            state: state.to_owned(),
            lag: total,
            partitions: rows.collect(),
            ..GroupLag::default()
        };
        let is_steady = partitions.iter().any(|(_, moved)| moved.is_some_and(|(read, _)| read > 0));
        let progress =
            Progress { seconds: 10.0, is_steady, partitions: partitions.iter().map(|(_, moved)| *moved).collect() };
        cause_of_lag(&group, &lag, progress.partitions.iter().any(Option::is_some).then_some(&progress)).1
    }

    #[test]
    fn each_cause_is_told_from_the_others() {
        for (state, assigned, partitions, words) in [
            ("Stable", &[0][..], &[(0, None)][..], "has read everything"),
            ("Empty", &[], &[(5, None)], "has no member"),
            ("Empty", &[], &[(5, Some((100, 100)))], "keeps up"),
            ("PreparingRebalance", &[], &[(5, None)], "is rebalancing"),
            ("Stable", &[0], &[(0, None), (5, None)], "No member reads `t-1`"),
            ("Stable", &[0, 1], &[(1, None), (99, None)], "nearly all of it in `t-1`"),
            ("Stable", &[0, 1], &[(3, Some((50, 50))), (99, Some((0, 50)))], "One partition is stuck: `t-1`"),
            ("Stable", &[0, 1], &[(3, Some((50, 50))), (1, Some((0, 1)))], "keeps up"),
            ("Stable", &[0], &[(100_000, Some((0, 100_000)))], "The group lags by"),
            ("Stable", &[0, 1], &[(9, Some((0, 0))), (9, Some((0, 5)))], "committed nothing"),
            ("Stable", &[0], &[(5000, Some((100, 300)))], "too slow: it reads 10 records/s, and 30 arrive"),
            ("Stable", &[0], &[(5000, Some((300, 100)))], "catching up"),
        ] {
            let cause = cause(state, assigned, partitions);
            assert!(cause.contains(words), "{cause} lacks {words}");
        }
    }
}
