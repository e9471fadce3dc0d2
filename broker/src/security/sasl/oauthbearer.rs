//! OAUTHBEARER (RFC 7628): a client shows a token that somebody gave it.
//!
//! With [`Provider`] the token must be signed by the provider, as for Kafka's `OAuthBearerValidatorCallbackHandler`. Without one only those
//! are taken that nobody signed, as by `OAuthBearerUnsecuredValidatorCallbackHandler`, which must be asked for: they prove nothing.

mod keys;
mod provider;
mod token;

use thalweg_model::security::sasl::{BearerRules, Provider, Refusal};

pub use self::provider::ProviderKeys;
use self::token::Token;

/// What a good token says.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Claims {
    pub principal: String,
    pub expires_ms: i64,
}

/// What is wrong with a token. The client gets JSON that says little more than that (RFC 7628, 3.2.2); the log has the reason.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Flaw {
    Invalid(&'static str),
    Scope,
    /// It may be good: the provider's keys were never had.
    Unknown,
}

/// Reads a client's first message. `Ok(Err(answer))` is a bad token: the client gets to read why, says that it did, and is refused.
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
            return Err(Refusal::NotNow("the keys that tokens are checked with are not there yet"));
        }
        Err(Flaw::Scope) => {
            let scope = rules.required_scope.join(" ");
            return Ok(Err(serde_json::json!({ "status": "insufficient_scope", "scope": scope }).to_string()));
        }
    };
    if !authorization_id.is_empty() && authorization_id != claims.principal {
        let why = format!(
            "Authentication failed: Client requested an authorization id ({authorization_id}) that is different from the token's \
                 principal name ({})",
            claims.principal
        );
        return Err(Refusal::Told(why));
    }
    Ok(Ok(claims))
}

fn check(rules: &BearerRules, token: &str, keys: &ProviderKeys, now_ms: i64) -> Result<Claims, Flaw> {
    let token = Token::parse(token).ok_or(Flaw::Invalid("it is no JSON Web Token"))?;
    match &rules.provider {
        Some(provider) => check_origin(provider, &token, keys)?,
        None if token.header("alg") == Some("none") && token.signature.is_empty() => {}
        None => return Err(Flaw::Invalid("it has a signature, and no sasl.oauthbearer.jwks.endpoint.url is set")),
    }
    let expires_ms = check_time(rules, &token, now_ms)?;
    let principal = token.claim(&rules.principal_claim).filter(|name| !name.trim().is_empty());
    let principal = principal.ok_or(Flaw::Invalid("it names nobody"))?.to_owned();
    let has: Vec<&str> = token.texts(&rules.scope_claim).into_iter().flat_map(str::split_whitespace).collect();
    if rules.required_scope.iter().any(|scope| !has.contains(&scope.as_str())) {
        return Err(Flaw::Scope);
    }
    Ok(Claims { principal, expires_ms })
}

/// Until when the token is good.
fn check_time(rules: &BearerRules, token: &Token<'_>, now_ms: i64) -> Result<i64, Flaw> {
    let time = |name| token.time_ms(name).map_err(|()| Flaw::Invalid("a time in it is no number"));
    let expires_ms = time("exp")?.ok_or(Flaw::Invalid("it does not say when it expires"))?;
    let issued_ms = time("iat")?;
    // Kafka's two handlers differ in what says from when on a token is good.
    let begins_ms = match rules.provider {
        Some(_) if issued_ms.is_none() => return Err(Flaw::Invalid("it does not say when it was issued")),
        Some(_) => time("nbf")?,
        None => issued_ms,
    };
    if now_ms.saturating_sub(rules.clock_skew_ms) >= expires_ms {
        return Err(Flaw::Invalid("it has expired"));
    }
    let is_early = |begins| begins > now_ms.saturating_add(rules.clock_skew_ms) || begins >= expires_ms;
    if begins_ms.is_some_and(is_early) {
        return Err(Flaw::Invalid("it is not good yet"));
    }
    Ok(expires_ms)
}

/// Whether it gave out the token, and for us.
fn check_origin(provider: &Provider, token: &Token<'_>, keys: &ProviderKeys) -> Result<(), Flaw> {
    if !keys.vouch(&provider.keys, token).ok_or(Flaw::Unknown)? {
        return Err(Flaw::Invalid("no key of the provider has signed it"));
    }
    if provider.issuer.as_deref().is_some_and(|issuer| token.claim("iss") != Some(issuer)) {
        return Err(Flaw::Invalid("it is not of sasl.oauthbearer.expected.issuer"));
    }
    let is_ours = |audience: &&str| provider.audiences.iter().any(|own| own == audience);
    if !provider.audiences.is_empty() && !token.texts("aud").iter().any(is_ours) {
        return Err(Flaw::Invalid("it is not for sasl.oauthbearer.expected.audience"));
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
