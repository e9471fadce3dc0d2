//! DescribeDelegationToken (KIP-48)
//!
//! Behaviour: returns the tokens that the client owns, requested, may renew or may describe, optionally filtered by
//! owner. The response includes the secrets, as in Kafka.

use std::collections::HashSet;

use thalweg_model::metadata::DelegationToken;
use thalweg_model::security::Principal;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::describe_delegation_token_response::{
    DescribedDelegationToken, DescribedDelegationTokenRenewer,
};
use thalweg_protocol::messages::{DescribeDelegationTokenRequest, DescribeDelegationTokenResponse};
use thalweg_protocol::{StrBytes, VersionRange};

use super::delegation_tokens;
use crate::request::{Context, View};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 1, max: 3 };

pub(crate) async fn handle(
    context: Context,
    request: DescribeDelegationTokenRequest,
) -> DescribeDelegationTokenResponse {
    let is_known = delegation_tokens::is_client_known(&context);
    let describing = move |view: &View| {
        let described =
            if is_known { describe(view, request) } else { Err(ErrorCode::DelegationTokenRequestNotAllowed) };
        let response = DescribeDelegationTokenResponse::default();
        match described {
            Ok(tokens) => response.with_tokens(tokens),
            Err(code) => response.with_error_code(code.code()),
        }
    };
    context.compute(context.core.image().security.tokens.len(), describing).await
}

fn describe(view: &View, request: DescribeDelegationTokenRequest) -> Result<Vec<DescribedDelegationToken>, ErrorCode> {
    let settings = view.config.sasl.tokens.as_ref().ok_or(ErrorCode::DelegationTokenAuthDisabled)?;
    let owners: Option<HashSet<String>> = request.owners.map(|owners| {
        let principal = |kind: StrBytes, name: StrBytes| Principal::new(&kind, name.as_str());
        owners.into_iter().map(|owner| principal(owner.principal_type, owner.principal_name).to_string()).collect()
    });
    let is_shown = |token: &DelegationToken| {
        owners.as_ref().is_none_or(|owners| token.concerned().any(|name| owners.contains(name)))
            && (token.concerns(&view.principal)
                || view.is_allowed(Operation::Describe, ResourceType::DelegationToken, &token.token_id)
                || view.is_allowed(Operation::DescribeTokens, ResourceType::User, &token.owner))
    };

    let mut described = Vec::new();
    for token in view.image.security.tokens.values().filter(|token| is_shown(token)) {
        let token = told(view.version, token, settings.hmac(&token.token_id));
        view.allowance.pay_for(&token)?;
        view.allowance.pay(size_of_val(token.renewers.as_slice()))?;
        described.push(token);
    }
    Ok(described)
}

fn told(version: i16, token: &DelegationToken, hmac: Vec<u8>) -> DescribedDelegationToken {
    let (owner_kind, owner) = split(&token.owner);
    let renewers = token.renewers.iter().map(|renewer| {
        let (kind, name) = split(renewer);
        DescribedDelegationTokenRenewer::default().with_principal_type(kind).with_principal_name(name)
    });
    let mut described = DescribedDelegationToken::default()
        .with_principal_type(owner_kind)
        .with_principal_name(owner)
        .with_issue_timestamp(token.issue_timestamp_ms)
        .with_expiry_timestamp(token.expiry_timestamp_ms)
        .with_max_timestamp(token.max_timestamp_ms)
        .with_token_id(StrBytes::from_string(token.token_id.clone()))
        .with_hmac(hmac.into())
        .with_renewers(renewers.collect());
    if version >= 3 {
        (described.token_requester_principal_type, described.token_requester_principal_name) = split(&token.requester);
    }
    described
}

fn split(principal: &str) -> (StrBytes, StrBytes) {
    let principal = Principal::parse(principal).unwrap_or_else(Principal::anonymous);
    (StrBytes::from_string(principal.kind), StrBytes::from_string(principal.name))
}
