//! A subscribed instance's task. It sends the heartbeats and rebalances, so a slow client holds up no other member.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use thalweg_client::group::{Joined, Participant};
use thalweg_model::java_pattern::WholePattern;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::ErrorCode;
use thalweg_service::tasks::{spawn_local, unless};
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::access::Access;
use super::commits::committed_positions;
use super::instance::{Instance, Standing};
use super::reader::check_partition_count;
use super::{ConsumedPartition, is_being_restored};
use crate::budget::BudgetPermit;
use crate::error::{Code, Error, Result, retrying};
use crate::limits::{INSTANCE_PARTITIONS_MAX, RETRY_PAUSE};

/// The partitions of a dead node's instances move after this.
const SESSION_TIMEOUT_MS: i32 = 10_000;
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// The memory of a topic in an assignment, besides its name.
const NAME_BYTES: usize = 96;
/// A pattern is matched on the proxy's thread.
const MATCHING_TIME_MAX: Duration = Duration::from_millis(500);

pub(super) enum Wanted {
    Topics(Vec<String>),
    Pattern(WholePattern),
}

pub(super) struct Subscription {
    pub(super) wanted: Wanted,
    /// A hash of the topics or the pattern.
    pub(super) digest: u64,
    pub(super) _memory: BudgetPermit,
}

/// The task leaves the group when this is dropped.
pub(super) struct Membership {
    pub(super) subscription: Rc<RefCell<Subscription>>,
    stop: oneshot::Sender<()>,
    has_left: oneshot::Receiver<()>,
}

struct Member {
    instance: Rc<Instance>,
    subscription: Rc<RefCell<Subscription>>,
    participant: Participant,
    /// The instance has taken over the partitions of the last generation that it has joined.
    has_taken_over: Cell<bool>,
}

impl Subscription {
    /// Those that exist.
    pub(super) fn partitions(&self, access: &Access) -> Vec<ConsumedPartition> {
        let image = access.image();
        let mut topic_partitions = Vec::new();
        for name in self.topics(access).unwrap_or_default() {
            let count = image.topic(&name).map_or(0, |topic| topic.partitions.len());
            topic_partitions.extend((0..).take(count).map(|index| ConsumedPartition::new(&name, index)));
        }
        topic_partitions
    }

    /// A pattern matches the topics that the user may read. A member would keep a restore from setting its offsets.
    pub(super) fn topics(&self, access: &Access) -> Result<Vec<String>> {
        let pattern = match &self.wanted {
            Wanted::Topics(names) => return Ok(names.clone()),
            Wanted::Pattern(pattern) => pattern,
        };
        let rights = access.rights();
        let image = access.image();
        let began = Instant::now();
        let mut names = Vec::new();
        for topic in image.topics.values().filter(|topic| !topic.internal && !is_being_restored(topic, &image)) {
            let is_cheap = began.elapsed() < MATCHING_TIME_MAX && names.len() <= INSTANCE_PARTITIONS_MAX;
            let verdict = pattern.matches(&topic.name).ok().filter(|_| is_cheap);
            if verdict
                .ok_or_else(|| Code::Unprocessable.because("The pattern takes too long, or matches too many topics."))?
                && rights.allow(Operation::Describe, ResourceType::Topic, &topic.name)
                && rights.allow(Operation::Read, ResourceType::Topic, &topic.name)
            {
                names.push(topic.name.to_string());
            }
        }
        Ok(names)
    }
}

impl Membership {
    pub(super) fn start(instance: Rc<Instance>, participant: Participant, subscription: Subscription) -> Self {
        let subscription = Rc::new(RefCell::new(subscription));
        let mut member =
            Member { instance, subscription: Rc::clone(&subscription), participant, has_taken_over: Cell::new(false) };
        let (stop, stopped) = oneshot::channel();
        let (leaving, has_left) = oneshot::channel();
        spawn_local(async move {
            // The stop is looked at first, so the member never touches the instance after it.
            unless(member.run(), stopped).await;
            // Otherwise its session times out.
            drop(member.participant().leave().await);
            drop(leaving);
        });
        Self { subscription, stop, has_left }
    }

    pub(super) async fn leave(self) {
        drop(self.stop);
        let _ = self.has_left.await;
    }
}

impl Member {
    async fn run(&mut self) {
        // A predecessor whose node has crashed stays a member until its session ends, but not beyond this join.
        drop(self.merge_horizons().await);
        loop {
            match self.take_part().await {
                Ok(()) => {}
                Err(error) if error.code == Code::WrongState => sleep(RETRY_PAUSE).await,
                Err(error) => self.report(error).await,
            }
        }
    }

    async fn report(&self, error: Error) {
        let pause = if error.is_passing() { 4 * RETRY_PAUSE } else { self.session_timeout() / 2 };
        if let Ok(mut state) = self.instance.lock().await
            && let Err(refusal) = state.reader.note(error)
        {
            state.standing = Standing::Refused(refusal);
        }
        sleep(pause).await;
    }

    fn topics(&self) -> Result<Vec<String>> {
        self.subscription.borrow().topics(&self.instance.access)
    }

    fn participant(&self) -> Participant {
        self.participant.through(self.instance.access.client())
    }

    fn session_timeout(&self) -> Duration {
        let config = self.instance.access.broker.host().config();
        let allowed_ms =
            SESSION_TIMEOUT_MS.max(config.group_min_session_timeout_ms).min(config.group_max_session_timeout_ms);
        Duration::from_millis(allowed_ms.unsigned_abs().into())
    }

    /// Takes part in one generation. Returns when the member must join again, and has stopped reading.
    async fn take_part(&mut self) -> Result<()> {
        let topics = self.topics()?;
        let session_timeout = self.session_timeout();
        let user_data = self.instance.horizon.borrow().user_data(self.subscription.borrow().digest);
        self.participant = self.participant();
        let mut joined = self.participant.join(&topics, user_data, session_timeout).await?;
        joined.is_seamless &= self.has_taken_over.take();
        // Other members have chosen these names, and they stay for the whole generation.
        joined.partitions.retain(|_, indexes| !indexes.is_empty());
        let names = joined.partitions.keys().chain(joined.counts.keys());
        let _memory = self.instance.access.memory.take(names.map(|name| NAME_BYTES + name.len()).sum())?;

        // The offsets can take long, for example while a transaction commits them.
        let serve = async {
            self.take_over(&joined, &topics).await?;
            self.await_change(&joined.counts, &topics).await;
            Ok::<_, Error>(())
        };
        unless(self.send_heartbeats(), serve).await.transpose()?;

        let mut state = self.instance.lock().await?;
        self.instance.stop_reading(&mut state, Standing::Rebalancing).await;
        Ok(())
    }

    async fn take_over(&self, joined: &Joined, topics: &[String]) -> Result<()> {
        check_partition_count(joined.partitions.values().map(Vec::len).sum())?;
        let topic_partitions = joined
            .partitions
            .iter()
            .flat_map(|(topic, indexes)| indexes.iter().map(|index| ConsumedPartition::new(topic, *index)));
        let topic_partitions: Vec<_> = topic_partitions.collect();
        self.merge_horizons().await?;
        let mut committed =
            retrying(async || committed_positions(&self.participant(), &topic_partitions).await).await?;

        let mut state = self.instance.lock().await?;
        committed.retain(|topic_partition, _| !(joined.is_seamless && state.reader.has(topic_partition)));
        self.instance.take_over(&mut state, topic_partitions, committed)?;
        self.has_taken_over.set(true);
        if self.topics()? != topics {
            return Err(Code::WrongState.because("The subscription has changed."));
        }
        state.standing = Standing::Settled(self.participant());
        self.instance.fix_starts(&mut state).await;
        Ok(())
    }

    async fn merge_horizons(&self) -> Result<()> {
        if !self.instance.lock().await?.reader.resets_to_end() {
            return Ok(());
        }
        for user_data in retrying(async || Ok(self.participant().user_data_of_members().await?)).await? {
            self.instance.horizon.borrow_mut().merge(self.subscription.borrow().digest, &user_data);
        }
        Ok(())
    }

    /// Returns when the generation has ended, or may have.
    async fn send_heartbeats(&self) {
        let mut confirmed = Instant::now();
        while confirmed.elapsed() < self.session_timeout() {
            sleep(HEARTBEAT_INTERVAL).await;
            match self.participant().heartbeat().await {
                Ok(()) => confirmed = Instant::now(),
                Err(error) if error.is_retriable() && error.code() != Some(ErrorCode::RebalanceInProgress) => {}
                Err(_) => return,
            }
        }
    }

    /// Returns when the topics or their numbers of partitions differ from those that the assignment rests on.
    async fn await_change(&self, partition_counts: &BTreeMap<String, i32>, topics: &[String]) {
        let access = &self.instance.access;
        let mut checked_version = None;
        let mut checked_groups = Vec::new();
        loop {
            sleep(HEARTBEAT_INTERVAL).await;
            let version = Some(access.image().version);
            let user_groups = access.user_groups();
            let may_differ = version != checked_version || user_groups != checked_groups;
            if self.instance.awaits_join() || may_differ && self.has_changed(partition_counts, topics) {
                return;
            }
            checked_version = version;
            checked_groups = user_groups;
        }
    }

    fn has_changed(&self, partition_counts: &BTreeMap<String, i32>, topics: &[String]) -> bool {
        let image = self.instance.access.image();
        let rights = self.instance.access.rights();
        let visible = |name| image.topic(name).filter(|_| rights.allow(Operation::Describe, ResourceType::Topic, name));
        let count_of = |name| visible(name).map_or(0, |topic| topic.partitions.len());
        partition_counts.iter().any(|(name, count)| usize::try_from(*count) != Ok(count_of(name)))
            || !self.topics().is_ok_and(|present| present == topics)
    }
}
