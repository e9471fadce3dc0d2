//! Code shared by the delegation token APIs (KIP-48): access checks and token lookup.

use std::sync::Arc;

use thalweg_cluster::controller::propose;
use thalweg_model::config::Config;
use thalweg_model::metadata::{ClusterImage, ClusterLevel, Command, DelegationToken, SecurityChange};
use thalweg_model::security::sasl::TokenSettings;
use thalweg_model::security::{Principal, SecurityProtocol};
use thalweg_protocol::error::ErrorCode;

use crate::audit::Entry;
use crate::handlers::changes::make_current;
use crate::refused::{Refused, SETTINGS_CHANGED};
use crate::request::Context;

/// The wire value for a missing timestamp.
pub(super) const NO_TIME: i64 = -1;
/// Each conflict means that another change of the token has succeeded.
const CONFLICTS_MAX: usize = 100;

/// A client that may use the token APIs, with the current configuration.
pub(super) struct Asking {
    pub(super) principal: Arc<Principal>,
    config: Arc<Config>,
    pub(super) image: Arc<ClusterImage>,
}

/// Kafka's `allowTokenRequests`: the client must have authenticated, and by other means than a token.
pub(super) fn is_client_known(context: &Context) -> bool {
    let client = &context.client;
    let protocol =
        client.origin.listener().and_then(|index| Some(context.core.shared.config.listeners.get(index)?.protocol));
    let by_token =
        client.sasl().is_some_and(|session| session.borrow().identity().is_some_and(|who| who.token_id.is_some()));
    match protocol {
        None | Some(SecurityProtocol::Plaintext) => false,
        Some(SecurityProtocol::Ssl) => *client.principal() != Principal::anonymous(),
        Some(SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl) => !by_token,
    }
}

impl Asking {
    pub(super) fn new(context: &Context) -> Result<Self, ErrorCode> {
        let config = context.core.config();
        if config.sasl.tokens.is_none() {
            return Err(ErrorCode::DelegationTokenAuthDisabled);
        }
        Ok(Self { principal: context.client.principal(), config, image: context.core.image() })
    }

    pub(super) fn settings(&self) -> Result<&TokenSettings, ErrorCode> {
        self.config.sasl.tokens.as_ref().ok_or(ErrorCode::DelegationTokenAuthDisabled)
    }

    /// The token with this secret.
    pub(super) async fn find(&self, context: &Context, hmac: &[u8]) -> Result<DelegationToken, ErrorCode> {
        let settings = self.settings()?;
        let found = context.core.shared.token_index.find(&self.image.security.tokens, settings, hmac).await;
        found.ok_or(ErrorCode::DelegationTokenNotFound)
    }

    /// Like [`Self::find`], and checks that the client may renew and expire the token.
    pub(super) async fn find_own(&self, context: &Context, hmac: &[u8]) -> Result<DelegationToken, ErrorCode> {
        let token = self.find(context, hmac).await?;
        if token.may_be_renewed_by(&self.principal) { Ok(token) } else { Err(ErrorCode::DelegationTokenOwnerMismatch) }
    }
}

/// Runs a change of a token's expiry and records it. The token's id is looked up first, as the change may delete it.
pub(super) async fn audited(
    context: &Context,
    action: &'static str,
    hmac: &[u8],
    change: impl Future<Output = Result<i64, ErrorCode>>,
) -> Result<i64, ErrorCode> {
    let asking = Asking::new(context).ok().filter(|_| is_client_known(context));
    let token = match asking {
        Some(asking) => asking.find(context, hmac).await.ok(),
        None => None,
    };
    let entry = Entry::new(action, "token", token.as_ref().map_or("", |token| &token.token_id));
    let changed = change.await;
    context.audit(match changed {
        Ok(expiry_ms) => entry.with("expiry_ms", expiry_ms),
        Err(code) => entry.result(code),
    });
    changed
}

/// Commits the change of a token's expiry that `plan` derives from the current metadata, and returns the expiry. A
/// change that another has overtaken is planned again.
pub(super) async fn change_expiry(
    context: &Context,
    plan: impl AsyncFn(&Asking) -> Result<(SecurityChange, i64), ErrorCode>,
) -> Result<i64, ErrorCode> {
    if !is_client_known(context) {
        return Err(ErrorCode::DelegationTokenRequestNotAllowed);
    }
    Asking::new(context)?;
    make_current(&context.core).await.map_err(|refused| refused.code)?;

    for _ in 0..CONFLICTS_MAX {
        let asking = Asking::new(context)?;
        let (planned, expiry_ms) = plan(&asking).await?;
        match commit(context, conditional(&asking.image, planned)).await {
            Err(SETTINGS_CHANGED) => {}
            outcome => return outcome.map(|()| expiry_ms),
        }
    }
    Err(SETTINGS_CHANGED)
}

/// A command that is rejected if the token's expiry, or the existence of its owner, differs from `image` by then.
pub(super) fn conditional(image: &ClusterImage, change: SecurityChange) -> Command {
    if image.level >= ClusterLevel::SAFEGUARDS { image.if_unchanged(change.into()) } else { change.into() }
}

pub(super) async fn commit(context: &Context, command: Command) -> Result<(), ErrorCode> {
    propose::change(&context.core, command).await.map(drop).map_err(|error| Refused::from(error).code)
}
