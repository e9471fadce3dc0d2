//! Changes of the metadata's users, access rules, quotas and tokens.

use thalweg_cluster::controller::{ControllerError, propose};
use thalweg_model::metadata::{Command, SecurityChange};

use crate::cores::Core;
use crate::refused::Refused;

/// Submits the changes to the controller together, so that they share a write to the drive.
pub async fn change_security(core: &Core, changes: impl IntoIterator<Item = SecurityChange>) -> Result<(), Refused> {
    let commands: Vec<_> = changes.into_iter().map(Command::from).collect();
    if commands.is_empty() {
        return Ok(());
    }
    for outcome in propose::change_all(core, commands).await? {
        outcome.map_err(ControllerError::from)?;
    }
    Ok(())
}
