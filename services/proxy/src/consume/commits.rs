//! An instance's commits (ADR 0075).
//!
//! **Invariant:** an automatic commit stores progress, or a start that the group lacks. A position that was only looked
//! up or set replaces no offset until the instance has read from that partition. After that a seek counts as progress,
//! so records to which a client has gone back come to its successor too.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use thalweg_client::consumer::Cursor;
use thalweg_client::fetch::Position;
use thalweg_client::group::{Commit, Participant};
use thalweg_messages::relay::NO_OFFSET;

use super::instance::{Instance, Standing, State};
use super::{ConsumedPartition, Positions, by_topic};
use crate::error::{Code, Error, Result};
use crate::limits::OFFSETS_AT_ONCE;

/// Offsets that no member subscribes to expire after `offsets.retention.minutes`, which is at least 1.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(20);
const FIRST_POSITION: Position = Position { offset: 0, epoch: None };

pub(super) struct Commits {
    /// The group's offsets in the instance's partitions, as it has last read or written them.
    pub(super) known: Positions,
    /// The partitions whose positions the client has set.
    pub(super) sought: BTreeSet<ConsumedPartition>,
    /// The positions that were not committed, because another consumer or an operator had committed meanwhile.
    pub(super) overtaken: Positions,
    /// The partitions whose topics were deleted while the instance had them.
    pub(super) deleted: BTreeSet<ConsumedPartition>,
    /// Why the commit before the present rebalance has failed.
    pub(super) failure: Option<Error>,
    renewed: Instant,
}

/// The pages that a commit covers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cover {
    Sent,
    Confirmed,
    /// Another instance may have taken over.
    Nothing,
}

impl Commits {
    pub(super) fn new() -> Self {
        Self {
            known: Positions::new(),
            sought: BTreeSet::new(),
            overtaken: Positions::new(),
            deleted: BTreeSet::new(),
            failure: None,
            renewed: Instant::now(),
        }
    }
}

impl Instance {
    const fn may_commit_itself(&self, state: &State) -> bool {
        self.settings.commits_itself && matches!(state.standing, Standing::Settled(_))
    }

    pub(super) async fn commit_before_poll(&self, state: &mut State) -> Result<()> {
        if !self.may_commit_itself(state) {
            return Ok(());
        }
        state.renew_offsets().await?;
        state.commit(state.progress(Cover::Confirmed)).await
    }

    pub(super) async fn commit_starts(&self, state: &mut State) -> Result<()> {
        if self.may_commit_itself(state) { state.commit_starts().await } else { Ok(()) }
    }

    /// Another instance may get a new partition, and not know that it is new. Its `auto.offset.reset` may differ.
    pub(super) async fn commit_beginnings(&self, state: &mut State, new: &[ConsumedPartition]) -> Result<()> {
        if !self.may_commit_itself(state) || !state.reader.resets() {
            return Ok(());
        }
        let lacking = new.iter().filter(|topic_partition| !state.commits.known.contains_key(topic_partition));
        let beginnings = lacking.map(|topic_partition| (topic_partition.clone(), FIRST_POSITION)).collect();
        state.commit_unless_changed(beginnings).await
    }

    /// For partitions that are given up. A failure leaves their records to be read again.
    pub(super) async fn commit_at_end(&self, state: &mut State, cover: Cover) -> Result<()> {
        let Err(error) = self.try_commit_at_end(state, cover).await else { return Ok(()) };
        tracing::warn!(
            group = self.group,
            why = error.message,
            "the proxy cannot commit, so records will be read again"
        );
        // In a rebalance, clients must expect that.
        if error.code == Code::WrongState && state.membership.is_some() {
            return Ok(());
        }
        Err(error.within(
            "The partitions are given up, but their last records will come again, because the commit has failed",
        ))
    }

    async fn try_commit_at_end(&self, state: &mut State, cover: Cover) -> Result<()> {
        if !self.may_commit_itself(state) {
            return Ok(());
        }
        let progress = state.progress(cover);
        if state.membership.is_some() {
            state.commit(progress).await?;
        } else {
            // No generation keeps an abandoned instance from setting its successor back.
            state.commit_unless_changed(progress).await?;
        }
        let new = self.new_partitions(state);
        self.commit_beginnings(state, &new).await
    }
}

impl State {
    fn positions(&self, cover: Cover) -> Positions {
        let mut positions = self.reader.positions();
        match cover {
            Cover::Sent => {}
            Cover::Confirmed => positions.extend(self.pages.unconfirmed_starts()),
            Cover::Nothing => positions.clear(),
        }
        positions
    }

    fn has_advanced(&self, topic_partition: &ConsumedPartition) -> bool {
        self.reader.cursor(topic_partition).is_some_and(Cursor::has_advanced)
    }

    /// The positions after records that were read, and are not committed.
    fn progress(&self, cover: Cover) -> Positions {
        let mut positions = self.positions(cover);
        positions.retain(|topic_partition, position| {
            self.has_advanced(topic_partition) && self.commits.known.get(topic_partition) != Some(position)
        });
        positions.retain(|topic_partition, position| self.commits.overtaken.get(topic_partition) != Some(position));
        positions
    }

    /// For a client's commit that names no offsets.
    pub(super) async fn commit_delivered(&mut self) -> Result<()> {
        self.resolve_sought().await?;
        let mut positions = self.positions(self.usual_cover());
        positions.retain(|topic_partition, _| {
            self.has_advanced(topic_partition) || self.commits.sought.contains(topic_partition)
        });
        self.commit(positions).await?;
        self.commit_starts().await?;
        self.renew_offsets().await
    }

    /// Fails while a position that the client has set, such as the beginning, has no offset yet.
    async fn resolve_sought(&mut self) -> Result<()> {
        if self.unresolved_sought().is_none() {
            return Ok(());
        }
        let routed = self.route().await;
        let Some(ConsumedPartition { topic, partition }) = self.unresolved_sought() else { return Ok(()) };
        routed?;
        Err(Code::Unavailable
            .because(format_args!("No leader has reported the position in {topic}-{partition}. Try again.")))
    }

    fn unresolved_sought(&self) -> Option<&ConsumedPartition> {
        let image = self.reader.access().image();
        let lacks_offset = |topic_partition: &&ConsumedPartition| {
            self.reader.cursor(topic_partition).is_some_and(|cursor| cursor.position().is_none())
        };
        self.commits
            .sought
            .iter()
            .filter(lacks_offset)
            .find(|topic_partition| topic_partition.find_in(&image).is_some())
    }

    /// Refuses the offsets of a deleted topic, which would skip records in a later one of its name.
    pub(super) fn check_given(&self, commits: &[Commit]) -> Result<()> {
        let is_outdated = |topic_partition: &ConsumedPartition| {
            self.commits.deleted.contains(topic_partition)
                && !self.has_advanced(topic_partition)
                && !self.commits.sought.contains(topic_partition)
        };
        let Some(ConsumedPartition { topic, .. }) = commits.iter().map(topic_partition_of).find(is_outdated) else {
            return Ok(());
        };
        Err(Code::WrongState.because(format_args!("The topic {topic} was deleted after these records were read.")))
    }

    /// For a client's commit of offsets. No record up to a position has a later epoch than the position.
    pub(super) async fn commit_given(&mut self, mut commits: Vec<Commit>) -> Result<()> {
        for commit in &mut commits {
            let position = self.reader.cursor(&topic_partition_of(commit)).and_then(Cursor::position);
            let later = position.filter(|position| position.offset >= commit.position.offset);
            commit.topic_id = self.reader.topic_id(&commit.topic);
            commit.position.epoch = later.and_then(|position| position.epoch);
        }
        self.participant()?.commit(&commits).await?;
        self.note_committed(positions_of(&commits));
        Ok(())
    }

    /// Commits the positions of partitions without a valid offset, if a successor would start at their ends.
    async fn commit_starts(&mut self) -> Result<()> {
        if !self.reader.resets_to_end() {
            return Ok(());
        }
        let mut starts = self.positions(Cover::Confirmed);
        starts.retain(|topic_partition, _| {
            !self.commits.known.contains_key(topic_partition) || self.reader.was_reset(topic_partition)
        });
        self.commit_unless_changed(starts).await?;
        self.reader.take_gaps();
        Ok(())
    }

    /// This node may not know yet that the topic was deleted and created again.
    fn commit_at(&self, topic_partition: &ConsumedPartition, position: Position) -> Commit {
        Commit {
            topic_id: self.reader.topic_id(&topic_partition.topic),
            ..Commit::new(&topic_partition.topic, topic_partition.partition, position)
        }
    }

    async fn commit(&mut self, positions: Positions) -> Result<()> {
        let commits: Vec<_> =
            positions.iter().map(|(topic_partition, position)| self.commit_at(topic_partition, *position)).collect();
        self.participant()?.commit(&commits).await?;
        self.note_committed(positions);
        Ok(())
    }

    /// These positions replace the starts that were still to be committed.
    fn note_committed(&mut self, positions: Positions) {
        for topic_partition in positions.keys() {
            self.commits.overtaken.remove(topic_partition);
            self.reader.forget_reset(topic_partition);
        }
        self.note_stored(positions);
    }

    /// Leaves out the partitions in which an operator or another consumer has committed meanwhile. The commit's
    /// condition covers the time after the read.
    async fn commit_unless_changed(&mut self, mut positions: Positions) -> Result<()> {
        if positions.is_empty() {
            return Ok(());
        }
        let topic_partitions: Vec<_> = positions.keys().cloned().collect();
        let participant = self.participant()?;
        let stored = committed_positions(&participant, &topic_partitions).await?;
        let mut changed = stored.clone();
        changed.retain(|topic_partition, stored| {
            self.commits.known.get(topic_partition).is_none_or(|known| known.offset != stored.offset)
        });
        let overtaken = positions.extract_if(.., |topic_partition, _| changed.contains_key(topic_partition));
        self.commits.overtaken.extend(overtaken.filter(|(topic_partition, _)| self.reader.has(topic_partition)));
        self.note_stored(changed);

        let mut commits = Vec::new();
        for (topic_partition, position) in &positions {
            let replaced = stored.get(topic_partition).map_or(NO_OFFSET, |stored| stored.offset);
            commits.push(Commit { replaces: Some(replaced), ..self.commit_at(topic_partition, *position) });
        }
        participant.commit(&commits).await?;
        self.note_stored(positions);
        Ok(())
    }

    /// Renews the stored offsets, which may be an operator's or a successor's.
    async fn renew_offsets(&mut self) -> Result<()> {
        let may_expire = self.membership.is_none() && !self.commits.known.is_empty();
        if !may_expire || self.commits.renewed.elapsed() < RENEWAL_INTERVAL {
            return Ok(());
        }
        self.commits.renewed = Instant::now();
        let participant = self.participant()?;
        let topic_partitions: Vec<_> = self.commits.known.keys().cloned().collect();
        let mut stored = Positions::new();
        for some in topic_partitions.chunks(OFFSETS_AT_ONCE) {
            let commits = participant.committed(&by_topic(some)).await?;
            participant.renew(&commits).await?;
            stored.extend(positions_of(&commits));
        }

        // The next automatic commit replaces those that have expired.
        self.commits.known.retain(|topic_partition, _| stored.contains_key(topic_partition));
        Ok(())
    }

    pub(super) fn note_stored(&mut self, positions: Positions) {
        self.commits
            .known
            .extend(positions.into_iter().filter(|(topic_partition, _)| self.reader.has(topic_partition)));
    }
}

pub(super) async fn committed_positions(
    participant: &Participant,
    topic_partitions: &[ConsumedPartition],
) -> Result<Positions> {
    let mut positions = Positions::new();
    for some in topic_partitions.chunks(OFFSETS_AT_ONCE) {
        positions.extend(positions_of(&participant.committed(&by_topic(some)).await?));
    }
    Ok(positions)
}

fn topic_partition_of(commit: &Commit) -> ConsumedPartition {
    ConsumedPartition::new(&commit.topic, commit.partition)
}

fn positions_of(commits: &[Commit]) -> Positions {
    commits.iter().map(|commit| (topic_partition_of(commit), commit.position)).collect()
}
