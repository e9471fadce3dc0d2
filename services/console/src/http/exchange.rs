//! One request, from its head to its handler.

use std::rc::Rc;

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::{ALLOW, RETRY_AFTER};
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};
use thalweg_service::http::body::{BodyError, Received, check_announced, receive};
use thalweg_service::http::{Connection, SMALL_BODY_BYTES, Transfer};
use tokio::sync::OwnedSemaphorePermit;

use super::cookies::Cookie;
use super::{Reply, assets, guards};
use crate::limits::{BODY_BYTES_MAX, FORM_BYTES_MAX};
use crate::login::{Identity, Pass};
use crate::params::Params;
use crate::problem::{Problem, Result};
use crate::routes::{self, Class, Route};
use crate::ui::{Page, Review};
use crate::visit::Visit;
use crate::{Console, login};

pub(super) async fn answer(console: &Rc<Console>, head: Parts, body: &mut Incoming, connection: &Connection) -> Reply {
    if ![Method::GET, Method::HEAD, Method::POST].contains(&head.method) {
        return Reply::text(StatusCode::METHOD_NOT_ALLOWED, "Method not allowed").header(ALLOW, "GET, HEAD, POST");
    }
    let path = without_base(head.uri.path(), &console.base);
    if let Some(asset) = assets::find(path) {
        return asset;
    }
    // Until then the node has neither users nor access rules.
    if !console.broker.host().is_ready() {
        let reply = Reply::text(StatusCode::SERVICE_UNAVAILABLE, "This node is starting, or waits for its cluster.");
        return reply.header(RETRY_AFTER, "2").header(hyper::header::REFRESH, "2");
    }
    let (route, names) = routes::find(path).unzip();
    let mut identity = Identity::of(console, &head.headers, &connection.peer);
    let is_login = route.is_some_and(|route| route.class == Class::Login);
    let renewed = if is_login { None } else { identity.renew(console, &head.headers).await };
    let caller = identity.caller(&connection.peer);

    let known_secret = Cookie::Token.get(console, &head.headers);
    let secret = known_secret.clone().unwrap_or_else(login::random);
    let visit = Visit {
        console: Rc::clone(console),
        rights: console.broker.rights(&caller),
        token: identity.token(&secret),
        pass: Pass::of(console, &identity, &head.headers, renewed.as_ref()),
        path: path.trim_end_matches('/').to_owned(),
        names: names.unwrap_or_default(),
        query: Params::parse(head.uri.query().unwrap_or_default().as_bytes()),
        is_post: head.method == Method::POST,
        form: Params::default(),
        review: Review::of(&Params::default()),
        file: Bytes::new(),
        headers: head.headers,
        caller,
        identity,
    };
    let has_outcome = Cookie::Outcome.get(console, &visit.headers).is_some();
    let mut reply = admit(visit, route, body, console.budgets.bodies.transfer(&connection.occupant)).await;
    if let Some(cookies) = renewed {
        reply = cookies.set(console, reply);
    }
    if reply.is_html() && has_outcome {
        reply = Cookie::Outcome.clear(console, reply);
    }
    if reply.is_html() && known_secret.is_none() {
        reply = Cookie::Token.set(console, reply, &secret, None);
    }
    reply
}

/// A proxy may or may not strip the prefix.
fn without_base<'a>(path: &'a str, base: &str) -> &'a str {
    let rest = path.strip_prefix(base.trim_end_matches('/')).filter(|rest| rest.is_empty() || rest.starts_with('/'));
    rest.unwrap_or(path).trim_start_matches('/')
}

async fn admit(mut visit: Visit, route: Option<&'static Route>, body: &mut Incoming, transfer: Transfer) -> Reply {
    if let Err(error) = check_announced(body, BODY_BYTES_MAX) {
        return Page::problem(&visit, &refusal(&error, BODY_BYTES_MAX));
    }
    let needs_login = !visit.identity.is_admitted() && route.is_none_or(|route| route.class != Class::Login);
    let has_typed = visit.is_post && matches!(visit.identity, Identity::Lapsed(_));
    if needs_login && !has_typed {
        return login::ask(&visit);
    }
    let Some(route) = route else { return Page::problem(&visit, &Problem::missing("There is no such page.")) };
    let memory = match prepare(&mut visit, route.class, body, transfer).await {
        Ok(memory) => memory,
        Err(problem) => return Page::problem(&visit, &problem),
    };
    if needs_login || (visit.is_post && route.class != Class::Login && visit.identity.has_lapsed()) {
        return login::give_back(&visit);
    }
    if !visit.is_post {
        return handle(&visit, route).await;
    }
    // A body can take a minute.
    visit.rights = visit.console.broker.rights(&visit.caller);
    // A change outlasts the browser's connection.
    let change = tokio::task::spawn_local(async move { (handle(&visit, route).await, drop(memory)).0 });
    change.await.expect("a panic ends the process, and the runtime never stops")
}

/// Reads and checks a POST.
async fn prepare(
    visit: &mut Visit,
    class: Class,
    body: &mut Incoming,
    transfer: Transfer,
) -> Result<Option<OwnedSemaphorePermit>> {
    if matches!(class, Class::Change | Class::Upload) && visit.console.settings.is_read_only {
        return Err(Problem::forbidden("This console is read-only.").hint("`thalweg.console.read.only` is set."));
    }
    if !visit.is_post {
        return Ok(None);
    }
    if matches!(class, Class::Page | Class::Step) {
        return Err(Problem::new(StatusCode::METHOD_NOT_ALLOWED, "This page takes no form."));
    }
    let bytes_max = if class == Class::Login { SMALL_BODY_BYTES } else { BODY_BYTES_MAX };
    let Received { bytes, memory } =
        receive(body, bytes_max, transfer).await.map_err(|error| refusal(&error, bytes_max))?;
    if class == Class::Upload && visit.query.raw("step").is_some() {
        (visit.form, visit.file) = (std::mem::take(&mut visit.query), bytes.into());
    } else {
        let form = Params::parse(&bytes);
        if form.html_size_bytes() > FORM_BYTES_MAX {
            return Err(refusal(&BodyError::TooLarge, FORM_BYTES_MAX));
        }
        visit.form = form;
    }
    visit.review = Review::of(&visit.form);
    guards::check_post(visit).map(|()| memory)
}

fn refusal(error: &BodyError, bytes_max: usize) -> Problem {
    match error {
        BodyError::TooLarge => {
            let message = format!("The request is larger than {}.", thalweg_text::units::bytes(bytes_max as u64));
            Problem::new(StatusCode::PAYLOAD_TOO_LARGE, message).hint("`thalweg produce` reads any size.")
        }
        BodyError::TooSlow => Problem::new(StatusCode::REQUEST_TIMEOUT, error.to_string()),
        BodyError::Broken(_) => Problem::invalid(error.to_string()),
        BodyError::NoMemory => Problem::busy(error.to_string()),
    }
}

async fn handle(visit: &Visit, route: &Route) -> Reply {
    let budgets = &visit.console.budgets;
    let _place = match route.class {
        Class::Step => Some(budgets.steps.acquire().await),
        Class::Page | Class::Change | Class::Upload => Some(budgets.pages.acquire().await),
        // Logins have a queue of their own, so that strangers cannot hold up pages.
        Class::Login => None,
    };
    let answer = async {
        if route.class != Class::Login {
            visit.pass.check()?;
        }
        (route.handler)(visit).await
    };
    answer.await.unwrap_or_else(|problem| Page::problem(visit, &problem))
}

#[cfg(test)]
mod tests {
    use super::without_base;

    #[test]
    fn the_prefix_is_optional_and_counts_only_whole() {
        for (path, rest) in [("/kafka", ""), ("/kafka/topics", "topics"), ("/topics", "topics"), ("/kafkas", "kafkas")]
        {
            assert_eq!(without_base(path, "/kafka/"), rest);
        }
        assert_eq!(without_base("//other.example/x", "/"), "other.example/x");
    }
}
