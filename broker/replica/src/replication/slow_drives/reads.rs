//! Gives up an upload's read on a drive that hangs, so that a cut goes on without that drive's partitions.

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

/// A read is given up at a multiple of this age, if a drive of the node hangs then.
const READ_PATIENCE: Duration = Duration::from_secs(5);

/// The drives on which a read was given up and has not ended. They get no further one, because each keeps its buffer.
#[derive(Clone, Default)]
pub(in crate::replication) struct StuckReads(Rc<RefCell<BTreeSet<PathBuf>>>);

enum Outcome<T> {
    Read(T),
    /// The drive is stuck until this future has run to its end.
    GivenUp(LocalBoxFuture<'static, ()>),
    Refused,
}

impl StuckReads {
    async fn attempt<T: 'static>(
        &self,
        drive: &Path,
        read: LocalBoxFuture<'static, T>,
        hangs: LocalBoxFuture<'_, ()>,
    ) -> Outcome<T> {
        if self.0.borrow().contains(drive) {
            return Outcome::Refused;
        }
        let read = match select(read, hangs).await {
            Either::Left((found, _)) => return Outcome::Read(found),
            Either::Right(((), read)) => read,
        };

        let stuck = self.clone();
        let drive = drive.to_owned();
        stuck.0.borrow_mut().insert(drive.clone());
        let rest = async move {
            read.await;
            stuck.0.borrow_mut().remove(&drive);
        };
        Outcome::GivenUp(rest.boxed_local())
    }
}

/// Waits for a read of `log` for as long as no drive of the node hangs.
pub(in crate::replication) async fn unless_hanging<T: 'static>(
    host: &impl ReplicaHost,
    log: &LogRef,
    read: impl AsyncFnOnce(&LogRef) -> T + 'static,
) -> Result<T> {
    let replicas = host.replicas();
    let mut drive = log.borrow().descriptor().dir.clone();
    drive.pop();

    let log = LogRef::clone(log);
    let read = async move { read(&log).await };
    let hangs = async {
        host.sleep(READ_PATIENCE).await;
        while !replicas.drives.borrow().own.delay.hangs() {
            host.sleep(READ_PATIENCE).await;
        }
    };

    match replicas.stuck_reads.attempt(&drive, read.boxed_local(), hangs.boxed_local()).await {
        Outcome::Read(found) => return Ok(found),
        Outcome::GivenUp(rest) => host.spawn(rest),
        Outcome::Refused => {}
    }
    Err(OrderError::Unavailable(format!("a read in {} hangs", drive.display())))
}

#[cfg(test)]
mod tests {
    use futures::future::{pending, ready};

    use super::*;

    #[test]
    fn a_drive_gets_no_further_read_until_the_stuck_one_ends() {
        let stuck = StuckReads::default();
        let quick_read_on = |drive: &str| {
            let outcome = stuck.attempt(Path::new(drive), ready(()).boxed_local(), ready(()).boxed_local());
            matches!(outcome.now_or_never(), Some(Outcome::Read(())))
        };
        let slow = stuck.attempt(Path::new("a"), pending::<()>().boxed_local(), pending().boxed_local());
        assert!(slow.now_or_never().is_none());
        assert!(quick_read_on("a"));

        let (complete, read) = futures::channel::oneshot::channel::<()>();
        let hanging = stuck.attempt(Path::new("a"), read.boxed_local(), ready(()).boxed_local());
        let Some(Outcome::GivenUp(mut rest)) = hanging.now_or_never() else { panic!("the read is awaited") };
        assert!((&mut rest).now_or_never().is_none());
        assert_eq!(["a", "b"].map(quick_read_on), [false, true]);

        drop(complete);
        assert!(rest.now_or_never().is_some());
        assert!(quick_read_on("a"));
    }
}
