//! Gives up an upload's wait for a drive that hangs, so that a cut goes on without that drive's partitions.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{Either, LocalBoxFuture, select};
use thalweg_storage::log::LogRef;

use crate::orders::{OrderError, Result};
use crate::replication::ReplicaHost;

/// A wait is given up at a multiple of this age, if a drive of the node hangs then.
const PATIENCE: Duration = Duration::from_secs(5);

/// The drives with an operation that was given up and has not ended.
///
/// Further ones are refused at once. Each would delay the cut again, and a read keeps its buffer.
#[derive(Clone, Default)]
pub(in crate::replication) struct StuckDrives(Rc<RefCell<BTreeSet<PathBuf>>>);

impl StuckDrives {
    fn contains(&self, drive: &Path) -> bool {
        self.0.borrow().contains(drive)
    }

    /// If `hangs` ends first, the drive is stuck until the returned future has run to its end.
    async fn race<T: 'static>(
        &self,
        drive: &Path,
        operation: LocalBoxFuture<'static, T>,
        hangs: LocalBoxFuture<'_, ()>,
    ) -> Result<T, LocalBoxFuture<'static, ()>> {
        let operation = match select(operation, hangs).await {
            Either::Left((outcome, _)) => return Ok(outcome),
            Either::Right(((), operation)) => operation,
        };

        let stuck = self.clone();
        let drive = drive.to_owned();
        stuck.0.borrow_mut().insert(drive.clone());
        let rest = async move {
            operation.await;
            stuck.0.borrow_mut().remove(&drive);
        };
        Err(rest.boxed_local())
    }
}

/// Waits for an operation on the drive of `log`, for as long as no drive of the node hangs.
pub(in crate::replication) async fn unless_hanging<T: 'static>(
    host: &impl ReplicaHost,
    log: &LogRef,
    operation: impl AsyncFnOnce(&LogRef) -> T + 'static,
) -> Result<T> {
    let replicas = host.replicas();
    let some_drive_hangs = || replicas.drives.borrow().own.delay.hangs();
    let mut drive = log.borrow().descriptor().dir.clone();
    drive.pop();
    let refusal = || OrderError::Unavailable(format!("a drive of the node hangs, and holds up {}", drive.display()));
    if some_drive_hangs() && replicas.stuck_drives.contains(&drive) {
        return Err(refusal());
    }

    let log = LogRef::clone(log);
    let operation = async move { operation(&log).await };
    let hangs = async {
        host.sleep(PATIENCE).await;
        while !some_drive_hangs() {
            host.sleep(PATIENCE).await;
        }
    };
    replicas.stuck_drives.race(&drive, operation.boxed_local(), hangs.boxed_local()).await.map_err(|rest| {
        host.spawn(rest);
        refusal()
    })
}

#[cfg(test)]
mod tests {
    use futures::future::{pending, ready};

    use super::*;

    #[test]
    fn a_drive_is_stuck_until_the_abandoned_operation_ends() {
        let stuck = StuckDrives::default();
        let drive = Path::new("first");
        let slow = stuck.race(drive, pending::<()>().boxed_local(), pending().boxed_local());
        assert!(slow.now_or_never().is_none());
        assert!(!stuck.contains(drive));

        let (complete, operation) = futures::channel::oneshot::channel::<()>();
        let hanging = stuck.race(drive, operation.boxed_local(), ready(()).boxed_local());
        let Some(Err(mut rest)) = hanging.now_or_never() else { panic!("the operation is awaited") };
        assert!((&mut rest).now_or_never().is_none());
        assert!(stuck.contains(drive));
        assert!(!stuck.contains(Path::new("second")));

        drop(complete);
        assert!(rest.now_or_never().is_some());
        assert!(!stuck.contains(drive));
    }
}
