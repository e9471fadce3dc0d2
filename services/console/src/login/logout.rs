//! A logout holds at once on its node, and on all others when the controller has stored it.

use std::time::Duration;

use thalweg_model::metadata::{Command, SecurityChange};
use thalweg_service::Job;
use tokio::time::{sleep, timeout};

use super::session::Session;
use super::{Identity, go_on};
use crate::http::Reply;
use crate::http::cookies::Cookie;
use crate::problem::Result;
use crate::visit::Visit;
use crate::{Console, now_ms};

const STORING_TIME_MAX: Duration = Duration::from_secs(3);
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
const NOT_STORED: &str =
    "You are logged out. The other nodes do not know yet, and would still accept a copy of your session.";

pub(crate) async fn log_out(visit: &Visit) -> Result<Reply> {
    if !visit.is_post {
        return Ok(go_on(visit, ""));
    }
    let console = &*visit.console;
    let reply = Cookie::Session.clear(console, Cookie::Renewal.clear(console, go_on(visit, "login")));
    let (Identity::Session(session) | Identity::Lapsed(session)) = &visit.identity else { return Ok(reply) };

    console.logins.logouts.borrow_mut().add(session.logout());
    if timeout(STORING_TIME_MAX, publish(console)).await == Ok(true) {
        return Ok(reply);
    }
    Ok(Cookie::Outcome.set(console, reply, NOT_STORED, Some(Duration::from_secs(60))))
}

pub(super) fn has_happened(console: &Console, session: &Session) -> bool {
    let logout = session.logout();
    console.logins.logouts.borrow().has(&logout) || console.broker.host().image().security.logouts.has(&logout)
}

/// For the logouts while the controller has no leader.
pub(crate) async fn keep_publishing(console: &Console) {
    if !console.settings.needs_login {
        return;
    }
    loop {
        sleep(RETRY_INTERVAL).await;
        console.logins.logouts.borrow_mut().expire(now_ms());
        publish(console).await;
    }
}

/// Returns whether the metadata has all logouts of this node.
async fn publish(console: &Console) -> bool {
    let host = console.broker.host();
    let image = host.image();
    let own = console.logins.logouts.borrow().clone();
    let unknown = own.iter().filter(|logout| logout.ends_ms > host.date_ms() && !image.security.logouts.has(logout));
    let commands: Vec<Command> = unknown
        .map(|logout| SecurityChange::LogOut { logout: logout.clone(), date_ms: host.agreed_date_ms() }.into())
        .collect();
    if commands.is_empty() {
        return true;
    }
    matches!(console.broker.ask_cores(|reply| Job::Submit { commands, reply }).await, Ok(Ok(())))
}
