//! ExpireDelegationToken (KIP-48)
//!
//! Behaviour: makes a token expire after the given period. A negative period deletes the token at once.

use thalweg_model::metadata::SecurityChange;
use thalweg_protocol::VersionRange;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{ExpireDelegationTokenRequest, ExpireDelegationTokenResponse};

use super::delegation_tokens::{self, Asking, NO_TIME};
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 1, max: 2 };

pub(crate) async fn handle(context: Context, request: ExpireDelegationTokenRequest) -> ExpireDelegationTokenResponse {
    let response = ExpireDelegationTokenResponse::default();
    let audited = |context| async move {
        let change = delegation_tokens::change_expiry(&context, async |asking| plan(&context, asking, &request).await);
        delegation_tokens::audited(&context, "token.expire", &request.hmac, change).await
    };
    match context.run_to_end(audited).await {
        Ok(expiry_ms) => response.with_expiry_timestamp_ms(expiry_ms),
        Err(code) => response.with_error_code(code.code()).with_expiry_timestamp_ms(NO_TIME),
    }
}

async fn plan(
    context: &Context,
    asking: &Asking,
    request: &ExpireDelegationTokenRequest,
) -> Result<(SecurityChange, i64), ErrorCode> {
    let token = asking.find_own(context, &request.hmac).await?;
    let now_ms = context.core.wall_clock().0;
    if request.expiry_time_period_ms < 0 {
        return Ok((SecurityChange::DeleteToken { token_id: token.token_id }, now_ms));
    }
    if token.has_expired(now_ms) {
        return Err(ErrorCode::DelegationTokenExpired);
    }
    let expiry_timestamp_ms = token.max_timestamp_ms.min(now_ms.saturating_add(request.expiry_time_period_ms));
    Ok((SecurityChange::RenewToken { token_id: token.token_id, expiry_timestamp_ms }, expiry_timestamp_ms))
}
