//! What may have become of records that a share group read: none was given out again after it was done with, none was lost,
//! none was with two members at once, and none was given out more seldom than before.
//!
//! Times are those of the test: what a member was told, it was told between its question and its answer. So everything said here
//! was certainly so, and on a slow machine less is said.

use std::collections::BTreeMap;

/// Microseconds since the history began.
pub(crate) type Time = u64;

/// A record: its partition, and its offset.
pub(crate) type Name = (i32, i64);

/// A record was given to a member.
#[derive(Clone, Debug)]
pub(crate) struct Delivery {
    #[expect(dead_code, reason = "for whoever reads what went wrong")]
    pub(crate) member: u64,
    /// The question that it was the answer to.
    pub(crate) sent: Time,
    pub(crate) received: Time,
    pub(crate) count: i16,
    /// Until then it was certainly with the member, unless the broker fell.
    pub(crate) held_until: Time,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kind {
    Accept,
    Release,
    Reject,
}

/// How an acknowledgement was answered.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Answer {
    /// It may have been carried out.
    None,
    Done(Time),
    Refused,
}

/// What a member said of a record.
#[derive(Clone, Debug)]
pub(crate) struct Verdict {
    pub(crate) kind: Kind,
    /// Of the delivery that it is about.
    pub(crate) count: i16,
    pub(crate) answer: Answer,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Record {
    pub(crate) deliveries: Vec<Delivery>,
    pub(crate) verdicts: Vec<Verdict>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct History {
    pub(crate) records: BTreeMap<Name, Record>,
    /// When the broker was killed.
    pub(crate) kills: Vec<Time>,
}

impl Record {
    /// Whether the group may be done with it.
    pub(crate) fn is_settled(&self, delivery_count_max: i16) -> bool {
        let decided = |verdict: &Verdict| verdict.kind != Kind::Release && !matches!(verdict.answer, Answer::Refused);
        self.verdicts.iter().any(decided) || self.deliveries.iter().any(|it| it.count >= delivery_count_max)
    }
}

/// What is wrong; empty if nothing is. The partitions' ends say which records there are.
pub(crate) fn violations(history: &History, ends: &BTreeMap<i32, i64>, delivery_count_max: i16) -> Vec<String> {
    let mut found = Vec::new();
    for (partition, end) in ends {
        for offset in 0..*end {
            let name = (*partition, offset);
            match history.records.get(&name) {
                None => found.push(format!("{name:?} was never given out")),
                Some(record) if !record.is_settled(delivery_count_max) => {
                    found.push(format!("{name:?} is lost: {record:?}"));
                }
                Some(_) => {}
            }
        }
    }
    for (name, record) in &history.records {
        if ends.get(&name.0).is_none_or(|end| name.1 >= *end) {
            found.push(format!("{name:?} was never written"));
        }
        for complaint in complaints(record, &history.kills, delivery_count_max) {
            found.push(format!("{name:?} {complaint}: {record:?}"));
        }
    }
    found
}

fn complaints(record: &Record, kills: &[Time], delivery_count_max: i16) -> Vec<&'static str> {
    let mut found = Vec::new();
    let fell = |from: Time, until: Time| kills.iter().any(|kill| (from..=until).contains(kill));
    for later in &record.deliveries {
        if !(1..=delivery_count_max).contains(&later.count) {
            found.push("has a delivery count that cannot be");
        }
        for verdict in &record.verdicts {
            let Answer::Done(answered) = verdict.answer else { continue };
            if answered >= later.sent {
                continue;
            }
            match verdict.kind {
                Kind::Release if later.count <= verdict.count => found.push("was released and counts less"),
                Kind::Release => {}
                Kind::Accept | Kind::Reject => found.push("was done with and comes again"),
            }
        }
        for earlier in record.deliveries.iter().filter(|earlier| earlier.received < later.sent) {
            if fell(earlier.sent, later.received) {
                continue;
            }
            if later.count < earlier.count {
                found.push("counts less than before");
            }
            if later.received < earlier.held_until {
                found.push("is with two members");
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn delivery(sent: Time, count: i16, held_until: Time) -> Delivery {
        Delivery { member: 1, sent, received: sent + 5, count, held_until }
    }

    fn said(kind: Kind, count: i16, answer: Answer) -> Verdict {
        Verdict { kind, count, answer }
    }

    fn only(record: Record, kills: &[Time]) -> String {
        let history = History { records: BTreeMap::from([((0, 0), record)]), kills: kills.to_vec() };
        let found = violations(&history, &BTreeMap::from([(0, 1)]), 3);
        assert!(found.len() <= 1, "{found:?}");
        found.first().cloned().unwrap_or_default()
    }

    #[test]
    fn a_good_history_is_good() {
        let deliveries = vec![delivery(10, 1, 20), delivery(30, 2, 40), delivery(50, 2, 60)];
        let verdicts = vec![
            said(Kind::Release, 1, Answer::Done(25)),
            said(Kind::Accept, 2, Answer::Refused),
            said(Kind::Accept, 2, Answer::Done(58)),
        ];
        assert_eq!(only(Record { deliveries, verdicts }, &[]), "");
        // A broker that fell has forgotten who had what, and how often it was given out since the last answer.
        let deliveries = vec![delivery(10, 2, 90), delivery(30, 1, 40)];
        let verdicts = vec![said(Kind::Reject, 1, Answer::None)];
        assert_eq!(only(Record { deliveries, verdicts }, &[20]), "");
    }

    #[test]
    fn every_violation_is_found() {
        let accepted = said(Kind::Accept, 1, Answer::Done(20));
        let again =
            Record { deliveries: vec![delivery(10, 1, 15), delivery(30, 2, 40)], verdicts: vec![accepted.clone()] };
        assert!(only(again.clone(), &[25]).contains("done with and comes again"));
        let lost =
            Record { deliveries: vec![delivery(10, 2, 15)], verdicts: vec![said(Kind::Accept, 2, Answer::Refused)] };
        assert!(only(lost, &[]).contains("is lost"));
        let two = Record { deliveries: vec![delivery(10, 1, 90), delivery(30, 2, 40)], verdicts: Vec::new() };
        assert!(violations_of(&two).iter().any(|found| found.contains("with two members")));
        let less = Record { deliveries: vec![delivery(10, 2, 15), delivery(30, 1, 40)], verdicts: Vec::new() };
        assert!(violations_of(&less).iter().any(|found| found.contains("counts less than before")));
        let released = vec![said(Kind::Release, 1, Answer::Done(20)), said(Kind::Reject, 1, Answer::Done(40))];
        let uncounted = Record { deliveries: vec![delivery(10, 1, 15), delivery(30, 1, 35)], verdicts: released };
        assert!(only(uncounted, &[25]).contains("released and counts less"));
        let often = Record { deliveries: vec![delivery(10, 4, 15)], verdicts: Vec::new() };
        assert!(only(often, &[]).contains("cannot be"));
        let history = History { records: BTreeMap::from([((0, 0), Record::default())]), kills: Vec::new() };
        assert!(violations(&history, &BTreeMap::from([(0, 0)]), 3)[0].contains("never written"));
        assert!(violations(&History::default(), &BTreeMap::from([(0, 1)]), 3)[0].contains("never given out"));
    }

    fn violations_of(record: &Record) -> Vec<String> {
        let history = History { records: BTreeMap::from([((0, 0), record.clone())]), kills: Vec::new() };
        violations(&history, &BTreeMap::from([(0, 1)]), 3)
    }
}
