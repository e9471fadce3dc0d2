//! A login at an OpenID Connect provider: the authorization code flow with PKCE (RFC 7636).
//!
//! A cookie holds the attempt's secret, so any node can finish it. The state, the nonce and the code's verifier are
//! digests of that secret.

use std::time::Duration;

use hyper::header::HOST;
use thalweg_model::security::Principal;
use thalweg_protocol::ErrorCode;
use thalweg_service::{Caller, Event};

use super::provider::{Authorization, Vouched};
use super::session::{Method, Session};
use super::{Identity, hashed, random, renewal};
use crate::Console;
use crate::http::cookies::Cookie;
use crate::http::{Reply, guards};
use crate::params::Params;
use crate::problem::{Problem, Result};
use crate::settings::OidcSettings;
use crate::visit::Visit;

const ATTEMPT_LIFETIME: Duration = Duration::from_secs(600);
/// A cookie holds 4 KiB.
pub(super) const NEXT_BYTES_MAX: usize = 1000;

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
        Ok(vouched) => {
            audit(visit, Ok(&vouched));
            let session = match &visit.identity {
                Identity::Session(session) | Identity::Lapsed(session)
                    if session.method == Method::Oidc && session.user == vouched.user =>
                {
                    session.clone()
                }
                _ => Session::new(Method::Oidc, &vouched.user, console.settings.session),
            };
            let (_, cookies) = renewal::extend(console, session, &vouched);
            cookies.set(console, super::go_on(visit, next))
        }
        Err(why) => fail(visit, next, &why),
    };
    Ok(Cookie::Attempt.clear(console, reply))
}

async fn redeem(visit: &Visit, settings: &OidcSettings, secret: &str) -> Result<Vouched, String> {
    let refusal = visit.query.get("error_description").or(visit.query.get("error")).unwrap_or("it sent no code");
    let authorization = Authorization {
        code: visit.query.get("code").ok_or(refusal)?.to_owned(),
        redirect_uri: callback(visit),
        verifier: part("verifier", secret),
        nonce: part("nonce", secret),
    };
    visit.console.logins.provider.redeem(settings, authorization).await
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
    audit(visit, Err(why));
    super::form(visit, next, Some(&Problem::forbidden(format!("The login at the provider failed: {why:.300}"))))
}

fn audit(visit: &Visit, login: Result<&Vouched, &str>) {
    let mut caller = Caller { principal: Principal::anonymous(), address: visit.caller.address };
    let mut event = Event {
        action: "login.http",
        resource_type: "user",
        resource: String::new(),
        result: ErrorCode::None,
        details: vec![("mechanism", "oidc".to_owned())],
    };
    match login {
        Ok(Vouched { user, groups, .. }) => {
            caller.principal = Principal::user(user).with_groups(groups.as_deref().unwrap_or_default());
            event.resource.clone_from(user);
            event.details.extend(groups.as_ref().map(|groups| ("groups", groups.join(";"))));
        }
        Err(why) => {
            event.result = ErrorCode::SaslAuthenticationFailed;
            event.details.push(("reason", why.to_owned()));
        }
    }
    visit.console.broker.host().audit(crate::NAME, &caller, event);
}
