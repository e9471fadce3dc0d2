//! Finds where a partition must end, and which records that costs. Sans-IO.

use std::collections::BTreeMap;

use thalweg_protocol::records::{BatchHeader, BatchView, ControlRecord, Marker};
use thalweg_protocol::{KafkaOffset, ProducerId};

/// The first offset of each open transaction.
type Open = BTreeMap<ProducerId, KafkaOffset>;

/// Takes the batches in order, from an offset before which no transaction is open at `from`.
pub(crate) struct Scan {
    from: KafkaOffset,
    /// Records after a cut may stay, up to the first commit.
    ends_at_commit: bool,
    open: Open,
    /// The partition's future end, and the transactions that are open there.
    pub(crate) cut: Option<(KafkaOffset, Open)>,
    /// The marker of each transaction that is aborted after the cut, by its producer and first offset.
    aborted: BTreeMap<(ProducerId, KafkaOffset), KafkaOffset>,
}

impl Scan {
    pub(crate) const fn new(from: KafkaOffset, ends_at_commit: bool) -> Self {
        Self { from, ends_at_commit, open: Open::new(), cut: None, aborted: BTreeMap::new() }
    }

    pub(crate) fn add(&mut self, batch: &BatchView<'_>) {
        let (header, marker) = (batch.header, marker_of(batch));
        let (producer, base) = (header.producer_id, header.base_offset);
        if self.cut.is_none() && header.next_offset() > self.from {
            if !self.ends_at_commit {
                self.cut = Some((base.min(self.from), self.open.clone()));
            } else if marker == Some(Marker::Commit) && self.open.contains_key(&producer) {
                self.cut = Some((base, self.open.clone()));
            }
        }
        if let Some(marker) = marker {
            let first = self.open.remove(&producer).filter(|_| marker == Marker::Abort && self.cut.is_some());
            self.aborted.extend(first.map(|first| ((producer, first), base)));
        } else if header.attributes.is_transactional() && !header.attributes.is_control() {
            self.open.entry(producer).or_insert(base);
        }
    }

    /// After the last batch: if nothing is removed, the transactions that are open at the log's end are still aborted.
    pub(crate) fn end_at(&mut self, end: KafkaOffset) {
        self.cut.get_or_insert_with(|| (end, self.open.clone()));
    }

    pub(crate) fn open_at_cut(&self) -> impl Iterator<Item = ProducerId> {
        self.cut.iter().flat_map(|(_, open)| open.keys().copied())
    }

    /// After the last batch: the state of a batch's records, if consumers lose them by the cut.
    pub(crate) fn loss(&self, header: &BatchHeader) -> Option<&'static str> {
        let (offset, open_at_cut) = self.cut.as_ref().filter(|_| !header.attributes.is_control())?;
        let (producer, base) = (header.producer_id, header.base_offset);
        if !header.attributes.is_transactional() {
            return (base >= *offset).then_some("written");
        }
        let is_in = |open: &Open| open.get(&producer).is_some_and(|first| *first <= base);
        let last_abort = self.aborted.range((producer, KafkaOffset::ZERO)..=(producer, base)).next_back();
        let is_aborted = last_abort.is_some_and(|(_, marker)| base < *marker);
        let is_lost = (base >= *offset || is_in(open_at_cut)) && !is_aborted;
        is_lost.then_some(if is_in(&self.open) { "undecided" } else { "committed" })
    }
}

pub(crate) fn marker_of(batch: &BatchView<'_>) -> Option<Marker> {
    let mut records = batch.header.attributes.is_control().then(|| batch.records(batch.bytes.len()))?.ok()?;
    match ControlRecord::parse(&records.next()?.ok()?).ok()? {
        ControlRecord::TransactionEnd { marker, .. } => Some(marker),
        ControlRecord::Other { .. } => None,
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use thalweg_protocol::records::{BatchBuilder, control, stamp};
    use thalweg_protocol::{LeaderEpoch, ProducerEpoch, TimestampMs};

    use super::*;

    /// A word is a record of the transactional producer with that digit, a plain record, or a producer's marker.
    fn scan(log: &str, from: i64, ends_at_commit: bool) -> (Option<(i64, Vec<i64>)>, String) {
        let batches = log.split(' ').zip(0..).map(|(word, offset)| {
            let producer = ProducerId(word.trim_start_matches(['c', 'a']).parse().unwrap_or(-1));
            let mut batch = match word.chars().next().unwrap() {
                end @ ('c' | 'a') => {
                    let marker = if end == 'c' { Marker::Commit } else { Marker::Abort };
                    control::marker_batch(marker, 0, producer, ProducerEpoch(0), TimestampMs(1)).unwrap().to_vec()
                }
                first => {
                    let builder = BatchBuilder::new().with_producer(producer, ProducerEpoch(0), 0);
                    let mut builder = if first == '-' { builder } else { builder.transactional() };
                    builder.push(TimestampMs(1), None, None, &[]).unwrap();
                    builder.build().unwrap().to_vec()
                }
            };
            stamp(&mut batch, KafkaOffset(offset), LeaderEpoch(0));
            batch
        });
        let (batches, mut scan): (Vec<_>, _) = (batches.collect(), Scan::new(KafkaOffset(from), ends_at_commit));
        let views = || batches.iter().map(|batch| BatchView::first(batch).unwrap());
        views().for_each(|view| scan.add(&view));
        let losses = views().filter_map(|it| Some(format!("{}:{:.1}", it.header.base_offset, scan.loss(&it.header)?)));
        let cut = scan.cut.as_ref().map(|(offset, open)| (offset.0, open.values().map(|first| first.0).collect()));
        (cut, losses.collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn a_failover_keeps_the_records_up_to_the_first_commit_after_its_cut() {
        assert_eq!(scan("1 c1 2 - a2 3", 2, true), (None, String::new()));
        assert_eq!(scan("1 c1 1 2 - c1 - a2 3", 2, true), (Some((5, vec![2, 3])), "2:c 6:w 8:u".to_owned()));
    }

    #[test]
    fn a_failback_also_sets_aside_the_earlier_records_of_transactions_that_end_later() {
        assert_eq!(scan("1 2 - c1 a2 2 c2", 2, false), (Some((2, vec![0, 1])), "0:c 2:w 5:c".to_owned()));
    }
}
