//! Changes of the metadata that nodes of older releases would not understand: they stop at a command that they do not know.

use std::rc::Rc;
use std::time::Instant;

use thalweg_model::limits::{CONTROLLER_SEARCH_INTERVAL, CONTROLLER_SEARCH_TIME_MAX};
use thalweg_model::metadata::{ClusterLevel, Command, SecurityChange};
use thalweg_protocol::error::ErrorCode;

use super::topics::creation::Refused;
use crate::controller::ControllerError;
use crate::cores::Core;

/// Waits for it a moment: the level of a cluster that has just begun is about to rise.
pub async fn await_level(core: &Core, level: ClusterLevel) -> Result<(), Refused> {
    let until = Instant::now() + CONTROLLER_SEARCH_TIME_MAX;
    while core.image().level < level {
        if Instant::now() > until || core.shared.is_stopping() {
            let message = "a node is down, or of an older release that does not know this: start it, or upgrade it";
            return Err(Refused::new(ErrorCode::UnsupportedVersion, message));
        }
        thalweg_reactor::sleep(CONTROLLER_SEARCH_INTERVAL).await;
    }
    Ok(())
}

/// Has the controller carry out all of it, on one way to the disk.
pub async fn change_security(
    core: &Rc<Core>,
    changes: impl IntoIterator<Item = SecurityChange>,
) -> Result<(), Refused> {
    let commands: Vec<_> = changes.into_iter().map(Command::from).collect();
    if commands.is_empty() {
        return Ok(());
    }
    await_level(core, ClusterLevel::SECURITY).await?;
    for outcome in core.change_all(commands).await? {
        outcome.map_err(ControllerError::from)?;
    }
    Ok(())
}
