//! A figure that is measured again and again while pages ask for it. A page never waits long for one.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::{Duration, Instant};

use futures::future::LocalBoxFuture;
use thalweg_client::driver::Client;
use thalweg_service::tasks::spawn_local;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use crate::problem::{Problem, Result};

const FIRST_WAIT_MAX: Duration = Duration::from_millis(150);
/// Rates need a second measurement.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// The measuring ends after this many intervals without a page.
const IDLE_INTERVALS: u32 = 24;

type Measure<T> = Box<dyn Fn(Client, Option<Rc<T>>) -> LocalBoxFuture<'static, Result<T>>>;

pub(crate) struct Watch<T> {
    client: Client,
    interval: Duration,
    measure: Measure<T>,
    latest: RefCell<Option<Result<Rc<T>>>>,
    /// `None` while it does not run.
    wanted: Cell<Option<Instant>>,
    measured: Notify,
}

/// With neither, the first measurement is still under way.
pub(crate) struct Latest<T> {
    pub(crate) value: Option<Rc<T>>,
    pub(crate) problem: Option<Problem>,
}

impl<T> Latest<T> {
    /// The first answers are still on their way.
    pub(crate) const fn is_pending(&self) -> bool {
        self.value.is_none() && self.problem.is_none()
    }
}

impl<T: 'static> Watch<T> {
    /// `measure` gets the previous value.
    pub(super) fn new(
        client: Client,
        interval: Duration,
        measure: impl Fn(Client, Option<Rc<T>>) -> LocalBoxFuture<'static, Result<T>> + 'static,
    ) -> Rc<Self> {
        let (latest, wanted, measured) = Default::default();
        Rc::new(Self { client, interval, measure: Box::new(measure), latest, wanted, measured })
    }

    pub(crate) async fn latest(self: &Rc<Self>) -> Latest<T> {
        if self.wanted.replace(Some(Instant::now())).is_none() {
            spawn_local(Rc::clone(self).run());
        }
        if self.latest.borrow().is_none() {
            let _ = timeout(FIRST_WAIT_MAX, self.measured.notified()).await;
        }
        let latest = self.latest.borrow().clone();
        Latest { value: latest.clone().and_then(Result::ok), problem: latest.and_then(Result::err) }
    }

    async fn run(self: Rc<Self>) {
        let (client, mut last) = (self.client.fork(), None);
        while self.wanted.get().is_some_and(|at| at.elapsed() < self.interval * IDLE_INTERVALS) {
            let (began, is_first) = (Instant::now(), last.is_none());
            let measured = (self.measure)(client.clone(), last.take()).await.map(Rc::new);
            last = measured.as_ref().ok().cloned();
            self.latest.replace(Some(measured));
            self.measured.notify_waiters();
            // A large cluster is asked less often.
            let pause = (began.elapsed() * 10).clamp(self.interval, self.interval * 3);
            sleep(if is_first { FIRST_PAUSE } else { pause }).await;
        }
        self.latest.take();
        self.wanted.take();
    }
}
