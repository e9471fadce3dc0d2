//! The calls to an OpenID Connect provider, and the checks of its answers.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use thalweg_model::config::PublicUrl;
use thalweg_service::http_client;
use thalweg_service::jwt::{self, Key, Token};
use thalweg_service::workers::Workers;

use crate::now_ms;
use crate::params::escaped;
use crate::settings::OidcSettings;

const DISCOVERY_LIFETIME: Duration = Duration::from_secs(300);
const ANSWER_BYTES_MAX: u64 = 1 << 20;
/// The claims that vouch for `email`. Entra has no `email_verified`, and lets a tenant set any address.
const VERIFYING_CLAIMS: [&str; 2] = ["email_verified", "xms_edov"];
/// For a renewal whose answer names no lifetime.
const LIFETIME_DEFAULT_SECONDS: i64 = 300;

pub(super) struct Provider {
    calls: Workers,
    discovered: RefCell<Option<(Arc<Endpoints>, Instant)>>,
}

#[derive(Deserialize)]
pub(super) struct Endpoints {
    issuer: String,
    pub(super) authorization_endpoint: String,
    token_endpoint: String,
    jwks_uri: String,
    userinfo_endpoint: Option<String>,
}

#[derive(Deserialize)]
struct Granted {
    id_token: Option<String>,
    access_token: Option<String>,
    refresh_token: Option<String>,
    /// Entra writes it as a string in some answers.
    #[serde(default)]
    expires_in: Value,
    error: Option<String>,
    error_description: Option<String>,
}

/// The provider's word for a user.
pub(super) struct Vouched {
    pub(super) user: String,
    /// `None` without `thalweg.oauth.groups.claim`.
    pub(super) groups: Option<Vec<String>>,
    pub(super) expires_ms: i64,
    pub(super) refresh_token: Option<String>,
}

/// The end of a login in the browser.
pub(super) struct Authorization {
    pub(super) code: String,
    pub(super) redirect_uri: String,
    pub(super) verifier: String,
    pub(super) nonce: String,
}

impl Provider {
    pub(super) fn new() -> Self {
        Self { calls: Workers::new(1), discovered: RefCell::default() }
    }

    pub(super) async fn endpoints(&self, settings: &OidcSettings) -> Result<Arc<Endpoints>, String> {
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

    pub(super) async fn redeem(
        &self,
        settings: &OidcSettings,
        authorization: Authorization,
    ) -> Result<Vouched, String> {
        let endpoints = self.endpoints(settings).await?;
        let settings = settings.clone();
        self.calls.run(move || endpoints.redeem(&settings, &authorization)).await
    }

    pub(super) async fn refresh(
        &self,
        settings: &OidcSettings,
        user: String,
        token: String,
    ) -> Result<Vouched, String> {
        let endpoints = self.endpoints(settings).await?;
        let settings = settings.clone();
        self.calls.run(move || endpoints.refresh(&settings, user, token)).await
    }
}

/// These calls block.
impl Endpoints {
    fn redeem(&self, settings: &OidcSettings, authorization: &Authorization) -> Result<Vouched, String> {
        let Authorization { code, redirect_uri, verifier, nonce } = authorization;
        let form = [
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", redirect_uri),
            ("code_verifier", verifier),
        ];
        let granted = request_token(&self.token_endpoint, settings, &form)?;
        let (token, expires_ms) =
            self.verify(granted.id_token.as_ref().ok_or("it sent no ID token")?, settings, Some(nonce))?;

        let user_info = || self.user_info(&granted);
        Ok(Vouched {
            user: user(&token, &settings.user_claim, user_info)?,
            groups: groups(Some(&token), settings, user_info)?,
            expires_ms,
            refresh_token: granted.refresh_token,
        })
    }

    /// OpenID Connect Core, 12.2: the answer need have neither an ID token nor another refresh token.
    fn refresh(&self, settings: &OidcSettings, user: String, refresh_token: String) -> Result<Vouched, String> {
        let form = [("grant_type", "refresh_token"), ("refresh_token", &refresh_token)];
        let granted = request_token(&self.token_endpoint, settings, &form)?;
        let verified = granted.id_token.as_ref().map(|text| self.verify(text, settings, None)).transpose()?;
        let groups = groups(verified.as_ref().map(|(token, _)| token), settings, || self.user_info(&granted))?;
        let expires_ms = match verified {
            Some((token, _)) if token.claim(&settings.user_claim).is_some_and(|name| name != user) => {
                return Err("the user has another name".to_owned());
            }
            Some((_, expires_ms)) => expires_ms,
            None => {
                let seconds = granted.expires_in.as_i64().or_else(|| granted.expires_in.as_str()?.parse().ok());
                now_ms().saturating_add(seconds.unwrap_or(LIFETIME_DEFAULT_SECONDS).saturating_mul(1000))
            }
        };
        Ok(Vouched { user, groups, expires_ms, refresh_token: granted.refresh_token.or(Some(refresh_token)) })
    }

    fn user_info(&self, granted: &Granted) -> Result<Option<Value>, String> {
        let access = self.userinfo_endpoint.as_ref().zip(granted.access_token.as_deref());
        access.map(|(url, access_token)| json(&get(url, Some(access_token))?)).transpose()
    }

    /// Returns the ID token with its expiry.
    fn verify<'a>(
        &self,
        text: &'a str,
        settings: &OidcSettings,
        nonce: Option<&str>,
    ) -> Result<(Token<'a>, i64), String> {
        let keys = jwt::parse_set(&get(&self.jwks_uri, None)?)?;
        let token = Token::parse(text).ok_or("its ID token is malformed")?;
        check(&token, &keys, &self.issuer, settings, nonce).map(|expires_ms| (token, expires_ms))
    }
}

/// OpenID Connect Core, 3.1.3.7. Returns the expiry. A renewal has no nonce.
fn check(
    token: &Token<'_>,
    keys: &[Key],
    issuer: &str,
    settings: &OidcSettings,
    nonce: Option<&str>,
) -> Result<i64, String> {
    let client = settings.client_id.as_str();
    let expires_ms = token.time_ms("exp").ok().flatten().unwrap_or(0);
    let is_ours = token.texts("aud").contains(&client) && token.claim("azp").is_none_or(|party| party == client);
    let rules = [
        (keys.iter().any(|key| key.is_called(token.header("kid")) && key.has_signed(token)), "is not signed by it"),
        (token.claim("iss") == Some(issuer), "names another issuer"),
        (is_ours, "is for another client"),
        (nonce.is_none() || token.claim("nonce") == nonce, "belongs to another login"),
        (now_ms() < expires_ms, "has expired; compare the clocks"),
    ];
    rules.iter().find(|(holds, _)| !holds).map_or(Ok(expires_ms), |(_, flaw)| Err(format!("its ID token {flaw}")))
}

/// A provider may leave claims to its UserInfo endpoint (OpenID Connect Core, 5.4), as Okta does with `email_verified`.
fn user(
    token: &Token<'_>,
    claim: &str,
    user_info: impl FnOnce() -> Result<Option<Value>, String>,
) -> Result<String, String> {
    let in_token = token.claim(claim).filter(|user| !user.is_empty());
    let needs_proof = claim == "email";
    if let Some(user) = in_token
        && (!needs_proof || VERIFYING_CLAIMS.iter().any(|name| token.is_true(name)))
    {
        return Ok(user.to_owned());
    }

    let info = user_info()?;
    let text = |name| info.as_ref()?.get(name)?.as_str();
    if info.is_some() && text("sub").is_none_or(|subject| token.claim("sub") != Some(subject)) {
        return Err("its UserInfo is of another user".to_owned());
    }
    let in_info = text(claim).filter(|user| !user.is_empty());
    let user = in_token.or(in_info).ok_or_else(|| format!("it has no claim `{claim}` for this user"))?;

    let proof = info.as_ref().and_then(|info| info.get("email_verified"));
    let is_verified =
        proof.is_some_and(|proof| *proof == true || *proof == "true") && in_info.is_none_or(|same| same == user);
    if needs_proof && !is_verified {
        return Err(
            "the user's address is not verified; Entra tells that only with the optional claim `xms_edov`".to_owned()
        );
    }
    Ok(user.to_owned())
}

/// Providers leave the claim out for a user without groups. Only an ID token can say so: UserInfo may never have it.
fn groups(
    token: Option<&Token<'_>>,
    settings: &OidcSettings,
    user_info: impl FnOnce() -> Result<Option<Value>, String>,
) -> Result<Option<Vec<String>>, String> {
    let Some(claim) = &settings.groups_claim else { return Ok(None) };
    if let Some(token) = token
        && let Some(groups) = token.groups(claim)?
    {
        return Ok(Some(groups));
    }

    if let Some(Value::Object(info)) = user_info()? {
        if token.is_some_and(|token| token.claim("sub") != info.get("sub").and_then(Value::as_str)) {
            return Err("its UserInfo is of another user".to_owned());
        }
        if let Some(groups) = jwt::groups_in(&info, claim)? {
            return Ok(Some(groups));
        }
    }
    if token.is_some() { Ok(Some(Vec::new())) } else { Err("it has not confirmed the user's groups".to_owned()) }
}

fn request_token(url: &str, settings: &OidcSettings, form: &[(&str, &str)]) -> Result<Granted, String> {
    let credentials = format!("{}:{}", escaped(&settings.client_id), escaped(settings.client_secret.reveal()));
    let request =
        http_client::agent(url).post(url).header("authorization", format!("Basic {}", STANDARD.encode(credentials)));
    let answer = request.config().http_status_as_error(false).max_redirects(0).build().send_form(form.iter().copied());
    let body = answer.and_then(|mut answer| answer.body_mut().with_config().limit(ANSWER_BYTES_MAX).read_to_vec());
    let granted: Granted = json(&body.map_err(|error| format!("{url}: {error}"))?)?;
    if granted.error.is_some() || (granted.id_token.is_none() && granted.access_token.is_none()) {
        return Err(granted.error_description.or(granted.error).unwrap_or_else(|| "it sent no token".to_owned()));
    }
    Ok(granted)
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
        let settings = OidcSettings {
            issuer: "i".to_owned(),
            client_id: "c".to_owned(),
            client_secret: Secret::new(""),
            scopes: Vec::new(),
            user_claim: claim.to_owned(),
            groups_claim: None,
        };
        let keys = jwt::parse_set(set.to_string().as_bytes()).unwrap();
        let token = Token::parse(&token).unwrap();
        check(&token, &keys, "i", &settings, Some("n"))?;
        user(&token, claim, || Ok(change.get("info").cloned()))
    }

    #[test]
    fn addresses_count_as_okta_and_entra_verify_them() {
        let okta = json!({"email": "a@b", "info": {"sub": "ann", "email": "a@b", "email_verified": true}});
        let entra = json!({"email": "a@b", "xms_edov": true});
        assert_eq!([okta, entra].map(|claims| checked("email", claims, 1).unwrap()), ["a@b"; 2]);
        let of_another = json!({"email": "a@b", "info": {"sub": "ann", "email": "c@d", "email_verified": true}});
        assert!(checked("email", of_another, 1).unwrap_err().contains("not verified"));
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
