//! A visitor's identity, from a login's session or a client certificate.

mod brake;
mod oidc;
mod session;

use std::time::Duration;

use askama::Template;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyper::header::{HeaderName, RETRY_AFTER};
use hyper::{HeaderMap, StatusCode};
use ring::digest::{SHA256, digest};
use ring::rand::SystemRandom;
use thalweg_model::security::Principal;
use thalweg_service::workers::Workers;
use thalweg_service::{Caller, Credentials};
use tokio::sync::Semaphore;

use self::brake::Brake;
pub(crate) use self::oidc::{begin as begin_oidc, finish as finish_oidc};
use self::session::{Ended, Method, Session};
use crate::Console;
use crate::http::cookies::Cookie;
use crate::http::{Reply, guards};
use crate::params::address;
use crate::problem::{Problem, Result};
use crate::ui::{Html, Notice, Page};
use crate::visit::Visit;

/// Further logins are refused until one of these has its answer.
const LOGINS_WAITING_MAX: usize = 64;

pub(crate) struct Logins {
    /// One thread each, so that neither a flood of passwords nor a silent provider takes more.
    passwords: Workers,
    provider: oidc::Provider,
    waiting: Semaphore,
    brake: Brake,
    ended: Ended,
}

pub(crate) enum Identity {
    /// The console needs no login.
    Anyone,
    Certificate,
    Session(Session),
    /// `was` is the method of a session that has ended.
    Stranger {
        was: Option<Method>,
    },
}

impl Logins {
    pub(crate) fn new() -> Self {
        Self {
            passwords: Workers::new(1),
            provider: oidc::Provider::new(),
            waiting: Semaphore::new(LOGINS_WAITING_MAX),
            brake: Brake::default(),
            ended: Ended::default(),
        }
    }

    fn take_place(&self) -> Result<tokio::sync::SemaphorePermit<'_>> {
        self.waiting.try_acquire().map_err(|_| Problem::busy("Too many logins are waiting. Try again in a moment."))
    }
}

impl Identity {
    pub(crate) const fn is_admitted(&self) -> bool {
        !matches!(self, Self::Stranger { .. })
    }

    /// The token of a browser's forms. It changes with the session.
    pub(crate) fn token(&self, secret: &str) -> String {
        let session = if let Self::Session(session) = self { session.id.as_str() } else { "" };
        hashed(&format!("form {session} {secret}"))
    }
}

pub(crate) fn random() -> String {
    let bytes = ring::rand::generate::<[u8; 32]>(&SystemRandom::new()).expect("the kernel has randomness");
    URL_SAFE_NO_PAD.encode(bytes.expose())
}

fn hashed(text: &str) -> String {
    URL_SAFE_NO_PAD.encode(digest(&SHA256, text.as_bytes()))
}

/// On a listener with SASL, a certificate names no user, as in Kafka.
pub(crate) fn identify(console: &Console, headers: &HeaderMap, peer: &Caller) -> (Identity, Caller) {
    let has_sasl = console.broker.host().config().sasl.of(console.settings.security_listener).is_some();
    let has_certificate = !has_sasl && peer.principal != Principal::anonymous();
    let (identity, principal) = match Cookie::Session.get(console, headers).map(|text| Session::open(console, &text)) {
        Some(Ok(session)) => {
            let principal = Principal::user(&session.user);
            (Identity::Session(session), principal)
        }
        _ if has_certificate => (Identity::Certificate, peer.principal.clone()),
        _ if !console.settings.needs_login => (Identity::Anyone, Principal::anonymous()),
        ended => (Identity::Stranger { was: ended.and_then(Result::err).flatten() }, Principal::anonymous()),
    };
    (identity, Caller { principal, address: peer.address })
}

/// The response to a stranger. A session of the provider is renewed there, without a form.
pub(crate) fn ask(visit: &Visit) -> Reply {
    if guards::header(&visit.headers, HeaderName::from_static("x-thalweg-script")).is_some() {
        return Reply::text(StatusCode::UNAUTHORIZED, "The session has ended.");
    }
    let was_oidc = matches!(visit.identity, Identity::Stranger { was: Some(Method::Oidc) });
    let page = if was_oidc && !visit.is_post && visit.console.settings.oidc.is_some() { "login/oidc" } else { "login" };
    let next = if visit.path.is_empty() { String::new() } else { visit.query.at(&visit.path) };
    let reply = Reply::redirect(&format!("{}{}", visit.console.base, address(page, &[("next", &next)])));
    Cookie::Session.clear(&visit.console, reply)
}

pub(crate) async fn with_password(visit: &Visit) -> Result<Reply> {
    if !visit.is_post {
        let next = visit.query.get("next").unwrap_or_default();
        return Ok(if visit.identity.is_admitted() { go_on(visit, next) } else { form(visit, next, None) });
    }
    let next = visit.form.get("next").unwrap_or_default();
    let (user, password) = (visit.form.get("user").unwrap_or_default(), visit.form.raw("password").unwrap_or_default());
    let Console { logins, settings, .. } = &*visit.console;
    // Behind a proxy, all visitors have one address.
    let address = settings.url.is_none().then(|| visit.caller.address.ip());
    if let Err(wait) = logins.brake.attempt(user, address) {
        let seconds = wait.as_secs() + 1;
        let message =
            format!("Too many failed logins. Try again in {}.", thalweg_text::units::count(seconds, "second"));
        let reply = form(visit, next, Some(&Problem::new(StatusCode::TOO_MANY_REQUESTS, message)));
        return Ok(reply.header(RETRY_AFTER, &seconds.to_string()));
    }
    Ok(match check_password(visit, user, password).await {
        Ok(cookie) => {
            logins.brake.succeed(user, address);
            admit(visit, &cookie, next)
        }
        Err(problem) => form(visit, next, Some(&problem)),
    })
}

/// Returns the session's cookie.
async fn check_password(visit: &Visit, user: &str, password: &str) -> Result<String> {
    let Console { broker, logins, settings, .. } = &*visit.console;
    let _place = logins.take_place()?;
    // Signed before the check, so that a password that changes meanwhile leaves no valid session.
    let cookie = Session::new(Method::Password, user, settings.session).seal(&visit.console);
    let credentials = Credentials::Password { user: user.to_owned(), password: password.to_owned() };
    let (host, listener, address) = (broker.clone(), settings.security_listener, visit.caller.address);
    let login = logins.passwords.run(move || host.host().log_in(crate::NAME, listener, address, &credentials)).await;
    if let Some(cookie) = login.and(cookie) {
        return Ok(cookie);
    }
    tokio::time::sleep(broker.host().config().sasl.failure_delay).await;
    Err(Problem::forbidden("The user or the password is wrong."))
}

pub(crate) async fn log_out(visit: &Visit) -> Result<Reply> {
    if !visit.is_post {
        return Ok(go_on(visit, ""));
    }
    if let Identity::Session(session) = &visit.identity {
        visit.console.logins.ended.add(session);
    }
    Ok(Cookie::Session.clear(&visit.console, go_on(visit, "login")))
}

fn admit(visit: &Visit, cookie: &str, next: &str) -> Reply {
    // The cookie outlives a session of the provider, which is then renewed.
    let lifetime = visit.console.settings.session + Duration::from_secs(1);
    Cookie::Session.set(&visit.console, go_on(visit, next), cookie, Some(lifetime))
}

/// `next` comes from the address, so it must not lead to another site.
fn go_on(visit: &Visit, next: &str) -> Reply {
    let is_local = next.starts_with(|first: char| first.is_ascii_lowercase())
        && next.chars().all(|it| it.is_ascii_graphic() && it != '\\');
    Reply::redirect(&format!("{}{}", visit.console.base, if is_local { next } else { "" }))
}

#[derive(Template)]
#[template(path = "login.html")]
struct LoginForm<'a> {
    problem: Option<Html>,
    takes_passwords: bool,
    /// The address that begins a login at the provider.
    provider: Option<String>,
    user: &'a str,
    next: &'a str,
    token: &'a str,
}

fn form(visit: &Visit, next: &str, problem: Option<&Problem>) -> Reply {
    let Console { broker, settings, .. } = &*visit.console;
    let config = broker.host().config();
    let mut mechanisms = config.sasl.of(settings.security_listener).into_iter().flat_map(|sasl| &sasl.mechanisms);
    let form = LoginForm {
        problem: problem.map(|problem| Notice::from(problem).html()),
        takes_passwords: mechanisms.any(|(mechanism, _)| mechanism.takes_passwords()),
        provider: settings.oidc.as_ref().map(|_| address("login/oidc", &[("next", next)])),
        user: visit.form.get("user").unwrap_or_default(),
        next,
        token: &visit.token,
    };
    let reply = Page::new("Log in").block(Html::of(&form)).bare(visit);
    reply.status(problem.map_or(StatusCode::OK, |problem| problem.status))
}
