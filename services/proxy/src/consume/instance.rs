//! A consumer instance: its partitions, and the pages that it has delivered.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use thalweg_client::consumer::Start;
use thalweg_client::group::Participant;
use thalweg_messages::relay::{Birth, OfferId};
use tokio::sync::{Mutex, MutexGuard, Notify, oneshot};

use super::access::Access;
use super::commits::{Commits, Cover, committed_positions};
use super::horizon::Horizon;
use super::membership::Membership;
use super::pages::Pages;
use super::reader::{Found, Reader};
use super::{ConsumedPartition, Positions, by_topic, is_being_restored};
use crate::budget::BudgetPermit;
use crate::error::{Code, Error, Result};
use crate::formats::Format;
use crate::http::Offered;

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
    pub(super) access: Rc<Access>,
    pub(super) horizon: RefCell<Horizon>,
    pub(super) used: Cell<Instant>,
    /// The number of the latest poll. An earlier one that still waits has lost its client.
    pub(super) polls: Cell<u64>,
    pub(super) bell: Rc<Notify>,
    /// The lock is released during a wait for records or for a rebalance.
    state: Mutex<State>,
    _place: BudgetPermit,
}

pub(super) struct State {
    pub(super) reader: Reader,
    pub(super) membership: Option<Membership>,
    pub(super) standing: Standing,
    offer: Option<Offer>,
    pub(super) pages: Pages,
    /// The client names the last page that it has received.
    confirms_pages: bool,
    /// The body of the last page has a clone, until its connection has taken all of it.
    unsent_page: Arc<()>,
    pub(super) commits: Commits,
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
    ends: Positions,
    _ending: oneshot::Sender<()>,
}

struct PageBody {
    bytes: Vec<u8>,
    _unsent: Arc<()>,
}

impl AsRef<[u8]> for PageBody {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

pub(super) fn absent() -> Error {
    Code::NoTopicOrInstance
        .because("There is no such consumer instance. It ends when it is idle, and with its node: create it again.")
}

impl Instance {
    pub(super) fn new(group: &str, settings: Settings, reader: Reader, topic_partition: BudgetPermit) -> Self {
        let pages = Pages::new(settings.birth);
        Self {
            group: group.to_owned(),
            settings,
            access: Rc::clone(reader.access()),
            horizon: RefCell::default(),
            used: Cell::new(Instant::now()),
            polls: Cell::new(0),
            bell: reader.bell(),
            state: Mutex::new(State {
                standing: Standing::Settled(Participant::new(reader.access().client(), group)),
                reader,
                membership: None,
                offer: None,
                pages,
                confirms_pages: false,
                unsent_page: Arc::default(),
                commits: Commits::new(),
            }),
            _place: topic_partition,
        }
    }

    pub(super) async fn lock(&self) -> Result<MutexGuard<'_, State>> {
        let mut state = self.state.lock().await;
        state.forget_deleted_topics();
        if matches!(state.standing, Standing::Closed) { Err(absent()) } else { Ok(state) }
    }

    /// The partitions of the subscription or the assignment that were created after it.
    pub(super) fn new_partitions(&self, state: &State) -> Vec<ConsumedPartition> {
        let image = self.access.image();
        let mut topic_partitions = match &state.membership {
            Some(membership) => membership.subscription.borrow().partitions(&self.access),
            None => state
                .reader
                .topic_partitions()
                .filter(|topic_partition| topic_partition.find_in(&image).is_some())
                .cloned()
                .collect(),
        };
        let horizon = self.horizon.borrow();
        topic_partitions.retain(|topic_partition| horizon.is_new(topic_partition, &image));
        topic_partitions.retain(|topic_partition| {
            image.topic(&topic_partition.topic).is_some_and(|topic| !is_being_restored(topic, &image))
        });
        topic_partitions
    }

    /// Precedes a change of the subscription or the assignment.
    pub(super) fn move_horizon(&self, state: &State) {
        let horizon = Horizon::new(&self.access.image(), &self.new_partitions(state));
        self.horizon.replace(horizon);
    }

    /// Replaces the partitions. One that stays keeps its position, unless `committed` has it.
    pub(super) fn take_over(
        &self,
        state: &mut State,
        topic_partitions: Vec<ConsumedPartition>,
        committed: Positions,
    ) -> Result<()> {
        let image = self.access.image();
        let horizon = self.horizon.borrow();
        let starts_anew = |topic_partition: &&ConsumedPartition| {
            !state.reader.has(topic_partition) && !committed.contains_key(topic_partition)
        };
        let new: Vec<_> = topic_partitions
            .iter()
            .filter(starts_anew)
            .filter(|topic_partition| horizon.is_new(topic_partition, &image))
            .cloned()
            .collect();

        state.reader.assign(topic_partitions, &committed)?;
        if state.reader.resets_to_end() {
            new.iter().for_each(|topic_partition| state.reader.seek(topic_partition, Start::Beginning));
        }

        state.offer = None;
        let is_kept = |topic_partition: &ConsumedPartition| {
            state.reader.has(topic_partition) && !committed.contains_key(topic_partition)
        };
        for topic_partition in
            state.pages.unconfirmed_starts().keys().filter(|topic_partition| !is_kept(topic_partition))
        {
            state.pages.forget_start(topic_partition);
        }
        state.commits.sought.retain(is_kept);
        state.commits.known.retain(|topic_partition, _| is_kept(topic_partition));
        state.commits.overtaken.retain(|topic_partition, _| state.reader.has(topic_partition));
        state.commits.failure = None;
        state.note_stored(committed);
        Ok(())
    }

    /// For partitions that were just taken over: `latest` means this moment. The next poll meets a failure again.
    pub(super) async fn fix_starts(&self, state: &mut State) {
        drop(state.route().await);
        drop(self.commit_starts(state).await);
    }

    /// Until the member has joined again.
    pub(super) async fn stop_reading(&self, state: &mut State, standing: Standing) {
        if let Err(error) = self.commit_at_end(state, state.usual_cover()).await {
            state.commits.failure = Some(error);
        }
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
        let is_joining = state.participant().is_err();
        let new = self.new_partitions(state);
        let earlier = state.commits.failure.take().map_or(Ok(()), Err);
        let committed = self.commit_at_end(state, cover).await.and(earlier);

        drop(self.take_over(state, Vec::new(), Positions::new()));
        state.standing = Standing::Settled(Participant::new(self.access.client(), &self.group));
        if let Some(membership) = state.membership.take() {
            membership.leave().await;
        }
        if is_joining {
            // It succeeds if no member is left.
            drop(self.commit_beginnings(state, &new).await);
        }
        committed
    }

    pub(super) async fn close(&self, cover_of: fn(&State) -> Cover) -> Result<()> {
        let Ok(mut state) = self.lock().await else { return Ok(()) };
        let cover = cover_of(&state);
        let committed = self.release(&mut state, cover).await;
        state.standing = Standing::Closed;
        self.bell.notify_waiters();
        committed
    }
}

impl State {
    pub(super) fn participant(&self) -> Result<Participant> {
        match &self.standing {
            Standing::Settled(participant) => Ok(participant.through(self.reader.access().client())),
            Standing::Joining | Standing::Rebalancing => {
                Err(Code::Unavailable.because("The group is rebalancing. Try again."))
            }
            Standing::Refused(error) => Err(error.clone()),
            Standing::Closed => Err(absent()),
        }
    }

    /// Their offsets must not be committed to a later topic of the same name.
    fn forget_deleted_topics(&mut self) {
        for topic_partition in self.reader.take_deleted() {
            self.offer = None;
            self.pages.forget_start(&topic_partition);
            self.commits.known.remove(&topic_partition);
            self.commits.sought.remove(&topic_partition);
            self.commits.overtaken.remove(&topic_partition);
            self.commits.deleted.insert(topic_partition);
        }
    }

    /// Finds the missing topics, leaders and offsets. A failure that can pass is only noted.
    pub(super) async fn route(&mut self) -> Result<()> {
        if let Err(error) = self.adopt_topics().await {
            self.reader.note(error)?;
        }
        self.reader.route().await
    }

    async fn adopt_topics(&mut self) -> Result<()> {
        let image = self.reader.access().image();
        let awaited =
            by_topic(self.reader.topic_partitions().filter(|topic_partition| !self.reader.is_adopted(topic_partition)));
        for (name, indexes) in awaited {
            let Some(topic) = image.topic(&name).filter(|topic| !is_being_restored(topic, &image)) else { continue };

            // A restore or a link brings the group's offsets along.
            if topic.origin.is_some() || topic.mirror.is_some() {
                let topic_partitions = indexes.into_iter().map(|index| ConsumedPartition::new(&name, index));
                let topic_partitions: Vec<_> =
                    topic_partitions.filter(|topic_partition| !self.commits.sought.contains(topic_partition)).collect();
                let committed = committed_positions(&self.participant()?, &topic_partitions).await?;
                committed.iter().for_each(|(topic_partition, position)| self.reader.resume(topic_partition, *position));
                self.note_stored(committed);
            }
            self.reader.adopt(topic);
        }
        Ok(())
    }

    /// For a commit that names no offsets.
    pub(super) fn usual_cover(&self) -> Cover {
        let is_sending = Arc::strong_count(&self.unsent_page) > 1;
        if self.confirms_pages || is_sending { Cover::Confirmed } else { Cover::Sent }
    }

    pub(super) fn page_body(&mut self, bytes: Vec<u8>) -> Bytes {
        // The poll has settled the earlier pages, even if a connection still has one.
        self.unsent_page = Arc::default();
        Bytes::from_owner(PageBody { bytes, _unsent: Arc::clone(&self.unsent_page) })
    }

    pub(super) fn seek(&mut self, topic_partition: &ConsumedPartition, start: Start) {
        self.offer = None;
        self.pages.forget_start(topic_partition);
        self.commits.sought.insert(topic_partition.clone());
        self.reader.seek(topic_partition, start);
    }

    /// `received` is the last page that has reached the client, if it says so. A lost page is read again.
    pub(super) fn begin_poll(&mut self, received: Option<u64>) -> Result<()> {
        self.commits.deleted.clear();
        for (topic_partition, position) in self.pages.settle(received)? {
            self.reader.resume(&topic_partition, position);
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

    pub(super) fn offer(&mut self, records: Vec<Found>) -> Offered {
        let id = OfferId(self.pages.issue_number());
        let ends = records.into_iter().map(|found| (found.topic_partition, found.next)).collect();
        let (ending, has_ended) = oneshot::channel();
        self.offer = Some(Offer { id, ends, _ending: ending });
        Offered { id, has_ended }
    }

    /// Moves past an offer's records. False if a poll, a seek or a rebalance has come between.
    pub(super) fn accept(&mut self, id: OfferId) -> bool {
        let Some(Offer { ends, .. }) = self.offer.take_if(|offer| offer.id == id) else { return false };
        let mut starts = self.reader.positions();
        starts.retain(|topic_partition, _| ends.contains_key(topic_partition));
        self.pages.note_sent(id.0, starts);
        ends.iter().for_each(|(topic_partition, next)| self.reader.advance(topic_partition, *next));
        true
    }
}
