//! The part of a link that runs once in its cluster, on the controller's leader.
//!
//! | task | job |
//! |---|---|
//! | `switch` | drives [`crate::life`] |
//! | `discover` | follows topics, partitions, settings and generations |
//! | `cuts` | takes the source's cuts, and stores those that have arrived |
//! | `positions` | follows the groups' positions |
//! | `commits` | follows the transactional producers' last commits |
//! | `entries` | follows rules, quotas and the groups' settings |
//! | `fence` | fences the old site after a failover |
//! | `watch` | looks for writers at the source of promoted topics |

pub(crate) mod commits;
pub(crate) mod cuts;
mod discover;
pub(crate) mod entries;
pub(crate) mod fence;
pub(crate) mod inspect;
pub(crate) mod missing;
mod pace;
pub(crate) mod plan;
pub(crate) mod positions;
mod switch;
pub(crate) mod watch;

use std::cell::{Cell, RefCell};
use std::ops::Deref;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::{FutureExt as _, join_all};
use thalweg_messages::link::{Roles, Stage};
use thalweg_model::metadata::Link;
use tokio::sync::Mutex;

use self::commits::Commits;
use self::cuts::Cuts;
use self::entries::Baseline;
use self::pace::Pace;
use self::positions::Positions;
use crate::limits::OFFSETS_INTERVAL;
use crate::node::Running;
use crate::status::View;
use crate::{Site, SourceCluster as _};

/// The state that a leader's tasks share.
struct Lead<S: Site> {
    run: Rc<Running<S>>,
    /// Its connections carry no records.
    control: S::Source,
    pace: RefCell<Pace>,
    /// Locked from a look at the mirrors until the commits that follow from it, so a late round cannot overwrite the
    /// positions of a switch. The source is never asked meanwhile.
    standby: Mutex<Standby>,
    commits: Commits<S::Source>,
    /// `None` until it is loaded.
    baseline: Mutex<Option<Baseline>>,
    /// The source's, from the last discovery.
    roles: RefCell<Option<Roles>>,
    /// The beginning of the last discovery that has listed the source's topics.
    discovered_at: Cell<Option<Instant>>,
    /// The source is new enough for this release. A cluster's level never falls.
    is_source_checked: Cell<bool>,
}

#[derive(Default)]
struct Standby {
    /// `None` until the stored cut is loaded.
    cuts: Option<Cuts>,
    positions: Positions,
}

impl<S: Site> Deref for Lead<S> {
    type Target = Running<S>;

    fn deref(&self) -> &Running<S> {
        &self.run
    }
}

pub(crate) async fn run<S: Site>(run: Rc<Running<S>>) {
    let lead = &Lead {
        control: run.site.source(&run.link),
        pace: RefCell::new(Pace::new(run.link.spec.bandwidth, run.site.now())),
        standby: Mutex::default(),
        commits: Commits::new(run.link.has_cuts),
        baseline: Mutex::default(),
        roles: RefCell::default(),
        discovered_at: Cell::default(),
        is_source_checked: Cell::default(),
        run,
    };
    join_all([
        switch::run(lead).boxed_local(),
        discover::run(lead).boxed_local(),
        cuts::run(lead).boxed_local(),
        positions::run(lead).boxed_local(),
        commits::run(lead).boxed_local(),
        entries::run(lead).boxed_local(),
        fence::run(lead).boxed_local(),
        watch::run(lead).boxed_local(),
    ])
    .await;
}

impl<S: Site> Lead<S> {
    async fn view(&self) -> View {
        View::observe(&self.site, &self.link).await
    }

    /// The link with its present state.
    fn current(&self) -> Option<Arc<Link>> {
        self.site.image().links.get(self.name()).filter(|link| link.id == self.link.id).cloned()
    }

    /// The links of active-active have one.
    fn has_prefix(&self) -> bool {
        !self.link.spec.prefix.is_empty()
    }

    fn has_mirror(&self, is_wanted: impl Fn(Stage) -> bool) -> bool {
        self.site.image().mirrors(self.name()).any(|(_, mirror)| is_wanted(mirror.stage))
    }

    /// Waits between two rounds of a task, of which the last began at `began`.
    async fn rest(&self, began: Instant, interval: Duration) {
        self.rest_within(&self.control, &self.pace, began, interval).await;
    }

    async fn rest_within(&self, source: &S::Source, pace: &RefCell<Pace>, began: Instant, interval: Duration) {
        // Thousands of groups take seconds, and must not keep the source busy.
        self.site.sleep(interval.max((self.site.now() - began).min(10 * interval))).await;

        // Producers wait for a promotion, so it is not paced.
        while !self.has_mirror(|stage| stage == Stage::Draining) {
            let wait = pace.borrow_mut().spend(source.received_bytes(), self.site.now());
            if wait.is_zero() {
                return;
            }
            self.site.sleep(wait.min(OFFSETS_INTERVAL)).await;
        }
    }
}
