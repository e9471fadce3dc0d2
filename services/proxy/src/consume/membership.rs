//! A subscribed instance's task. It sends the heartbeats and rebalances, so a slow client holds up no other member.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use thalweg_client::group::Participant;
use thalweg_model::java_pattern::WholePattern;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::ErrorCode;
use thalweg_service::tasks::{spawn_local, unless};
use thalweg_service::{Broker, Caller};
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::Place;
use super::instance::{Instance, Standing, committed_positions};
use crate::budget::Held;
use crate::error::{Code, Error, Result, retrying};
use crate::http::Call;
use crate::limits::{INSTANCE_PARTITIONS_MAX, RETRY_PAUSE};

/// The partitions of a dead node's instances move after this.
const SESSION_TIMEOUT_MS: i32 = 10_000;
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// A pattern is matched on the proxy's thread.
const MATCHING_TIME_MAX: Duration = Duration::from_millis(500);

pub(super) enum Wanted {
    Topics(Vec<String>),
    Pattern(WholePattern),
}

pub(super) struct Subscription {
    pub(super) wanted: Wanted,
    pub(super) _memory: Held,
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
    broker: Broker,
    caller: Caller,
}

/// The facts that the present assignment rests on.
struct Basis {
    topics: Vec<String>,
    partition_counts: BTreeMap<String, i32>,
}

impl Wanted {
    pub(super) fn topics(&self, broker: &Broker, caller: &Caller) -> Result<Vec<String>> {
        let pattern = match self {
            Self::Topics(names) => return Ok(names.clone()),
            Self::Pattern(pattern) => pattern,
        };
        let rights = broker.rights(caller);
        let began = Instant::now();
        let mut names = Vec::new();
        for topic in broker.host().image().topics.values().filter(|topic| !topic.internal) {
            let is_cheap = began.elapsed() < MATCHING_TIME_MAX && names.len() <= INSTANCE_PARTITIONS_MAX;
            let verdict = pattern.matches(&topic.name).ok().filter(|_| is_cheap);
            if verdict
                .ok_or_else(|| Code::Unprocessable.because("The pattern takes too long, or matches too many topics."))?
                && rights.allow(Operation::Describe, ResourceType::Topic, &topic.name)
            {
                names.push(topic.name.to_string());
            }
        }
        Ok(names)
    }
}

impl Membership {
    pub(super) fn start(
        call: &Call,
        instance: Rc<Instance>,
        participant: Participant,
        subscription: Subscription,
    ) -> Self {
        let subscription = Rc::new(RefCell::new(subscription));
        let mut member = Member {
            instance,
            subscription: Rc::clone(&subscription),
            participant,
            broker: call.proxy.broker.clone(),
            caller: call.caller.clone(),
        };
        let (stop, stopped) = oneshot::channel();
        let (leaving, has_left) = oneshot::channel();
        spawn_local(async move {
            // The stop is looked at first, so the member never touches the instance after it.
            unless(member.run(), stopped).await;
            // Otherwise its session times out.
            drop(member.participant.leave().await);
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
        loop {
            match self.join().await {
                Ok(basis) => self.stay(&basis).await,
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
        self.subscription.borrow().wanted.topics(&self.broker, &self.caller)
    }

    fn session_timeout(&self) -> Duration {
        let config = self.broker.host().config();
        let allowed_ms =
            SESSION_TIMEOUT_MS.max(config.group_min_session_timeout_ms).min(config.group_max_session_timeout_ms);
        Duration::from_millis(allowed_ms.unsigned_abs().into())
    }

    async fn join(&mut self) -> Result<Basis> {
        let topics = self.topics()?;
        let joined = self.participant.join(&topics, self.session_timeout()).await?;
        let places =
            joined.partitions.iter().flat_map(|(topic, indexes)| indexes.iter().map(|index| Place::new(topic, *index)));
        let places: Vec<_> = places.collect();
        let mut committed = retrying(async || committed_positions(&self.participant, &places).await).await?;

        let mut state = self.instance.lock().await?;
        committed.retain(|place, _| !(joined.is_seamless && state.reader.has(place)));
        state.take_over(places, &committed)?;
        if self.topics()? != topics {
            return Err(Code::WrongState.because("The subscription has changed."));
        }
        state.standing = Standing::Settled(self.participant.clone());
        self.instance.fix_starts(&mut state).await;
        Ok(Basis { topics, partition_counts: joined.counts })
    }

    /// Returns when the member must join again, and has stopped reading.
    async fn stay(&self, basis: &Basis) {
        let mut confirmed = Instant::now();
        let mut checked_version = None;
        while confirmed.elapsed() < self.session_timeout() {
            sleep(HEARTBEAT_INTERVAL).await;
            match self.participant.heartbeat().await {
                Ok(()) => confirmed = Instant::now(),
                Err(error) if error.is_retriable() && error.code() != Some(ErrorCode::RebalanceInProgress) => {}
                Err(_) => break,
            }
            let version = self.broker.host().image().version;
            if self.instance.awaits_join()
                || checked_version.replace(version) != Some(version) && self.has_changed(basis)
            {
                break;
            }
        }

        let Ok(mut state) = self.instance.lock().await else { return };
        self.instance.stop_reading(&mut state, Standing::Rebalancing).await;
    }

    fn has_changed(&self, basis: &Basis) -> bool {
        let image = self.broker.host().image();
        let rights = self.broker.rights(&self.caller);
        let visible = |name| image.topic(name).filter(|_| rights.allow(Operation::Describe, ResourceType::Topic, name));
        let count_of = |name| visible(name).map_or(0, |topic| topic.partitions.len());
        basis.partition_counts.iter().any(|(name, count)| usize::try_from(*count) != Ok(count_of(name)))
            || !self.topics().is_ok_and(|topics| topics == basis.topics)
    }
}
