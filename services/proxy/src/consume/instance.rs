//! A consumer instance: its partitions, the pages that it has delivered, and its commits.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use thalweg_client::fetch::Position;
use thalweg_client::group::{Commit, Participant};
use thalweg_client::offsets::Moment;
use thalweg_messages::relay::{Birth, OfferId};
use tokio::sync::{Mutex, MutexGuard, Notify};

use super::membership::Membership;
use super::pages::Pages;
use super::reader::{Found, Reader};
use super::routing::Start;
use super::{Place, Positions, by_topic};
use crate::budget::Held;
use crate::error::{Code, Error, Result};
use crate::formats::Format;

/// Offsets that no member subscribes to expire after `offsets.retention.minutes`, which is at least 1.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(20);

pub(super) struct Settings {
    pub(super) birth: Birth,
    pub(super) format: Format,
    pub(super) commits_itself: bool,
    /// Of a poll that names none.
    pub(super) poll_time: Duration,
}

pub(super) struct Instance {
    pub(super) group: String,
    pub(super) settings: Settings,
    pub(super) used: Cell<Instant>,
    /// The number of the latest poll. An earlier one that still waits has lost its client.
    pub(super) polls: Cell<u64>,
    pub(super) bell: Rc<Notify>,
    /// The lock is released during a wait for records or for a rebalance.
    state: Mutex<State>,
    _place: Held,
}

pub(super) struct State {
    pub(super) reader: Reader,
    pub(super) membership: Option<Membership>,
    pub(super) standing: Standing,
    offer: Option<Offer>,
    pub(super) pages: Pages,
    /// The client names the last page that it has received.
    confirms_pages: bool,
    committed: Positions,
    /// The last renewal of the group's offsets.
    renewed: Instant,
}

pub(super) enum Standing {
    /// With or without a subscription. It may read and commit.
    Settled(Participant),
    Joining,
    Rebalancing,
    /// It keeps trying.
    Refused(Error),
    Closed,
}

struct Offer {
    /// Its page's number, so a late acceptance for an earlier instance matches no offer.
    id: OfferId,
    ends: BTreeMap<Place, Position>,
}

/// The pages that a commit covers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Cover {
    Sent,
    Confirmed,
    /// Another instance may have taken over.
    Nothing,
}

pub(super) fn absent() -> Error {
    Code::NoTopicOrInstance
        .because("There is no such consumer instance. It ends when it is idle, and with its node: create it again.")
}

impl Instance {
    pub(super) fn new(group: &str, settings: Settings, reader: Reader, place: Held) -> Self {
        let pages = Pages::new(settings.birth);
        Self {
            group: group.to_owned(),
            settings,
            used: Cell::new(Instant::now()),
            polls: Cell::new(0),
            bell: reader.bell(),
            state: Mutex::new(State {
                standing: Standing::Settled(Participant::new(reader.client(), group)),
                reader,
                membership: None,
                offer: None,
                pages,
                confirms_pages: false,
                committed: Positions::new(),
                renewed: Instant::now(),
            }),
            _place: place,
        }
    }

    pub(super) async fn lock(&self) -> Result<MutexGuard<'_, State>> {
        let mut state = self.state.lock().await;
        state.forget_deleted_topics();
        if matches!(state.standing, Standing::Closed) { Err(absent()) } else { Ok(state) }
    }

    const fn may_commit_itself(&self, state: &State) -> bool {
        self.settings.commits_itself && matches!(state.standing, Standing::Settled(_))
    }

    pub(super) async fn commit_before_poll(&self, state: &mut State) -> Result<()> {
        let may_expire = state.membership.is_none();
        if self.may_commit_itself(state) && may_expire && state.renewed.elapsed() >= RENEWAL_INTERVAL {
            state.renew_offsets().await?;
        }
        self.commit_if_automatic(state, Cover::Confirmed).await
    }

    /// Commits the positions of partitions without a valid offset, if a successor would start at their ends.
    pub(super) async fn commit_starts(&self, state: &mut State) -> Result<()> {
        if !self.may_commit_itself(state) || !state.reader.resets_to_end() {
            return Ok(());
        }
        let mut starts = state.positions(Cover::Confirmed);
        // A partition whose offset was out of range has no position until its next lookup.
        state.committed.retain(|place, _| starts.contains_key(place));
        starts.retain(|place, _| !state.committed.contains_key(place));
        state.commit(starts).await
    }

    /// For partitions that were just taken over: `latest` means this moment. The next poll meets a failure again.
    pub(super) async fn fix_starts(&self, state: &mut State) {
        drop(state.reader.route().await);
        drop(self.commit_starts(state).await);
    }

    async fn commit_if_automatic(&self, state: &mut State, cover: Cover) -> Result<()> {
        if !self.may_commit_itself(state) {
            return Ok(());
        }
        let mut positions = state.positions(cover);
        positions.retain(|place, offset| state.committed.get(place) != Some(offset));
        state.commit(positions).await
    }

    /// For partitions that are given up. A failure leaves their records to be read again.
    pub(super) async fn commit_at_end(&self, state: &mut State, cover: Cover) -> Result<()> {
        let Err(error) = self.commit_if_automatic(state, cover).await else { return Ok(()) };
        tracing::warn!(
            group = self.group,
            why = error.message,
            "the proxy cannot commit, so records will be read again"
        );
        // In a rebalance, clients must expect that.
        if error.code == Code::WrongState {
            return Ok(());
        }
        Err(error.within(
            "The partitions are given up, but their last records will come again, because the commit has failed",
        ))
    }

    /// Until the member has joined again.
    pub(super) async fn stop_reading(&self, state: &mut State, standing: Standing) {
        drop(self.commit_at_end(state, state.usual_cover()).await);
        if matches!(state.standing, Standing::Settled(_) | Standing::Rebalancing) {
            state.standing = standing;
        }
    }

    /// False while a request has the state.
    pub(super) fn awaits_join(&self) -> bool {
        self.state.try_lock().is_ok_and(|state| matches!(state.standing, Standing::Joining))
    }

    /// Gives up all partitions, and leaves the group, also if the commit fails.
    pub(super) async fn release(&self, state: &mut State, cover: Cover) -> Result<()> {
        let committed = self.commit_at_end(state, cover).await;
        drop(state.take_over(Vec::new(), &Positions::new()));
        state.standing = Standing::Settled(Participant::new(state.reader.client(), &self.group));
        if let Some(membership) = state.membership.take() {
            membership.leave().await;
        }
        committed
    }

    pub(super) async fn close(&self, cover: Cover) -> Result<()> {
        let Ok(mut state) = self.lock().await else { return Ok(()) };
        let committed = self.release(&mut state, cover).await;
        state.standing = Standing::Closed;
        self.bell.notify_waiters();
        committed
    }
}

impl State {
    pub(super) fn participant(&self) -> Result<&Participant> {
        match &self.standing {
            Standing::Settled(participant) => Ok(participant),
            Standing::Joining | Standing::Rebalancing => {
                Err(Code::Unavailable.because("The group is rebalancing. Try again."))
            }
            Standing::Refused(error) => Err(error.clone()),
            Standing::Closed => Err(absent()),
        }
    }

    /// Their offsets must not be committed to a later topic of the same name.
    fn forget_deleted_topics(&mut self) {
        for place in self.reader.take_deleted() {
            self.seek(&place, Start::At(Moment::Earliest));
            self.committed.remove(&place);
        }
    }

    pub(super) fn positions(&self, cover: Cover) -> Positions {
        let mut positions = self.reader.positions();
        match cover {
            Cover::Sent => {}
            Cover::Confirmed => positions.extend(self.pages.unconfirmed_starts()),
            Cover::Nothing => positions.clear(),
        }
        positions
    }

    /// For a commit that names no offsets.
    pub(super) const fn usual_cover(&self) -> Cover {
        if self.confirms_pages { Cover::Confirmed } else { Cover::Sent }
    }

    pub(super) async fn commit(&mut self, positions: Positions) -> Result<()> {
        let commits: Vec<_> = positions.iter().map(|(place, offset)| commit_at(place, *offset)).collect();
        self.participant()?.commit(&commits).await?;
        self.committed.extend(positions);
        Ok(())
    }

    /// Commits the stored offsets again, because they may be an operator's or a successor's.
    async fn renew_offsets(&mut self) -> Result<()> {
        self.renewed = Instant::now();
        if self.committed.is_empty() {
            return Ok(());
        }
        let participant = self.participant()?;
        let stored = participant.committed(&by_topic(self.committed.keys())).await?;
        participant.commit(&stored).await?;

        // The next automatic commit replaces those that have expired.
        let stored = positions_of(stored);
        self.committed.retain(|place, _| stored.contains_key(place));
        Ok(())
    }

    /// Replaces the partitions. One that stays keeps its position, unless `committed` has it.
    pub(super) fn take_over(&mut self, places: Vec<Place>, committed: &Positions) -> Result<()> {
        self.reader.assign(places, committed)?;
        self.offer = None;
        for place in self.pages.unconfirmed_starts().keys() {
            if !self.reader.has(place) || committed.contains_key(place) {
                self.pages.forget_start(place);
            }
        }
        self.committed.retain(|place, _| self.reader.has(place));
        self.committed.extend(committed.clone());
        Ok(())
    }

    pub(super) fn seek(&mut self, place: &Place, start: Start) {
        self.offer = None;
        self.pages.forget_start(place);
        self.reader.seek(place, start);
    }

    /// `received` is the last page that has reached the client, if it says so. A lost page is read again.
    pub(super) fn begin_poll(&mut self, received: Option<u64>) -> Result<()> {
        for (place, offset) in self.pages.settle(received)? {
            self.reader.seek(&place, Start::Offset(offset));
        }
        self.offer = None;
        self.confirms_pages = received.is_some();
        Ok(())
    }

    /// For a commit that names the last page that has reached the client.
    pub(super) fn confirm(&mut self, received: u64) -> Result<()> {
        self.confirms_pages = true;
        self.pages.confirm(received)
    }

    pub(super) fn offer(&mut self, records: Vec<Found>) -> OfferId {
        let id = OfferId(self.pages.issue_number());
        let ends = records.into_iter().map(|found| (found.place, found.next)).collect();
        self.offer = Some(Offer { id, ends });
        id
    }

    /// Moves past an offer's records. False if a poll, a seek or a rebalance has come between.
    pub(super) fn accept(&mut self, id: OfferId) -> bool {
        let Some(Offer { ends, .. }) = self.offer.take_if(|offer| offer.id == id) else { return false };
        let mut starts = self.reader.positions();
        starts.retain(|place, _| ends.contains_key(place));
        self.pages.note_sent(id.0, starts);
        ends.iter().for_each(|(place, next)| self.reader.advance(place, *next));
        true
    }
}

fn commit_at(place: &Place, offset: i64) -> Commit {
    Commit { topic: place.topic.to_string(), partition: place.partition, offset, metadata: String::new() }
}

pub(super) async fn committed_positions(participant: &Participant, places: &[Place]) -> Result<Positions> {
    Ok(positions_of(participant.committed(&by_topic(places)).await?))
}

fn positions_of(commits: Vec<Commit>) -> Positions {
    commits.into_iter().map(|commit| (Place::new(&commit.topic, commit.partition), commit.offset)).collect()
}
