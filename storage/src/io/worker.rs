//! Long computations of a core's logs, on a worker thread.

use std::sync::Arc;

use futures::lock::Mutex;
use thalweg_reactor::unblock;

thread_local! {
    /// A core has one such computation at a time, which leaves the other workers to the drives.
    static TURN: Arc<Mutex<()>> = Arc::default();
}

pub(crate) async fn on_worker<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let turn = TURN.with(Arc::clone).lock_owned().await;
    // The worker holds the turn, because it outlasts a caller that is dropped.
    let in_turn = move || {
        let _turn = turn;
        work()
    };
    unblock(in_turn).await
}
