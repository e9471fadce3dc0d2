//! A producer's unacknowledged batches for one partition, in order.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;

#[derive(Clone, Debug)]
pub(crate) struct Waiting {
    /// Sequence of its first record.
    pub(crate) first: u64,
    pub(crate) count: u64,
    pub(crate) bytes: Bytes,
    /// The batch is in flight.
    sent: bool,
}

#[derive(Default, Debug)]
pub(crate) struct Queue {
    waiting: VecDeque<Waiting>,
    /// The sequence of the next new record.
    next: u64,
    /// The start of the partition's current outage.
    down_since: Option<Duration>,
}

impl Queue {
    pub(crate) const fn next_sequence(&self) -> u64 {
        self.next
    }

    pub(crate) fn push(&mut self, count: u64, bytes: Bytes) {
        self.waiting.push_back(Waiting { first: self.next, count, bytes, sent: false });
        self.next += count;
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Whether all batches are in flight, so that a new one may follow.
    pub(crate) fn all_sent(&self) -> bool {
        self.waiting.iter().all(|batch| batch.sent)
    }

    /// Marks the next batch as in flight, and returns it. A failed batch waits until the later ones have responses, so
    /// that retries stay in order.
    pub(crate) fn take(&mut self) -> Option<Waiting> {
        let index = self.waiting.iter().position(|batch| !batch.sent)?;
        if self.waiting.iter().skip(index).any(|batch| batch.sent) {
            return None;
        }
        let batch = self.waiting.get_mut(index)?;
        batch.sent = true;
        Some(batch.clone())
    }

    /// Removes an acknowledged batch. Returns it, and the start of the outage that it ends.
    pub(crate) fn acknowledge(&mut self, first: u64) -> Option<(Waiting, Option<Duration>)> {
        let index = self.waiting.iter().position(|batch| batch.first == first)?;
        let batch = self.waiting.remove(index)?;
        Some((batch, self.down_since.take()))
    }

    /// Marks a batch for a retry.
    pub(crate) fn fail(&mut self, first: u64, now: Duration) {
        if let Some(batch) = self.waiting.iter_mut().find(|batch| batch.first == first) {
            batch.sent = false;
            self.down_since.get_or_insert(now);
        }
    }

    /// Marks all batches for a retry, because there is no connection.
    pub(crate) fn fail_all(&mut self, now: Duration) {
        self.waiting.iter_mut().for_each(|batch| batch.sent = false);
        if !self.waiting.is_empty() {
            self.down_since.get_or_insert(now);
        }
    }

    /// Marks the partition as unwritable, even if no batch waits.
    pub(crate) fn is_down(&mut self, now: Duration) {
        self.down_since.get_or_insert(now);
    }

    /// Marks the partition as having a leader. If no batch waits, no acknowledgement will end the outage, so it ends
    /// here and its start is returned.
    pub(crate) fn is_up(&mut self) -> Option<Duration> {
        if self.waiting.is_empty() { self.down_since.take() } else { None }
    }

    /// Whether all earlier batches are acknowledged.
    pub(crate) fn is_head(&self, first: u64) -> bool {
        self.waiting.front().is_some_and(|batch| batch.first == first)
    }

    pub(crate) const fn down_since(&self) -> Option<Duration> {
        self.down_since
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn queue() -> Queue {
        let mut queue = Queue::default();
        [10, 5, 5].into_iter().for_each(|count| queue.push(count, Bytes::new()));
        queue
    }

    fn taken(queue: &mut Queue) -> Vec<u64> {
        std::iter::from_fn(|| queue.take()).map(|batch| batch.first).collect()
    }

    #[test]
    fn batches_go_out_in_order_and_once() {
        let mut queue = queue();
        assert_eq!(queue.next_sequence(), 20);
        assert_eq!(taken(&mut queue), [0, 10, 15]);
        assert!(queue.all_sent());
        assert!(queue.is_head(0) && !queue.is_head(10));
        assert_eq!(queue.acknowledge(0).unwrap().0.count, 10);
        assert!(queue.is_head(10));
        assert!(queue.acknowledge(0).is_none());
    }

    #[test]
    fn a_failed_batch_waits_for_later_batches_in_flight() {
        let mut queue = queue();
        taken(&mut queue);
        queue.fail(0, Duration::from_secs(1));
        queue.fail(10, Duration::from_secs(2));
        assert_eq!(taken(&mut queue), [0; 0]);
        let (_, down_since) = queue.acknowledge(15).unwrap();
        assert_eq!(down_since, Some(Duration::from_secs(1)));
        assert_eq!(taken(&mut queue), [0, 10]);
    }

    #[test]
    fn an_outage_without_batches_ends_when_a_leader_is_found() {
        let mut queue = Queue::default();
        queue.is_down(Duration::from_secs(1));
        queue.is_down(Duration::from_secs(2));
        assert_eq!(queue.down_since(), Some(Duration::from_secs(1)));
        assert_eq!(queue.is_up(), Some(Duration::from_secs(1)));
        assert_eq!(queue.is_up(), None);
        queue.is_down(Duration::from_secs(3));
        queue.push(1, Bytes::new());
        assert_eq!(queue.is_up(), None, "something waits: down until it is acknowledged");
        assert_eq!(queue.acknowledge(0).unwrap().1, Some(Duration::from_secs(3)));
    }

    #[test]
    fn a_lost_connection_sends_everything_again() {
        let mut queue = queue();
        taken(&mut queue);
        queue.fail_all(Duration::from_secs(3));
        assert_eq!(queue.down_since(), Some(Duration::from_secs(3)));
        assert_eq!(taken(&mut queue), [0, 10, 15]);
    }
}
