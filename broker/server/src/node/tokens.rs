//! Delegation tokens (KIP-48) let a client act as the token's owner for a limited time, without the owner's password.

use thalweg_cluster::controller::GROUP;
use thalweg_model::metadata::{Command, SecurityChange, SecurityImage};
use thalweg_reactor::{sleep, unblock};

use crate::cores::Core;
use crate::handlers::changes::Changes;
use crate::refused::Refused;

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
        let expired = unblock(move || deletions_of_expired(&image.security, date.0)).await;
        if expired.is_empty() {
            continue;
        }
        tracing::info!(target: LOGGER, tokens = expired.len(), "removing expired delegation tokens");
        if let Err(Refused { message: error, .. }) = expired.commit_all(&core).await {
            tracing::warn!(target: LOGGER, %error, "cannot remove expired delegation tokens; will retry");
        }
    }
}

fn deletions_of_expired(security: &SecurityImage, now_ms: i64) -> Changes {
    let expired = security.tokens.values().filter(|token| token.has_expired(now_ms));
    expired.map(|token| Command::from(SecurityChange::DeleteToken { token_id: token.token_id.clone() })).collect()
}
