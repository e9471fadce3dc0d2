//! Metadata changes that need a minimum cluster level. A node of an older release stops at an unknown command.

use std::time::Instant;

use thalweg_cluster::controller::{ControllerError, propose};
use thalweg_model::limits::{CONTROLLER_SEARCH_INTERVAL, CONTROLLER_SEARCH_TIME_MAX};
use thalweg_model::metadata::{ClusterLevel, Command, SecurityChange};
use thalweg_protocol::error::ErrorCode;

use crate::cores::Core;
use crate::refused::Refused;

/// Waits briefly for the cluster to reach `level`. A cluster's level rises shortly after its first start.
pub async fn await_level(core: &Core, level: ClusterLevel) -> Result<(), Refused> {
    let until = Instant::now() + CONTROLLER_SEARCH_TIME_MAX;
    while core.image().level < level {
        if Instant::now() > until || core.shared.is_stopping() {
            let message = "a node is down or runs an older release without this feature: start or upgrade it";
            return Err(Refused::new(ErrorCode::UnsupportedVersion, message));
        }
        thalweg_reactor::sleep(CONTROLLER_SEARCH_INTERVAL).await;
    }
    Ok(())
}

/// Submits the changes to the controller together, so that they share a write to the drive.
pub async fn change_security(core: &Core, changes: impl IntoIterator<Item = SecurityChange>) -> Result<(), Refused> {
    let commands: Vec<_> = changes.into_iter().map(Command::from).collect();
    if commands.is_empty() {
        return Ok(());
    }
    await_level(core, ClusterLevel::SECURITY).await?;
    for outcome in propose::change_all(core, commands).await? {
        outcome.map_err(ControllerError::from)?;
    }
    Ok(())
}
