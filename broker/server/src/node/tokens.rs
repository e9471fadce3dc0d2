//! Delegation tokens (KIP-48) let a client act as the token's owner for a limited time, without the owner's password.

use thalweg_cluster::controller::{GROUP, propose};
use thalweg_model::metadata::{Command, SecurityChange};
use thalweg_reactor::sleep;

use crate::cores::Core;

const LOGGER: &str = "thalweg_broker::security";

/// Periodically removes expired tokens while this node leads the controller.
pub(super) async fn run_token_expiry(core: Core) {
    let Some(interval) = core.shared.config.sasl.tokens.as_ref().map(|tokens| tokens.expiry_check_interval) else {
        return;
    };
    loop {
        sleep(interval).await;
        let leader = core.with_partition(GROUP, |partition| partition.leader().node).flatten();
        if leader != Some(core.shared.config.node_id) {
            continue;
        }
        let Some(date) = core.now().agreed_date() else { continue };
        let image = core.image();
        let expired = image.security.tokens.values().filter(|token| token.has_expired(date.0));
        let delete = |token_id: String| Command::from(SecurityChange::DeleteToken { token_id });
        let commands: Vec<Command> = expired.map(|token| delete(token.token_id.clone())).collect();
        if commands.is_empty() {
            continue;
        }
        tracing::info!(target: LOGGER, tokens = commands.len(), "removing expired delegation tokens");
        if let Err(error) = propose::change_all(&core, commands).await {
            tracing::warn!(target: LOGGER, %error, "cannot remove expired delegation tokens; will retry");
        }
    }
}
