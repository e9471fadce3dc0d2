//! A visitor's identity, from a login's session or a client certificate.

mod logout;
mod oidc;
mod provider;
mod renewal;
mod session;

use std::cell::RefCell;
use std::rc::Rc;

use askama::Template;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyper::header::{HeaderName, RETRY_AFTER};
use hyper::{HeaderMap, StatusCode};
use ring::digest::{SHA256, digest};
use ring::rand::SystemRandom;
use thalweg_model::metadata::Logouts;
use thalweg_model::security::Principal;
use thalweg_service::workers::Workers;
use thalweg_service::{Caller, Credentials};
use tokio::sync::Semaphore;

pub(crate) use self::logout::{keep_publishing, log_out};
pub(crate) use self::oidc::{begin as begin_oidc, finish as finish_oidc};
use self::session::{Cookies, Method, Session};
use crate::Console;
use crate::http::cookies::Cookie;
use crate::http::{Reply, guards};
use crate::params::address;
use crate::problem::{Problem, Result};
use crate::ui::{Code, Field, Html, Link, Notice, Page, Syntax, Tone, clipped};
use crate::visit::Visit;

/// Further logins are refused until one of these has its answer.
const LOGINS_WAITING_MAX: usize = 64;

pub(crate) struct Logins {
    /// One thread each, so that neither a flood of passwords nor a silent provider takes more.
    passwords: Workers,
    provider: provider::Provider,
    waiting: Semaphore,
    renewals: renewal::Renewals,
    /// Those on this node.
    logouts: RefCell<Logouts>,
}

pub(crate) enum Identity {
    /// The console needs no login.
    Anyone,
    Certificate,
    Session(Session),
    /// A session whose ID token has expired.
    Lapsed(Session),
    /// `was` is the method of a session that has ended.
    Stranger {
        was: Option<Method>,
    },
}

/// A request's claim to its session. A slow body or a long download can outlast that.
#[derive(Clone)]
pub(crate) struct Pass {
    console: Rc<Console>,
    /// `None` for a visitor without a session.
    cookie: Option<String>,
}

impl Pass {
    pub(crate) fn of(
        console: &Rc<Console>,
        identity: &Identity,
        headers: &HeaderMap,
        renewed: Option<&Cookies>,
    ) -> Self {
        let cookie = match (identity, renewed) {
            (Identity::Session(_), Some(renewed)) => Some(renewed.session.clone()),
            (Identity::Session(_), None) => Cookie::Session.get(console, headers),
            _ => None,
        };
        Self { console: Rc::clone(console), cookie }
    }

    pub(crate) fn check(&self) -> Result<()> {
        let has_ended = self.cookie.as_ref().is_some_and(|cookie| Session::open(&self.console, cookie).is_err());
        if has_ended { Err(Problem::new(StatusCode::UNAUTHORIZED, "The session has ended.")) } else { Ok(()) }
    }
}

impl Logins {
    pub(crate) fn new() -> Self {
        Self {
            passwords: Workers::new(1),
            provider: provider::Provider::new(),
            waiting: Semaphore::new(LOGINS_WAITING_MAX),
            renewals: renewal::Renewals::default(),
            logouts: RefCell::default(),
        }
    }

    fn take_place(&self) -> Result<tokio::sync::SemaphorePermit<'_>> {
        self.waiting.try_acquire().map_err(|_| Problem::busy("Too many logins are waiting. Try again in a moment."))
    }
}

impl Identity {
    /// On a listener with SASL, a certificate names no user, as in Kafka.
    pub(crate) fn of(console: &Console, headers: &HeaderMap, peer: &Caller) -> Self {
        let has_sasl = console.broker.host().config().sasl.of(console.settings.security_listener).is_some();
        match Cookie::Session.get(console, headers).map(|text| Session::open(console, &text)) {
            Some(Ok(session)) if session.has_lapsed() => Self::Lapsed(session),
            Some(Ok(session)) => Self::Session(session),
            _ if !has_sasl && peer.principal != Principal::anonymous() => Self::Certificate,
            _ if !console.settings.needs_login => Self::Anyone,
            ended => Self::Stranger { was: ended.and_then(Result::err).flatten() },
        }
    }

    /// Continues a lapsed session if the provider agrees. The response must then set the cookies.
    pub(crate) async fn renew(&mut self, console: &Console, headers: &HeaderMap) -> Option<Cookies> {
        let Self::Lapsed(lapsed) = self else { return None };
        let (session, cookies) =
            console.logins.renewals.renew(console, lapsed, &Cookie::Renewal.get(console, headers)?).await?;
        *self = Self::Session(session);
        Some(cookies)
    }

    pub(crate) fn caller(&self, peer: &Caller) -> Caller {
        let principal = match self {
            Self::Session(session) => {
                Principal::user(&session.user).with_groups(session.groups.as_deref().unwrap_or_default())
            }
            Self::Certificate => peer.principal.clone(),
            Self::Anyone | Self::Lapsed(_) | Self::Stranger { .. } => Principal::anonymous(),
        };
        Caller { principal, address: peer.address }
    }

    pub(crate) const fn is_admitted(&self) -> bool {
        !matches!(self, Self::Lapsed(_) | Self::Stranger { .. })
    }

    /// Whether the ID token has expired since the request began.
    pub(crate) fn has_lapsed(&self) -> bool {
        matches!(self, Self::Session(session) if session.method == Method::Oidc && session.has_lapsed())
    }

    /// The token of a browser's forms. It changes with the session.
    pub(crate) fn token(&self, secret: &str) -> String {
        let session = if let Self::Session(session) | Self::Lapsed(session) = self { session.id.as_str() } else { "" };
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

/// The response to a stranger. A session of the provider is renewed there, without a form.
pub(crate) fn ask(visit: &Visit) -> Reply {
    if guards::header(&visit.headers, HeaderName::from_static("x-thalweg-script")).is_some() {
        return Reply::text(StatusCode::UNAUTHORIZED, "The session has ended.");
    }
    let was_oidc = matches!(visit.identity, Identity::Lapsed(_) | Identity::Stranger { was: Some(Method::Oidc) });
    let page = if was_oidc && !visit.is_post && visit.console.settings.oidc.is_some() { "login/oidc" } else { "login" };
    let next = if visit.path.is_empty() { String::new() } else { visit.query.at(&visit.path) };
    let reply = Reply::redirect(&format!("{}{}", visit.console.base, address(page, &[("next", &next)])));
    // A lapsed session goes on after the login, so that the forms in other tabs stay valid.
    if matches!(visit.identity, Identity::Lapsed(_)) { reply } else { Cookie::Session.clear(&visit.console, reply) }
}

/// The response to a form whose session could not be renewed. It keeps what was typed.
pub(crate) fn give_back(visit: &Visit) -> Reply {
    let is_typed =
        |name: &str| !["token", "step", "reviewed", "confirm"].contains(&name) && !Field::SECRETS.contains(&name);
    let typed: Vec<_> = visit.form.iter().filter(|(name, _)| is_typed(name)).collect();
    let filled = visit.query.with(&typed).at(&visit.path);
    let (next, advice) = match filled.len() {
        ..=oidc::NEXT_BYTES_MAX => (filled, "After the login, the form has your input again."),
        _ => (visit.query.at(&visit.path), "Copy your input first: it is too long to be kept."),
    };
    Page::new("Log in again")
        .notices([Notice::new(Tone::Warn, "Your login at the provider has expired. Nothing was changed.").says(advice)])
        .block(Html::of(&Onward(Link::new("Log in and go on", address("login/oidc", &[("next", &next)])))))
        .blocks(typed.iter().map(|(name, value)| Code::new(&clipped(name, 40), value, Syntax::Plain).html()))
        .bare(visit)
}

#[derive(Template)]
#[template(ext = "html", source = r#"<a class="button primary" href="{{ self.0.href }}">{{ self.0.label }}</a>"#)]
struct Onward(Link);

pub(crate) async fn with_password(visit: &Visit) -> Result<Reply> {
    if !visit.is_post {
        let next = visit.query.get("next").unwrap_or_default();
        return Ok(if visit.identity.is_admitted() { go_on(visit, next) } else { form(visit, next, None) });
    }
    let next = visit.form.get("next").unwrap_or_default();
    let (user, password) = (visit.form.get("user").unwrap_or_default(), visit.form.raw("password").unwrap_or_default());
    let Console { broker, settings, .. } = &*visit.console;
    // Behind a proxy, all visitors have one address, unless it names them.
    let is_own_address = settings.url.is_none() || broker.host().config().load_balancers.are_before(crate::NAME);
    let address = is_own_address.then(|| visit.caller.address.ip());
    if let Err(wait) = broker.host().brake().attempt(user, address) {
        let seconds = wait.as_secs() + 1;
        let message =
            format!("Too many failed logins. Try again in {}.", thalweg_text::units::count(seconds, "second"));
        let reply = form(visit, next, Some(&Problem::new(StatusCode::TOO_MANY_REQUESTS, message)));
        return Ok(reply.header(RETRY_AFTER, &seconds.to_string()));
    }
    Ok(match check_password(visit, user, password).await {
        Ok(cookie) => {
            broker.host().brake().succeed(user, address);
            Cookies { session: cookie, renewal: None }.set(&visit.console, go_on(visit, next))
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
    if let Some(cookie) = login.ok().and(cookie) {
        return Ok(cookie);
    }
    tokio::time::sleep(broker.host().config().sasl.failure_delay).await;
    Err(Problem::forbidden("The user or the password is wrong."))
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
