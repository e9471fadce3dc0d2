//! OAUTHBEARER (RFC 7628): authentication with a bearer token.
//!
//! With a [`Provider`], the token needs its signature, as in Kafka's `OAuthBearerValidatorCallbackHandler`. Without
//! one, only unsigned tokens are accepted, as in `OAuthBearerUnsecuredValidatorCallbackHandler`. Unsigned tokens prove
//! nothing, so that mode must be configured explicitly.

mod provider;

use thalweg_model::security::Principal;
use thalweg_model::security::sasl::{BearerRules, Provider, Refusal};
use thalweg_service::http::LoginError;
use thalweg_service::jwt::Token;

pub use self::provider::ProviderKeys;

/// The claims of a valid token.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Claims {
    pub principal: Principal,
    pub expires_ms: i64,
}

/// Why a token is refused. The client receives only a JSON status (RFC 7628, 3.2.2); the log has the reason.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Flaw {
    Invalid(&'static str),
    Scope,
    /// The token cannot be verified, because the provider's keys have never loaded.
    Unknown,
}

/// Handles a client's first message. `Ok(Err(answer))` means an invalid token: the client receives the error,
/// acknowledges it and is then refused.
pub(super) fn authenticate(
    rules: &BearerRules,
    message: &[u8],
    keys: &ProviderKeys,
    now_ms: i64,
) -> Result<Result<Claims, String>, Refusal> {
    let (authorization_id, token) = initial_response(message).ok_or(Refusal::Credentials)?;
    let claims = match check(rules, &token, keys, now_ms) {
        Ok(claims) => claims,
        Err(Flaw::Invalid(why)) => {
            tracing::info!("a token is refused: {why}");
            return Ok(Err(r#"{"status":"invalid_token"}"#.to_owned()));
        }
        Err(Flaw::Unknown) => {
            return Err(Refusal::NotNow("the token verification keys are not loaded yet"));
        }
        Err(Flaw::Scope) => {
            let scope = rules.required_scope.join(" ");
            return Ok(Err(serde_json::json!({ "status": "insufficient_scope", "scope": scope }).to_string()));
        }
    };
    if !authorization_id.is_empty() && authorization_id != claims.principal.name {
        let why = format!(
            "Authentication failed: Client requested an authorization id ({authorization_id}) that is different from the token's \
                 principal name ({})",
            claims.principal.name
        );
        return Err(Refusal::Told(why));
    }
    Ok(Ok(claims))
}

/// The claims of a valid token that came without a SASL exchange.
pub(crate) fn check_token(
    rules: &BearerRules,
    token: &str,
    keys: &ProviderKeys,
    now_ms: i64,
) -> Result<Claims, LoginError> {
    check(rules, token, keys, now_ms).map_err(|flaw| {
        tracing::info!(?flaw, "a token is refused");
        if flaw == Flaw::Unknown { LoginError::NoKeys } else { LoginError::Invalid }
    })
}

fn check(rules: &BearerRules, token: &str, keys: &ProviderKeys, now_ms: i64) -> Result<Claims, Flaw> {
    let token = Token::parse(token).ok_or(Flaw::Invalid("it is not a JSON Web Token"))?;
    match &rules.provider {
        Some(provider) => check_origin(provider, &token, keys)?,
        None if token.header("alg") == Some("none") && token.signature.is_empty() => {}
        None => return Err(Flaw::Invalid("it has a signature, and no sasl.oauthbearer.jwks.endpoint.url is set")),
    }
    let expires_ms = check_time(rules, &token, now_ms)?;
    let principal = token.claim(&rules.principal_claim).filter(|name| !name.trim().is_empty());
    let principal = principal.ok_or(Flaw::Invalid("it has no principal claim"))?.to_owned();
    let has: Vec<&str> = token.texts(&rules.scope_claim).into_iter().flat_map(str::split_whitespace).collect();
    if rules.required_scope.iter().any(|scope| !has.contains(&scope.as_str())) {
        return Err(Flaw::Scope);
    }
    let groups = match &rules.groups_claim {
        Some(claim) => token.groups(claim).map_err(Flaw::Invalid)?.unwrap_or_default(),
        None => Vec::new(),
    };
    Ok(Claims { principal: Principal::user(principal).with_groups(&groups), expires_ms })
}

/// Checks the validity period and returns the expiry time.
fn check_time(rules: &BearerRules, token: &Token<'_>, now_ms: i64) -> Result<i64, Flaw> {
    let time = |name| token.time_ms(name).map_err(|()| Flaw::Invalid("a time claim is not a number"));
    let expires_ms = time("exp")?.ok_or(Flaw::Invalid("it has no exp claim"))?;
    let issued_ms = time("iat")?;
    // Kafka's two handlers use different claims for the start of validity.
    let begins_ms = match rules.provider {
        Some(_) if issued_ms.is_none() => return Err(Flaw::Invalid("it has no iat claim")),
        Some(_) => time("nbf")?,
        None => issued_ms,
    };
    if now_ms.saturating_sub(rules.clock_skew_ms) >= expires_ms {
        return Err(Flaw::Invalid("it has expired"));
    }
    let is_early = |begins| begins > now_ms.saturating_add(rules.clock_skew_ms) || begins >= expires_ms;
    if begins_ms.is_some_and(is_early) {
        return Err(Flaw::Invalid("it is not valid yet"));
    }
    Ok(expires_ms)
}

/// Checks the signature, issuer and audience.
fn check_origin(provider: &Provider, token: &Token<'_>, keys: &ProviderKeys) -> Result<(), Flaw> {
    if !keys.vouch(&provider.keys, token).ok_or(Flaw::Unknown)? {
        return Err(Flaw::Invalid("its signature matches none of the provider's keys"));
    }
    if provider.issuer.as_deref().is_some_and(|issuer| token.claim("iss") != Some(issuer)) {
        return Err(Flaw::Invalid("its issuer does not match sasl.oauthbearer.expected.issuer"));
    }
    let is_ours = |audience: &&str| provider.audiences.iter().any(|own| own == audience);
    if !provider.audiences.is_empty() && !token.texts("aud").iter().any(is_ours) {
        return Err(Flaw::Invalid("its audience does not match sasl.oauthbearer.expected.audience"));
    }
    Ok(())
}

/// `n,[a=name],^Akey=value^A…^A`: the name, and the token out of `auth=Bearer …`.
fn initial_response(message: &[u8]) -> Option<(String, String)> {
    let text = std::str::from_utf8(message).ok()?;
    let (authorization_id, rest) = text.strip_prefix("n,")?.split_once(',')?;
    let authorization_id = if authorization_id.is_empty() { "" } else { authorization_id.strip_prefix("a=")? };
    let pairs = rest.strip_prefix('\u{1}')?.strip_suffix("\u{1}\u{1}")?;
    let auth = pairs.split('\u{1}').find_map(|pair| pair.strip_prefix("auth="))?;
    let (scheme, token) = auth.split_once(' ')?;
    let token = token.trim_start_matches(' ');
    let is_bearer = scheme.eq_ignore_ascii_case("bearer") && !token.is_empty();
    is_bearer.then(|| (authorization_id.to_owned(), token.to_owned()))
}
