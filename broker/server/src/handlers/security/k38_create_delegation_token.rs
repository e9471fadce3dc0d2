//! CreateDelegationToken (KIP-48)
//!
//! Behaviour: creates a token for the client, or for another user if the client is authorized to (KIP-373, v3). The
//! response contains the token's secret, which is derived from the token id and `delegation.token.secret.key`.

use bytes::Bytes;
use thalweg_model::limits::{
    DELEGATION_TOKENS_MAX, DELEGATION_TOKENS_PER_USER_MAX, TOKEN_NAMES_MAX_BYTES, TOKEN_RENEWERS_MAX,
};
use thalweg_model::metadata::{DelegationToken, SecurityChange, SecurityImage};
use thalweg_model::security::Principal;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_model::security::sasl::TokenSettings;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{CreateDelegationTokenRequest, CreateDelegationTokenResponse};
use thalweg_protocol::{StrBytes, VersionRange};
use uuid::Uuid;

use super::delegation_tokens::{self, NO_TIME};
use crate::cores::review_logins;
use crate::refused::SETTINGS_CHANGED;
use crate::request::{Context, View};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 1, max: 3 };

pub(crate) async fn handle(context: Context, request: CreateDelegationTokenRequest) -> CreateDelegationTokenResponse {
    let requester = context.client.principal();
    let owner = match request.owner_principal_name.as_deref() {
        None | Some("") => requester.without_groups().clone(),
        Some(name) => Principal::new(request.owner_principal_type.as_deref().unwrap_or(Principal::USER), name),
    };
    let text = |text: &str| StrBytes::from_string(text.to_owned());
    let mut response = CreateDelegationTokenResponse::default()
        .with_principal_type(text(&owner.kind))
        .with_principal_name(text(&owner.name));
    if context.version >= 3 {
        response.token_requester_principal_type = text(&requester.kind);
        response.token_requester_principal_name = text(&requester.name);
    }
    match create(&context, request, owner).await {
        Ok((token, hmac)) => response
            .with_issue_timestamp_ms(token.issue_timestamp_ms)
            .with_expiry_timestamp_ms(token.expiry_timestamp_ms)
            .with_max_timestamp_ms(token.max_timestamp_ms)
            .with_token_id(StrBytes::from_string(token.token_id))
            .with_hmac(hmac.into()),
        Err(code) => response
            .with_error_code(code.code())
            .with_issue_timestamp_ms(NO_TIME)
            .with_expiry_timestamp_ms(NO_TIME)
            .with_max_timestamp_ms(NO_TIME)
            .with_hmac(Bytes::new()),
    }
}

async fn create(
    context: &Context,
    request: CreateDelegationTokenRequest,
    owner: Principal,
) -> Result<(DelegationToken, Vec<u8>), ErrorCode> {
    let is_known = delegation_tokens::is_client_known(context);
    let now_ms = context.core.wall_clock().0;
    let planning = move |view: &View| {
        if !is_known {
            return Err(ErrorCode::DelegationTokenRequestNotAllowed);
        }
        check_names(view, &request, &owner)?;
        let settings = view.config.sasl.tokens.as_ref().ok_or(ErrorCode::DelegationTokenAuthDisabled)?;

        let token = new_token(&request, &view.principal, &owner, settings, now_ms);
        if !has_room(&view.image.security, &token) {
            return Err(ErrorCode::PolicyViolation);
        }
        let hmac = settings.hmac(&token.token_id);
        Ok((token, hmac))
    };

    let image = context.core.image();
    review_logins(&context.core, [context.client.as_ref()]);
    if context.client.sasl().is_some_and(|session| session.borrow().is_revoked()) {
        return Err(ErrorCode::DelegationTokenRequestNotAllowed);
    }

    let (token, hmac) = context.compute(image.security.tokens.len(), planning).await?;
    // A token would outlive an owner that is deleted meanwhile.
    let command = delegation_tokens::conditional(&image, SecurityChange::SetToken { token: token.clone() });
    match delegation_tokens::commit(context, command).await {
        Ok(()) => Ok((token, hmac)),
        Err(SETTINGS_CHANGED) => Err(ErrorCode::DelegationTokenRequestNotAllowed),
        Err(code) => Err(code),
    }
}

fn check_names(view: &View, request: &CreateDelegationTokenRequest, owner: &Principal) -> Result<(), ErrorCode> {
    // A token has no groups, and would escape their denials. So a user with groups needs this right for its own, too.
    let is_for_another = *owner != *view.principal;
    if is_for_another && view.check(Operation::CreateTokens, ResourceType::User, &owner.to_string()).is_err() {
        return Err(ErrorCode::DelegationTokenAuthorizationFailed);
    }
    // A service is above all rules.
    if owner.is_service() || request.renewers.iter().any(|renewer| &*renewer.principal_type != Principal::USER) {
        return Err(ErrorCode::InvalidPrincipalType);
    }
    Ok(())
}

fn new_token(
    request: &CreateDelegationTokenRequest,
    requester: &Principal,
    owner: &Principal,
    settings: &TokenSettings,
    now_ms: i64,
) -> DelegationToken {
    let lifetime_ms = match request.max_lifetime_ms {
        wanted if wanted > 0 => wanted.min(settings.lifetime_max_ms),
        _ => settings.lifetime_max_ms,
    };
    let max_timestamp_ms = now_ms.saturating_add(lifetime_ms);
    let renewers = request.renewers.iter().map(|renewer| Principal::user(&*renewer.principal_name).to_string());
    DelegationToken {
        token_id: Uuid::new_v4().simple().to_string(),
        owner: owner.to_string(),
        requester: requester.to_string(),
        renewers: renewers.collect(),
        issue_timestamp_ms: now_ms,
        max_timestamp_ms,
        expiry_timestamp_ms: max_timestamp_ms.min(now_ms.saturating_add(settings.expiry_time_ms)),
    }
}

/// Every node holds all tokens in memory. The per-user limit keeps one user from exhausting the cluster's limit.
fn has_room(security: &SecurityImage, token: &DelegationToken) -> bool {
    let names_bytes: usize = token.renewers.iter().chain([&token.owner]).map(String::len).sum();
    let of_owner = || security.tokens.values().filter(|other| other.owner == token.owner).count();
    security.tokens.len() < DELEGATION_TOKENS_MAX
        && token.renewers.len() <= TOKEN_RENEWERS_MAX
        && names_bytes <= TOKEN_NAMES_MAX_BYTES
        && (security.tokens.len() < DELEGATION_TOKENS_PER_USER_MAX || of_owner() < DELEGATION_TOKENS_PER_USER_MAX)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    fn token(number: usize, owner: &str, renewers: &[String]) -> DelegationToken {
        DelegationToken {
            token_id: number.to_string(),
            owner: owner.to_owned(),
            requester: owner.to_owned(),
            renewers: renewers.to_vec(),
            issue_timestamp_ms: 0,
            max_timestamp_ms: 0,
            expiry_timestamp_ms: 0,
        }
    }

    #[test]
    fn a_user_has_only_so_many_tokens_and_leaves_room_for_others() {
        let mut security = SecurityImage::default();
        for number in 0..DELEGATION_TOKENS_PER_USER_MAX {
            assert!(number % 1000 > 0 || has_room(&security, &token(number, "a", &[])));
            security.tokens.insert(number.to_string().as_str().into(), Arc::new(token(number, "a", &[])));
        }
        assert!(!has_room(&security, &token(0, "a", &[])));
        assert!(has_room(&security, &token(0, "b", &[])));
        assert!(has_room(&security, &token(0, "b", &vec!["r".repeat(80); TOKEN_RENEWERS_MAX])));
        assert!(!has_room(&security, &token(0, "b", &vec!["r".repeat(90); TOKEN_RENEWERS_MAX])));
        assert!(!has_room(&security, &token(0, "b", &vec![String::new(); TOKEN_RENEWERS_MAX + 1])));
    }
}
