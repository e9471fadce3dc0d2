//! RenewDelegationToken (KIP-48)
//!
//! Behaviour: renews a token for the requested period, capped by `delegation.token.expiry.time.ms` and by the token's
//! maximum lifetime.

use thalweg_model::metadata::SecurityChange;
use thalweg_protocol::VersionRange;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{RenewDelegationTokenRequest, RenewDelegationTokenResponse};

use super::delegation_tokens::{self, Asking, NO_TIME};
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 1, max: 2 };

pub(crate) async fn handle(context: Context, request: RenewDelegationTokenRequest) -> RenewDelegationTokenResponse {
    let response = RenewDelegationTokenResponse::default();
    let audited = |context| async move {
        let change = delegation_tokens::change_expiry(&context, async |asking| plan(&context, asking, &request).await);
        delegation_tokens::audited(&context, "token.renew", &request.hmac, change).await
    };
    match context.run_to_end(audited).await {
        Ok(expiry_ms) => response.with_expiry_timestamp_ms(expiry_ms),
        Err(code) => response.with_error_code(code.code()).with_expiry_timestamp_ms(NO_TIME),
    }
}

async fn plan(
    context: &Context,
    asking: &Asking,
    request: &RenewDelegationTokenRequest,
) -> Result<(SecurityChange, i64), ErrorCode> {
    let now_ms = context.core.wall_clock().0;
    // An expiry with the period 0 may have come in this very millisecond.
    if asking.find(context, &request.hmac).await?.has_expired(now_ms + 1) {
        return Err(ErrorCode::DelegationTokenExpired);
    }
    let token = asking.find_own(context, &request.hmac).await?;
    let time_max_ms = asking.settings()?.expiry_time_ms;
    let time_ms = if request.renew_period_ms > 0 { request.renew_period_ms.min(time_max_ms) } else { time_max_ms };
    let expiry_timestamp_ms = token.max_timestamp_ms.min(now_ms.saturating_add(time_ms));
    Ok((SecurityChange::RenewToken { token_id: token.token_id, expiry_timestamp_ms }, expiry_timestamp_ms))
}
