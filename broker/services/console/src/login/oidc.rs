//! A login at an OpenID Connect provider: the authorization code flow with PKCE (RFC 7636).
//!
//! A cookie holds the attempt's secret, so any node can finish it. The state, the nonce and the code's verifier are
//! digests of that secret.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::header::HOST;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use thalweg_model::config::{OidcSettings, PublicUrl};
use thalweg_model::security::Principal;
use thalweg_protocol::ErrorCode;
use thalweg_service::jwt::{self, Key, Token};
use thalweg_service::workers::Workers;
use thalweg_service::{Caller, Event, http_client};

use super::session::{Method, Session};
use super::{hashed, random};
use crate::http::cookies::Cookie;
use crate::http::{Reply, guards};
use crate::params::{Params, escaped};
use crate::problem::{Problem, Result};
use crate::visit::Visit;
use crate::{Console, now_ms};

const ATTEMPT_LIFETIME: Duration = Duration::from_secs(600);
const DISCOVERY_LIFETIME: Duration = Duration::from_secs(300);
const ANSWER_BYTES_MAX: u64 = 1 << 20;
/// A cookie holds 4 KiB.
const NEXT_BYTES_MAX: usize = 1000;

pub(super) struct Provider {
    calls: Workers,
    discovered: RefCell<Option<(Arc<Endpoints>, Instant)>>,
}

#[derive(Deserialize)]
struct Endpoints {
    issuer: String,
    authorization_endpoint: String,
    token_endpoint: String,
    jwks_uri: String,
    userinfo_endpoint: Option<String>,
}

#[derive(Deserialize)]
struct Granted {
    id_token: Option<String>,
    access_token: Option<String>,
    error: Option<String>,
    error_description: Option<String>,
}

impl Provider {
    pub(super) fn new() -> Self {
        Self { calls: Workers::new(1), discovered: RefCell::default() }
    }

    async fn endpoints(&self, settings: &OidcSettings) -> Result<Arc<Endpoints>, String> {
        if let Some((known, _)) = self.discovered.borrow().as_ref().filter(|(_, at)| at.elapsed() < DISCOVERY_LIFETIME)
        {
            return Ok(Arc::clone(known));
        }
        let issuer = settings.issuer.trim_end_matches('/');
        let url = format!("{issuer}/.well-known/openid-configuration");
        let found: Endpoints = self.calls.run(move || json(&get(&url, None)?)).await?;
        if found.issuer.trim_end_matches('/') != issuer {
            return Err(format!("it calls itself {}, and not {issuer}", found.issuer));
        }
        let is_private = |url: &&String| {
            let origin: Vec<_> = url.splitn(4, '/').take(3).collect();
            PublicUrl::parse(&origin.join("/")).is_some_and(|url| url.is_private())
        };
        let urls = [&found.authorization_endpoint, &found.token_endpoint, &found.jwks_uri];
        if let Some(url) = urls.into_iter().chain(&found.userinfo_endpoint).find(|url| !is_private(url)) {
            return Err(format!("its endpoint {url} has no TLS"));
        }
        let found = Arc::new(found);
        self.discovered.replace(Some((Arc::clone(&found), Instant::now())));
        Ok(found)
    }
}

pub(crate) async fn begin(visit: &Visit) -> Result<Reply> {
    let (settings, logins) = (settings(visit)?, &visit.console.logins);
    let next = visit.query.get("next").filter(|next| next.len() <= NEXT_BYTES_MAX).unwrap_or_default();
    let _place = logins.take_place()?;
    let endpoints = match logins.provider.endpoints(settings).await {
        Ok(endpoints) => endpoints,
        Err(why) => return Ok(fail(visit, next, &why)),
    };
    let secret = random();
    let others = settings.scopes.iter().map(String::as_str).filter(|scope| *scope != "openid");
    let scope = std::iter::once("openid").chain(others).collect::<Vec<_>>().join(" ");
    let (endpoint, own) =
        endpoints.authorization_endpoint.split_once('?').unwrap_or((&endpoints.authorization_endpoint, ""));
    let query = Params::parse(own.as_bytes()).with(&[
        ("response_type", "code"),
        ("client_id", &settings.client_id),
        ("redirect_uri", &callback(visit)),
        ("scope", &scope),
        ("state", &part("state", &secret)),
        ("nonce", &part("nonce", &secret)),
        ("code_challenge", &hashed(&part("verifier", &secret))),
        ("code_challenge_method", "S256"),
    ]);
    let reply = Reply::redirect(&query.at(endpoint));
    Ok(Cookie::Attempt.set(&visit.console, reply, &format!("{secret} {next}"), Some(ATTEMPT_LIFETIME)))
}

pub(crate) async fn finish(visit: &Visit) -> Result<Reply> {
    let (settings, console) = (settings(visit)?, &visit.console);
    let attempt = Cookie::Attempt.get(console, &visit.headers).unwrap_or_default();
    let begun = attempt.split_once(' ').filter(|(secret, _)| visit.query.get("state") == Some(&part("state", secret)));
    let Some((secret, next)) = begun else {
        let problem = Problem::forbidden("This login has expired, or did not begin in this browser.");
        return Ok(super::form(visit, "", Some(&problem)));
    };
    let _place = console.logins.take_place()?;
    let reply = match redeem(visit, settings, secret).await {
        Ok((user, expires_ms)) => {
            audit(visit, Some(&user), None);
            let lifetime = Duration::from_millis(expires_ms.saturating_sub(now_ms()).try_into().unwrap_or(0));
            let session = Session::new(Method::Oidc, &user, lifetime.min(console.settings.session));
            super::admit(visit, &session.seal(console).unwrap_or_default(), next)
        }
        Err(why) => fail(visit, next, &why),
    };
    Ok(Cookie::Attempt.clear(console, reply))
}

/// Returns the user, and the expiry of the ID token.
async fn redeem(visit: &Visit, settings: &OidcSettings, secret: &str) -> Result<(String, i64), String> {
    let refusal = visit.query.get("error_description").or(visit.query.get("error")).unwrap_or("it sent no code");
    let code = visit.query.get("code").ok_or(refusal)?;
    let provider = &visit.console.logins.provider;
    let endpoints = provider.endpoints(settings).await?;
    let form = [
        ("grant_type", "authorization_code".to_owned()),
        ("code", code.to_owned()),
        ("redirect_uri", callback(visit)),
        ("code_verifier", part("verifier", secret)),
    ];
    let (settings, nonce) = (settings.clone(), part("nonce", secret));
    let redeem = move || {
        let (token, access_token) = request_token(&endpoints.token_endpoint, &settings, form)?;
        let keys = jwt::parse_set(&get(&endpoints.jwks_uri, None)?)?;
        let token = Token::parse(&token).ok_or("its ID token is malformed")?;
        let expires_ms = check(&token, &keys, &endpoints.issuer, &settings, &nonce)?;
        let claim = settings.user_claim.as_str();
        let user = match (token.claim(claim), endpoints.userinfo_endpoint.as_ref().zip(access_token)) {
            (None, Some((url, access_token))) => user_in_info(&token, &json(&get(url, Some(&access_token))?)?, claim),
            (own, _) => user(claim, own, token.is_true("email_verified")),
        };
        Ok((user?, expires_ms))
    };
    provider.calls.run(redeem).await
}

/// OpenID Connect Core, 3.1.3.7. Returns the expiry.
fn check(token: &Token<'_>, keys: &[Key], issuer: &str, settings: &OidcSettings, nonce: &str) -> Result<i64, String> {
    let client = settings.client_id.as_str();
    let expires_ms = token.time_ms("exp").ok().flatten().unwrap_or(0);
    let is_ours = token.texts("aud").contains(&client) && token.claim("azp").is_none_or(|party| party == client);
    let rules = [
        (keys.iter().any(|key| key.is_called(token.header("kid")) && key.has_signed(token)), "is not signed by it"),
        (token.claim("iss") == Some(issuer), "names another issuer"),
        (is_ours, "is for another client"),
        (token.claim("nonce") == Some(nonce), "belongs to another login"),
        (now_ms() < expires_ms, "has expired; compare the clocks"),
    ];
    rules.iter().find(|(holds, _)| !holds).map_or(Ok(expires_ms), |(_, flaw)| Err(format!("its ID token {flaw}")))
}

fn user(claim: &str, value: Option<&str>, is_verified: bool) -> Result<String, String> {
    match value.filter(|user| !user.is_empty()) {
        None => Err(format!("it has no claim `{claim}` for this user")),
        Some(_) if claim == "email" && !is_verified => Err("the user's address is not verified".to_owned()),
        Some(user) => Ok(user.to_owned()),
    }
}

/// A provider may leave the claims of a scope to its UserInfo endpoint (OpenID Connect Core, 5.3.2 and 5.4).
fn user_in_info(token: &Token<'_>, info: &Value, claim: &str) -> Result<String, String> {
    let text = |name| info.get(name).and_then(Value::as_str);
    if text("sub").is_none_or(|subject| token.claim("sub") != Some(subject)) {
        return Err("its UserInfo is of another user".to_owned());
    }
    user(claim, text(claim), info.get("email_verified") == Some(&Value::Bool(true)))
}

/// Returns the ID token and the access token.
fn request_token(
    url: &str,
    settings: &OidcSettings,
    form: [(&str, String); 4],
) -> Result<(String, Option<String>), String> {
    let credentials = format!("{}:{}", escaped(&settings.client_id), escaped(settings.client_secret.reveal()));
    let request =
        http_client::agent(url).post(url).header("authorization", format!("Basic {}", STANDARD.encode(credentials)));
    let answer = request.config().http_status_as_error(false).max_redirects(0).build().send_form(form);
    let body = answer.and_then(|mut answer| answer.body_mut().with_config().limit(ANSWER_BYTES_MAX).read_to_vec());
    let granted: Granted = json(&body.map_err(|error| format!("{url}: {error}"))?)?;
    let refusal = granted.error_description.or(granted.error).unwrap_or_else(|| "it sent no ID token".to_owned());
    Ok((granted.id_token.ok_or(refusal)?, granted.access_token))
}

fn get(url: &str, access_token: Option<&str>) -> Result<Vec<u8>, String> {
    let request = http_client::agent(url).get(url);
    let answer = match access_token {
        Some(token) => request.header("authorization", format!("Bearer {token}")).call(),
        None => request.call(),
    };
    let body = answer.and_then(|mut answer| answer.body_mut().with_config().limit(ANSWER_BYTES_MAX).read_to_vec());
    body.map_err(|error| format!("{url}: {error}"))
}

fn json<T: DeserializeOwned>(body: &[u8]) -> Result<T, String> {
    serde_json::from_slice(body).map_err(|error| format!("its answer is unreadable: {error}"))
}

fn part(purpose: &str, secret: &str) -> String {
    hashed(&format!("{purpose} {secret}"))
}

fn settings(visit: &Visit) -> Result<&OidcSettings> {
    visit.console.settings.oidc.as_ref().ok_or_else(|| Problem::missing("This console has no login provider."))
}

/// The provider accepts only the addresses that are registered there, so a forged `Host` leads nowhere.
fn callback(visit: &Visit) -> String {
    let Console { settings, has_tls, base, .. } = &*visit.console;
    let (is_secure, host) = match &settings.url {
        Some(url) => (url.is_secure, url.host.as_str()),
        None => (*has_tls, guards::header(&visit.headers, HOST).unwrap_or_default()),
    };
    format!("{}://{host}{base}login/callback", if is_secure { "https" } else { "http" })
}

fn fail(visit: &Visit, next: &str, why: &str) -> Reply {
    audit(visit, None, Some(why));
    super::form(visit, next, Some(&Problem::forbidden(format!("The login at the provider failed: {why:.300}"))))
}

fn audit(visit: &Visit, user: Option<&str>, failure: Option<&str>) {
    let caller = Caller { principal: user.map_or_else(Principal::anonymous, Principal::user), ..visit.caller.clone() };
    let event = Event {
        action: "login.http",
        resource_type: "user",
        resource: user.unwrap_or_default().to_owned(),
        result: if failure.is_some() { ErrorCode::SaslAuthenticationFailed } else { ErrorCode::None },
        details: [("mechanism", "oidc".to_owned())]
            .into_iter()
            .chain(failure.map(|why| ("reason", why.to_owned())))
            .collect(),
    };
    visit.console.broker.host().audit(crate::NAME, &caller, event);
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
    use ring::signature::{Ed25519KeyPair, KeyPair as _};
    use serde_json::json;
    use thalweg_model::security::sasl::Secret;

    use super::*;

    fn checked(claim: &str, change: Value, seed: u8) -> Result<String, String> {
        let key = |seed| Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap();
        let set = json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": BASE64.encode(key(1).public_key())}]});
        let mut claims = json!({"iss": "i", "aud": "c", "nonce": "n", "exp": now_ms() / 1000 + 600, "sub": "ann"});
        change.as_object().unwrap().iter().for_each(|(name, value)| claims[name] = value.clone());
        let signed = format!("{}.{}", BASE64.encode(r#"{"alg":"EdDSA"}"#), BASE64.encode(claims.to_string()));
        let token = format!("{signed}.{}", BASE64.encode(key(seed).sign(signed.as_bytes())));
        let (issuer, client_id, user_claim) = ("i".to_owned(), "c".to_owned(), claim.to_owned());
        let settings =
            OidcSettings { issuer, client_id, client_secret: Secret::new(""), scopes: Vec::new(), user_claim };
        let keys = jwt::parse_set(set.to_string().as_bytes()).unwrap();
        let token = Token::parse(&token).unwrap();
        check(&token, &keys, "i", &settings, "n")?;
        match change.get("info") {
            Some(info) => user_in_info(&token, info, claim),
            None => user(claim, token.claim(claim), token.is_true("email_verified")),
        }
    }

    #[test]
    fn each_rule_for_an_id_token_refuses_on_its_own() {
        assert_eq!(checked("sub", json!({"aud": ["x", "c"]}), 1).unwrap(), "ann");
        assert_eq!(checked("email", json!({"email": "a@b", "email_verified": true}), 1).unwrap(), "a@b");
        for (claim, change, seed, words) in [
            ("sub", json!({}), 2, "not signed"),
            ("sub", json!({"iss": "x"}), 1, "issuer"),
            ("sub", json!({"aud": "x"}), 1, "client"),
            ("sub", json!({"azp": "x"}), 1, "client"),
            ("sub", json!({"nonce": null}), 1, "another login"),
            ("sub", json!({"exp": 1}), 1, "expired"),
            ("sub", json!({"sub": ""}), 1, "no claim"),
            ("email", json!({"email": "a@b"}), 1, "not verified"),
            ("email", json!({"info": {"sub": "ann", "email": "a@b"}}), 1, "not verified"),
            ("name", json!({"info": {"sub": "bob", "name": "Bob"}}), 1, "another user"),
        ] {
            assert!(checked(claim, change, seed).unwrap_err().contains(words), "{words}");
        }
    }
}
