//! Applies each image to a core: its settings, its coordinators and, through [`reconcile`], its replicas.

use std::sync::Arc;

use futures::FutureExt;
use futures::future::LocalBoxFuture;
use thalweg_cluster::leadership::leaders;
use thalweg_model::CoreId;
use thalweg_model::limits::REMOVAL_RETRY_INTERVAL;
use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::NodeId;
use thalweg_reactor::{sleep, yield_if_due};
use thalweg_replica::replication::{lifecycle, reconcile, walk};
use thalweg_replica::settings;

use super::registration::register;
use crate::cores::mesh::await_all;
use crate::cores::{Core, review_logins};

impl Core {
    /// Adopts a newer image. The replicas are reconciled in the background.
    pub fn adopt(&self, image: Arc<ClusterImage>) {
        if image.version >= self.view.image().version {
            let old = self.view.replace_image(Arc::clone(&image));
            self.clients.quotas.adopt(&old.security.quotas, &image.security.quotas);
            self.view.adopted.raise();
            if self.id.0 == 0 {
                self.shared.services.adopt(image);
            }
        }
    }

    /// Reconciles whenever a new image is adopted.
    pub async fn run_reconcile(self) {
        let mut seen = 0;
        loop {
            seen = self.view.adopted.wait(seen).await;
            let _turn = self.replicas.migrations.turn.take(1).await;
            let plan = reconcile::plan(&self, self.image()).await;
            self.reconcile(&plan).await;
            self.view.settled_version.set(plan.image.version);
            self.shared.board.note_settled(self.id, plan.image.version);
            self.view.settled.raise();
        }
    }

    async fn reconcile(&self, plan: &reconcile::Plan) {
        let (before, image) = (&plan.before, &plan.image);
        let has_new_settings = before.broker_configs != image.broker_configs;
        if has_new_settings {
            self.take_settings(image).await;
        }
        if has_new_settings || !before.security.shares_credentials_with(&image.security) {
            for client in self.clients.connections.all() {
                review_logins(self, [&*client]);
                yield_if_due().await;
            }
        }
        for topic in &plan.deleted_topics {
            self.forget_offsets(topic);
            self.forget_share_state(topic.id);
            yield_if_due().await;
        }
        reconcile::change(self, plan).await;
        if before.brokers != image.brokers {
            self.follow_brokers(before, image);
        }
        self.register_if_absent(image);
        self.show_image_to_groups(image);
        self.show_image_to_shares(before, image);
        self.view.dropped_version.set(image.version);
        self.view.dropped.raise();
        // Only a deletion or a recovery calls for a question to all cores.
        let deletions = Some((image.generation, image.retired_groups()));
        if plan.creates_replicas() && self.view.awaited_deletions.replace(deletions) != deletions {
            self.make_way(image.version).await;
        }
        reconcile::create(self, plan).await;
        self.configure_transactions(image);
        self.host_transactions(image);
    }

    fn follow_brokers(&self, before: &ClusterImage, image: &ClusterImage) {
        // A sole voter can become leader before this node knows its peers, so they missed the announcement.
        let strangers = leaders::other_nodes(self).into_iter().filter(|node| !before.brokers.contains_key(&node.0));
        strangers.for_each(|node| leaders::tell_all_leaders(self, node));
        self.leadership.relief.raise();
        self.balancer.wake.raise();
        if before.brokers.keys().any(|node| !before.may_lead(NodeId(*node)) && image.may_lead(NodeId(*node))) {
            self.leadership.preferred.raise();
        }
    }

    /// A node that was marked absent creates no replicas of new partitions until it has registered again.
    fn register_if_absent(&self, image: &ClusterImage) {
        let is_absent = image.brokers.get(&self.shared.config.node_id.0).is_some_and(|me| me.absent_after.is_some());
        if is_absent && !self.replicas.is_registering.replace(true) {
            let core = self.clone();
            thalweg_reactor::spawn(async move {
                // The registration waits for the controller, which is on the first core.
                let _stopping = core.on(CoreId::FIRST, async |first| register(&first).await).await;
                core.replicas.is_registering.set(false);
            })
            .detach();
        }
    }

    /// Waits until the other cores have removed their deleted replicas. A recreated topic needs the same directory
    /// names.
    async fn make_way(&self, version: u64) {
        // The cores share one round of questions. Joining that of a later image would mean waiting for oneself.
        let round = self.on(CoreId::FIRST, move |first| {
            let mut last = first.view.removals.borrow_mut();
            last.take_if(|(of, _)| *of != version);
            last.get_or_insert_with(|| (version, first.await_removals(version).shared())).1.clone()
        });
        // This fails only during a shutdown.
        let _ = round.await;
    }

    fn await_removals(&self, version: u64) -> LocalBoxFuture<'static, ()> {
        let all = self.cores().map(|other| {
            self.on(other, move |core| async move {
                // The image may still be on the board.
                drop(core.view.image());
                let mut seen = core.view.dropped.count();
                while core.view.dropped_version.get() < version {
                    seen = core.view.dropped.wait(seen).await;
                }
                while let Err(error) = core.store.finish_removals().await
                    && !core.shared.is_stopping()
                {
                    tracing::error!(%error, "cannot delete the directories of removed replicas; new replicas wait");
                    sleep(REMOVAL_RETRY_INTERVAL).await;
                }
            })
        });
        await_all(all.map(FutureExt::boxed_local).collect()).map(drop).boxed_local()
    }

    /// Applies changed dynamic broker settings, which can affect the defaults of every topic.
    async fn take_settings(&self, image: &ClusterImage) {
        let node_id = self.shared.config.node_id.0;
        let set = |resource: Option<i32>| image.broker_configs.get(&resource).cloned().unwrap_or_default();
        match self.shared.config.with_dynamic(set(Some(node_id)), set(None)) {
            Ok(config) => drop(self.view.config.replace(Arc::new(config))),
            Err(error) => return tracing::error!(%error, "cannot apply the dynamic broker settings"),
        }
        if self.id.0 == 0 {
            self.shared.services.config.store(Arc::clone(&self.view.config.borrow()));
        }
        self.store.set_producer_id_expiration(self.config().producer_id_expiration_ms());
        self.store.set_move_rate(self.config().move_bytes_per_second_max);
        self.store.set_scrub_budget(settings::scrub_budget(&self.config()));
        self.store.set_compaction_budget(settings::compaction_budget(&self.config(), self.shared.cores));
        self.take_group_settings();
        walk(self.replicas.groups(), &mut |group| lifecycle::configure(self, image, group)).await;
    }
}
