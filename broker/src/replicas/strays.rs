//! Replicas that are missing from the metadata after a forced recovery from another node. No command deleted them, so
//! their records are kept.

use std::rc::Rc;

use thalweg_model::limits::REMOVAL_RETRY_INTERVAL;
use thalweg_model::metadata::ClusterImage;
use thalweg_raft_types::GroupId;
use thalweg_reactor::sleep;

use crate::controller::GROUP;
use crate::cores::Core;

impl Core {
    /// Sets the files of such replicas aside at the first image of a generation, before new replicas can reuse their
    /// directories.
    pub(super) async fn set_strays_aside(self: &Rc<Self>, image: &ClusterImage) {
        let me = self.shared.config.node_id.0;
        let is_stray = |group: &GroupId| *group != GROUP && image.may_be_lost_history(*group, me);
        let strays: Vec<GroupId> = self.replicas.partitions.borrow().keys().copied().filter(is_stray).collect();
        for group in strays {
            self.close_group(group);
            while let Err(error) = self.set_aside(group).await
                && !self.shared.is_stopping()
            {
                tracing::error!(%group, %error, "cannot set aside a replica that the recovered metadata lacks; retrying");
                sleep(REMOVAL_RETRY_INTERVAL).await;
            }
        }
    }

    async fn set_aside(&self, group: GroupId) -> Result<(), thalweg_storage::StorageError> {
        let Some(log) = self.store.log(group) else { return Ok(()) };
        let descriptor = Rc::clone(log.borrow().descriptor());
        if let Some(dir) = self.store.set_aside(group).await? {
            tracing::warn!(
                topic = %descriptor.topic, partition = descriptor.partition.0, dir = %dir.display(),
                "the recovered metadata lacks this replica: its records are kept aside; read them with `thalweg log dump`"
            );
        }
        Ok(())
    }
}
