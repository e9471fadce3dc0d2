//! The plan and the result of a promotion or a failover.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Serialize;
use thalweg_client::offsets::Moment;
use thalweg_messages::link::{
    CutKind, LeftBehind, LinkStatus, MirrorCut, Problem, Stage, SwitchKind, SwitchPlan, SwitchedTopic, set_aside,
};
use thalweg_messages::loss::Losses;
use thalweg_tools_base::consent::render;

use super::{FORKS_HINT, lines, status, time};
use crate::cluster::Cluster;
use crate::failure::Failure;
use crate::output::{Table, count, or_dash};

#[derive(Serialize)]
pub(super) struct Switched {
    link: String,
    took_ms: u64,
    /// The ages of the source's last answer and of the oldest cut, when the command began.
    silent_ms: Option<u64>,
    cut_age_ms: Option<u64>,
    /// An earlier command had promoted every mirror.
    was_finished: bool,
    partitions: Vec<Ended>,
    /// For a failover: each topic's cut.
    cuts: BTreeMap<String, MirrorCut>,
    /// The number of records in each topic that holds what a failover has removed.
    set_aside: BTreeMap<String, i64>,
    left_behind: BTreeMap<String, LeftBehind>,
    /// Those that the operator has accepted.
    losses: Losses,
    notes: Vec<String>,
    full_spaces: Vec<String>,
    problems: Vec<String>,
}

#[derive(Serialize)]
struct Ended {
    topic: String,
    partition: i32,
    /// The first offset that is not from the source.
    end: i64,
    /// The last known one.
    source_end: Option<i64>,
}

impl Switched {
    pub(super) fn read(
        cluster: &mut Cluster,
        kind: SwitchKind,
        plan: SwitchPlan,
        before: &LinkStatus,
        after: &LinkStatus,
        took: Duration,
    ) -> Result<Self, Failure> {
        let known: BTreeMap<_, _> =
            before.partitions().map(|(mirror, it)| ((&mirror.name, it.partition), it.source_end)).collect();
        let partitions = after.partitions().map(|(mirror, it)| {
            let end = it.end.unwrap_or_default().offset;
            let known = known.get(&(&mirror.name, it.partition)).copied().flatten();
            let source_end = known.max(it.source_end).map(|source_end| source_end.max(end));
            Ended { topic: mirror.name.clone(), partition: it.partition, end, source_end }
        });

        let cuts: BTreeMap<String, MirrorCut> =
            plan.topics.into_iter().filter_map(|topic| Some((topic.name, topic.cut?))).collect();
        let oldest_ms = cuts.values().try_fold(0, |oldest_ms: u64, cut| Some(oldest_ms.max(cut.age_ms?)));

        let mut left_behind = plan.left_behind;
        left_behind.extend(after.left_behind.clone());
        left_behind.retain(|topic, _| after.mirrors.iter().all(|it| it.name != after.spec.prefix.clone() + topic));

        Ok(Self {
            link: after.spec.name.clone(),
            took_ms: took.as_millis() as u64,
            silent_ms: before.silent_ms,
            cut_age_ms: if cuts.is_empty() { before.cut_age_ms } else { oldest_ms },
            was_finished: !before.mirrors.is_empty() && is_promoted(before),
            partitions: partitions.collect(),
            cuts,
            set_aside: count_set_aside(cluster, after)?,
            left_behind,
            losses: plan.losses,
            notes: plan.notes,
            full_spaces: plan.full_spaces.into_iter().collect(),
            problems: after.problems.iter().filter(|problem| is_about_result(problem, kind)).cloned().collect(),
        })
    }

    /// The first topic that has stayed behind although the link should have copied it.
    pub(super) fn unintended(&self) -> Option<&str> {
        self.left_behind.iter().find(|(_, left)| !left.is_intended).map(|(topic, _)| topic.as_str())
    }

    /// The reason that some groups still lack their offsets.
    pub(super) fn owed_offsets(&self) -> Option<&String> {
        self.problems.iter().find(|line| Problem::is_among(line, &[Problem::OwedOffsets]))
    }

    pub(super) fn text(&self, kind: SwitchKind) -> String {
        let mut table = Table::new(["TOPIC", "PARTITION", "COPIED UP TO", "SOURCE'S LAST KNOWN END"]);
        for it in &self.partitions {
            table.row([it.topic.clone(), it.partition.to_string(), it.end.to_string(), or_dash(it.source_end)]);
        }

        let (verb, mut remarks) = match kind {
            SwitchKind::Promotion { .. } => ("promoted", Vec::new()),
            SwitchKind::Failover { .. } if self.was_finished => {
                ("found", vec!["every mirror was promoted before this command".to_owned()])
            }
            SwitchKind::Failover { .. } => ("failed over", [self.ages(), vec![FORKS_HINT.to_owned()]].concat()),
        };
        remarks.extend(self.set_aside.iter().map(|(topic, records)| {
            format!("`{topic}` has {} from this or an earlier switch", count(records.unsigned_abs(), "record"))
        }));
        remarks.extend(self.notes.iter().cloned());

        let partitions = count(self.partitions.len() as u64, "partition");
        let exception = if self.full_spaces.is_empty() { "" } else { ", except to a full space" };
        let last = format!("{verb} {partitions} in {}; producers can write here{exception}\n", time(self.took_ms));
        let warnings =
            left_behind_text(&self.left_behind) + &lines("! ", &self.problems) + &lines("! ", &self.full_spaces);
        [table.render(), "\n".to_owned(), lines("", &remarks), warnings, render(&self.losses), last].concat()
    }

    fn ages(&self) -> Vec<String> {
        let heard = self.silent_ms.map_or("is unknown".to_owned(), |ms| format!("was {} old", time(ms)));
        let mut remarks = vec![format!("the last sign of the source {heard}")];

        let in_order = self.cuts.values().filter(|cut| cut.hold.is_none() && cut.kind.is_exact());
        let usual_ms = if self.cuts.is_empty() { self.cut_age_ms } else { in_order.filter_map(|cut| cut.age_ms).max() };
        match usual_ms {
            Some(ms) => {
                remarks.push(format!("transactions and group offsets are as of a cut that was {} old", time(ms)))
            }
            None if self.cuts.is_empty() => {
                remarks.push("there is no cut, so a transaction may be here in part".to_owned())
            }
            None => {}
        }
        remarks.extend(self.cuts.iter().filter_map(|(topic, cut)| exception(topic, cut)));
        remarks
    }
}

/// The source's silence is no news after a failover, and topics without a mirror have their own lines.
fn is_about_result(problem: &str, kind: SwitchKind) -> bool {
    let is_lacking = Problem::is_among(problem, &Problem::STATE) || Problem::is_among(problem, &Problem::SETTINGS);
    let is_expected = matches!(kind, SwitchKind::Failover { .. }) && problem.contains("cannot connect");
    is_lacking && !is_expected
}

/// The remark on a topic that does not have the source's latest cut.
fn exception(topic: &str, cut: &MirrorCut) -> Option<String> {
    let hold = cut.hold.as_ref().map(|hold| format!("; `{}` holds it back: {}", hold.topic, hold.reason));
    match (cut.age_ms, cut.kind) {
        (None, _) | (_, CutKind::Loose) => Some(format!(
            "`{topic}`: there is no cut, so a transaction may be here in part{}",
            hold.unwrap_or_default()
        )),
        (_, CutKind::Deleted) => Some(format!(
            "`{topic}`: the source has deleted it, so it keeps all that has arrived{}",
            hold.unwrap_or_default()
        )),
        (Some(ms), CutKind::Exact) => hold.map(|hold| format!("`{topic}`: its cut is {} old{hold}", time(ms))),
    }
}

fn left_behind_text(topics: &BTreeMap<String, LeftBehind>) -> String {
    let texts = topics.iter().map(|(topic, left)| format!("the source's `{topic}` stays behind: {}", left.reason));
    lines("! ", &texts.collect::<Vec<_>>())
}

pub(super) fn plan_text(plan: &SwitchPlan, kind: SwitchKind) -> String {
    let mut remarks = plan.notes.clone();
    let table = match kind {
        SwitchKind::Promotion { .. } => {
            let mut table = Table::new(["TOPIC"]);
            plan.topics.iter().for_each(|topic| table.row([topic.name.clone()]));
            table
        }
        SwitchKind::Failover { .. } => {
            remarks.extend(plan.topics.iter().filter_map(|topic| exception(&topic.name, topic.cut.as_ref()?)));
            if plan.topics.iter().all(|topic| topic.cut.is_none()) {
                remarks.push("there is no cut, so a transaction may be here in part".to_owned());
            }
            let mut table = Table::new(["TOPIC", "CUT'S AGE", "OFFSETS AFTER THE CUT", "RECORDS TO SET ASIDE"]);
            plan.topics.iter().for_each(|topic| table.row(failover_row(topic)));
            table
        }
    };

    let last = "this is only the plan: nothing was changed\n".to_owned();
    let warnings = left_behind_text(&plan.left_behind) + &lines("! ", &Vec::from_iter(plan.full_spaces.clone()));
    [table.render(), "\n".to_owned(), lines("", &remarks), warnings, render(&plan.losses), last].concat()
}

fn failover_row(topic: &SwitchedTopic) -> [String; 4] {
    let set_aside = topic.set_aside.map_or("not counted".to_owned(), |records| records.to_string());
    [topic.name.clone(), status::cut_age(topic.cut.as_ref()), topic.offsets_after_cut.to_string(), set_aside]
}

pub(super) fn is_promoted(status: &LinkStatus) -> bool {
    status.partitions().all(|(mirror, it)| mirror.stage == Stage::Promoted && it.finished == Some(mirror.stage))
}

fn count_set_aside(cluster: &mut Cluster, status: &LinkStatus) -> Result<BTreeMap<String, i64>, Failure> {
    let mut counts = BTreeMap::new();
    let names: BTreeSet<String> = status.mirrors.iter().map(|mirror| set_aside::name_for(&mirror.name)).collect();
    let all = cluster.topics()?;
    let topics: Vec<_> = all.iter().filter(|topic| names.contains(&topic.name)).collect();
    let ends = cluster.offsets_of(&topics, Moment::Latest { read_committed: false });
    for topic in topics {
        counts.insert(topic.name.clone(), ends.of(&topic.name)?.get(0).unwrap_or_default());
    }
    Ok(counts)
}
