//! Carries out the rewinds that a partition's log has committed. Each replica closes, cuts its log, and opens again.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use thalweg_raft_types::GroupId;
use thalweg_reactor::Signal;
use thalweg_storage::StorageError;
use thalweg_storage::log::{LogRef, Rewound};

use super::{ReplicaHost, lifecycle, repair};

const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// A damaged replica gets these attempts, in which a repair may succeed. It is then rebuilt.
const DAMAGED_ATTEMPTS_MAX: u32 = 20;

#[derive(Default)]
pub(super) struct Rewinds {
    waiting: RefCell<BTreeMap<GroupId, Waiting>>,
    added: Signal,
}

#[derive(Clone, Copy, Default)]
struct Waiting {
    has_led: bool,
    failures: u32,
}

impl Rewinds {
    pub(super) fn add(&self, group: GroupId, has_led: bool) {
        self.waiting.borrow_mut().entry(group).or_default().has_led |= has_led;
        self.added.raise();
    }
}

pub(super) fn begin(host: &impl ReplicaHost, group: GroupId) {
    let has_led = host.replicas().leads(group);
    lifecycle::close(host, group);
    host.replicas().rewinds.add(group, has_led);
}

pub async fn run(host: impl ReplicaHost) {
    let (rewinds, mut seen) = (&host.replicas().rewinds, 0);
    loop {
        if rewinds.waiting.borrow().is_empty() {
            seen = rewinds.added.wait(seen).await;
        }
        let is_due = |log: &LogRef| log.borrow().must_rewind();
        rewinds.waiting.borrow_mut().retain(|group, _| host.store().log(*group).as_ref().is_some_and(is_due));
        let logs: Vec<_> = rewinds.waiting.borrow().keys().filter_map(|group| host.store().log(*group)).collect();
        if logs.is_empty() {
            continue;
        }
        let is_done = match host.store().rewind(&logs).await {
            Ok(outcomes) => logs.iter().zip(outcomes).fold(true, |all, (log, it)| finish(&host, log, it) && all),
            Err(error) if error.is_disk_full() => false,
            Err(error) => return host.fail_storage(error),
        };
        if !is_done {
            host.sleep(RETRY_INTERVAL).await;
        }
    }
}

/// Returns false if the rewind must be repeated.
fn finish(host: &impl ReplicaHost, log: &LogRef, outcome: Result<Rewound, StorageError>) -> bool {
    let (replicas, image, group) = (host.replicas(), host.metadata(), log.borrow().group());
    if host.store().log(group).is_none_or(|current| !Rc::ptr_eq(&current, log)) {
        return true;
    }
    let Some(waiting) = replicas.rewinds.waiting.borrow_mut().remove(&group) else { return true };
    let info = image.partition_of_group(group);
    let is_lost = match &outcome {
        Ok(Rewound::Done) => {
            // A fenced replica stays closed.
            let is_current = info.is_none_or(|it| it.recovery.incarnation <= log.borrow().descriptor().incarnation);
            if is_current && replicas.get(group).is_none() {
                lifecycle::open(host, LogRef::clone(log));
                lifecycle::configure(host, &image, group);
                if waiting.has_led {
                    lifecycle::campaign(host, group);
                }
            }
            return true;
        }
        Ok(Rewound::Impossible) => true,
        Err(error @ StorageError::SyncFailed { .. }) => {
            host.fail_storage(error.clone());
            false
        }
        Err(error) => log.borrow().is_on_dead_drive() || error.is_damage() && waiting.failures >= DAMAGED_ATTEMPTS_MAX,
    };
    if is_lost && info.is_some_and(|info| info.replicas.len() > 1) {
        repair::discard_log(host, group);
        return true;
    }
    // A flush may replace a segment under the first attempt.
    if waiting.failures == 1 {
        tracing::error!(%group, ?outcome, "cannot rewind a replica; retrying");
    }
    replicas
        .rewinds
        .waiting
        .borrow_mut()
        .insert(group, Waiting { failures: waiting.failures.saturating_add(1), ..waiting });
    false
}
