//! Moving replicas of this core between the data directories.

use std::path::Path;

use thalweg_raft_types::GroupId;
use thalweg_reactor::spawn;
use thalweg_storage::store::MoveAsked;

use crate::cores::Core;

/// Starts moving a replica to `log_dir`, if necessary. Returns false if the replica is not on this core.
pub fn move_replica(core: &Core, group: GroupId, log_dir: &Path) -> bool {
    match core.store.ask_move(group, log_dir) {
        MoveAsked::UnknownGroup => false,
        MoveAsked::Nothing => true,
        MoveAsked::Begun(token) => {
            let core = core.clone();
            // This task ends with the store, which abandons unfinished copies when it closes.
            spawn(async move {
                if let Err(error) = core.store.execute_move(group, token).await
                    && !core.shared.is_stopping()
                {
                    core.storage_failed(&error);
                }
            })
            .detach();
            true
        }
    }
}
