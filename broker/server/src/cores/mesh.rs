//! The mesh: a queue from each core to every other core.
//!
//! A job is a closure that runs on the target core. Jobs from one core start in the order of submission. Only the
//! closure itself is ordered, not the future that it returns. This keeps a connection's batches for a partition in
//! order. Handlers group a request's partitions into one job per owner. A job can submit further jobs.
//! After its first step, it runs in its sender's class.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::task::{Context, Poll};

use futures::FutureExt as _;
use futures::channel::oneshot;
use futures::future::{Either, LocalBoxFuture, try_join_all};
use rustc_hash::FxHashMap;
use thalweg_cluster::Stopping;
use thalweg_model::CoreId;
use thalweg_model::limits::MESH_QUEUE_MESSAGES_MAX;
use thalweg_reactor::queue::{Receiver, Sender, bounded};
use thalweg_reactor::{Class, Label, Signal, yield_if_due};

use super::Core;

type Reply = Box<dyn Any + Send>;
type Job = Box<dyn FnOnce(Core) -> LocalBoxFuture<'static, Reply> + Send>;
type Notice = Box<dyn FnOnce(Core) + Send>;

/// A message between two cores.
pub(crate) enum Envelope {
    Job { id: u64, job: Job, label: Label },
    Notice(Notice),
    Reply { id: u64, value: Reply },
}

/// One core's ends of the queues, indexed by the other core. Its own index holds `None`.
pub(crate) struct Ends {
    to: Vec<Option<Sender<Envelope>>>,
    from: Vec<Option<Receiver<Envelope>>>,
}

/// Creates the queues, and returns the ends for each core.
pub(crate) fn connect(cores: usize) -> Vec<Ends> {
    let none = || Ends { to: Vec::with_capacity(cores), from: Vec::with_capacity(cores) };
    let mut ends: Vec<Ends> = (0..cores).map(|_| none()).collect();
    for sender in 0..cores {
        for (receiver, other) in (0..cores).map(|receiver| (receiver, receiver != sender)) {
            let (to, from) = bounded(MESH_QUEUE_MESSAGES_MAX);
            if let Some(ends) = ends.get_mut(sender) {
                ends.to.push(other.then_some(to));
            }
            if let Some(ends) = ends.get_mut(receiver) {
                ends.from.push(other.then_some(from));
            }
        }
    }
    ends
}

/// One core's side of the mesh.
pub(crate) struct Mesh {
    me: CoreId,
    queues: Vec<MeshQueue>,
    /// Jobs that await a reply, by id, with their target cores.
    waiting: RefCell<FxHashMap<u64, (CoreId, oneshot::Sender<Reply>)>>,
    next_id: Cell<u64>,
    posted: Cell<u64>,
}

/// The queue to one other core, and its overflow.
struct MeshQueue {
    queue: RefCell<Option<Sender<Envelope>>>,
    overflow: RefCell<VecDeque<Envelope>>,
    overflown: Signal,
}

impl MeshQueue {
    /// Sends the envelope, or buffers it in order if the queue is full.
    fn post(&self, envelope: Envelope) {
        let mut overflow = self.overflow.borrow_mut();
        overflow.push_back(envelope);
        if overflow.len() == 1 && !self.send_from(&mut overflow) {
            self.overflown.raise();
        }
    }

    /// Moves envelopes from the overflow to the queue. Returns whether all of them fit.
    fn send_from(&self, overflow: &mut VecDeque<Envelope>) -> bool {
        let mut queue = self.queue.borrow_mut();
        let Some(queue) = queue.as_mut() else { return true };
        while let Some(envelope) = overflow.pop_front() {
            if let Err(envelope) = queue.try_send(envelope) {
                overflow.push_front(envelope);
                return false;
            }
        }
        true
    }

    /// Sends the overflow as the queue frees up.
    async fn drain(&self) {
        let mut seen = 0;
        loop {
            seen = self.overflown.wait(seen).await;
            while !self.send_from(&mut self.overflow.borrow_mut()) {
                let gone = poll_fn(|context| {
                    let queue = self.queue.borrow();
                    let gone = queue.as_ref().is_none_or(Sender::is_closed);
                    queue.as_ref().map_or(Poll::Ready(()), |queue| queue.poll_room(context)).map(|()| gone)
                });
                if gone.await {
                    return;
                }
            }
        }
    }
}

impl Mesh {
    /// Returns the mesh of core `me`, and its receivers.
    pub(crate) fn new(me: CoreId, ends: Ends) -> (Self, Vec<Option<Receiver<Envelope>>>) {
        let new_queue = |queue| MeshQueue {
            queue: RefCell::new(queue),
            overflow: RefCell::default(),
            overflown: Signal::default(),
        };
        let queues = ends.to.into_iter().map(new_queue).collect();
        (Self { me, queues, waiting: RefCell::default(), next_id: Cell::new(0), posted: Cell::new(0) }, ends.from)
    }

    fn post(&self, target: CoreId, envelope: Envelope) {
        if let Some(queue) = self.queues.get(target.0) {
            self.posted.update(|posted| posted + 1);
            queue.post(envelope);
        }
    }

    /// The part of [`Core::on`] that all jobs share.
    #[inline(never)]
    fn submit(&self, target: CoreId, job: Job) -> PendingReply {
        let id = self.next_id.get();
        self.next_id.set(id + 1);
        let (sender, receiver) = oneshot::channel();
        self.waiting.borrow_mut().insert(id, (target, sender));

        // A job for a peer's request must not take the time of Raft's own traffic.
        let mut label = Label::current();
        if label.class == Class::Raft {
            label.class = Class::Records;
        }
        self.post(target, Envelope::Job { id, job, label });
        PendingReply(receiver)
    }

    fn answered(&self, id: u64, value: Reply) {
        if let Some((_, sender)) = self.waiting.borrow_mut().remove(&id) {
            // The caller may be gone, for example after its connection closed.
            let _ = sender.send(value);
        }
    }

    /// Fails the pending jobs of a core that has exited.
    fn gone(&self, core: CoreId) {
        self.waiting.borrow_mut().retain(|_, (from, _)| *from != core);
    }
}

/// The reply to a job on another core.
struct PendingReply(oneshot::Receiver<Reply>);

impl PendingReply {
    /// It is generic only over the result, so jobs with the same result share its code.
    async fn downcast<R: 'static>(self) -> Result<R, Stopping> {
        let value = self.await?;
        value.downcast::<R>().map(|value| *value).map_err(|_| Stopping)
    }
}

impl Future for PendingReply {
    type Output = Result<Reply, Stopping>;

    #[inline(never)]
    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(context).map_err(|_| Stopping)
    }
}

impl Core {
    /// Runs `job` on core `target`. Its synchronous part runs in order with this core's other jobs for that target. If
    /// the target is this core, that part runs before `on` returns.
    pub fn on<R, F, Fut>(
        &self,
        target: CoreId,
        job: F,
    ) -> impl Future<Output = Result<R, Stopping>> + 'static + use<R, F, Fut>
    where
        R: Send + 'static,
        F: FnOnce(Self) -> Fut + Send + 'static,
        Fut: Future<Output = R> + 'static,
    {
        if target == self.mesh.me {
            let local = job(self.clone());
            return Either::Left(async move { Ok(local.await) });
        }

        let job: Job = Box::new(move |core| {
            let running = job(core);
            Box::pin(async move { Box::new(running.await) as Reply })
        });
        Either::Right(self.mesh.submit(target, job).downcast())
    }

    /// Runs `notice` on core `target` without a reply, in order with this core's jobs for that target. A stopping core
    /// may drop it.
    pub fn tell(&self, target: CoreId, notice: impl FnOnce(Self) + Send + 'static) {
        if target == self.mesh.me {
            notice(self.clone());
        } else {
            self.mesh.post(target, Envelope::Notice(Box::new(notice)));
        }
    }

    /// The number of jobs, notices and replies sent to other cores.
    pub(crate) fn hops(&self) -> u64 {
        self.mesh.posted.get()
    }

    /// Starts the tasks that receive envelopes and drain the overflows.
    pub(crate) fn run_mesh(&self, receivers: Vec<Option<Receiver<Envelope>>>) {
        for (peer, receiver) in receivers.into_iter().enumerate() {
            let Some(mut receiver) = receiver else { continue };
            let core = self.clone();
            self.in_background(async move {
                while let Some(envelope) = receiver.receive().await {
                    core.receive(CoreId(peer), envelope);
                    yield_if_due().await;
                }
                core.mesh.gone(CoreId(peer));
            });
            let core = self.clone();
            self.in_background(async move {
                if let Some(queue) = core.mesh.queues.get(peer) {
                    queue.drain().await;
                }
            });
        }
    }

    fn receive(&self, from: CoreId, envelope: Envelope) {
        match envelope {
            Envelope::Reply { id, value } => self.mesh.answered(id, value),
            Envelope::Notice(notice) => notice(self.clone()),
            Envelope::Job { id, job, label } => {
                // Most jobs end in their first step, and need no task.
                let mut running = job(self.clone());
                if let Some(value) = running.as_mut().now_or_never() {
                    return self.mesh.post(from, Envelope::Reply { id, value });
                }

                let core = self.clone();
                let rest = async move {
                    let value = running.await;
                    core.mesh.post(from, Envelope::Reply { id, value });
                };
                label.schedule(rest).detach();
            }
        }
    }
}

/// Ends at the first core that has stopped.
pub(crate) async fn await_all(jobs: Vec<LocalBoxFuture<'_, Result<(), Stopping>>>) -> Result<(), Stopping> {
    try_join_all(jobs).await.map(drop)
}
