//! Startup while the controller has no leader. The node serves no clients, but operators must be able to inspect the
//! remaining metadata and run `thalweg cluster recover --metadata`.

use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{Either, select};
use thalweg_cluster::controller::GROUP;
use thalweg_reactor::sleep;

use crate::cores::Core;
use crate::net;

/// Longer than an election, or a simultaneous start of several nodes.
const PATIENCE: Duration = Duration::from_secs(10);

impl Core {
    /// Runs the steps that need the controller's leader, without a time limit. Opens the listeners to operators after
    /// `PATIENCE`. Returns the listeners that are not accepting yet.
    pub(super) async fn with_patience(
        &self,
        steps: impl Future<Output = ()>,
        doors: Vec<TcpListener>,
    ) -> Vec<TcpListener> {
        match select(Box::pin(steps), Box::pin(sleep(PATIENCE))).await {
            Either::Left(_) => doors,
            Either::Right((_, steps)) => {
                self.open_to_operators(doors).await;
                steps.await;
                Vec::new()
            }
        }
    }

    async fn open_to_operators(&self, doors: Vec<TcpListener>) {
        let Some(controller) = &self.controller else { return };
        // Authentication and ACLs need the image. It may be stale, so the replicas are not reconciled with it.
        let image = controller.image();
        for core in self.cores() {
            let image = Arc::clone(&image);
            self.tell(core, move |core| drop(core.view.replace_image(image)));
        }
        if self.with_partition(GROUP, |log| log.leader().node).flatten().is_some() {
            tracing::warn!("serving only operators' requests until the controller's leader has registered this node");
        } else {
            tracing::warn!(
                "the controller has no leader: serving only operators' requests until a majority of its voters is up"
            );
        }
        self.accept_clients(doors);
    }

    pub(super) fn accept_clients(&self, doors: Vec<TcpListener>) {
        for (index, listener) in doors.into_iter().enumerate() {
            self.in_background(net::run_accept(self.clone(), listener, index));
        }
    }
}
