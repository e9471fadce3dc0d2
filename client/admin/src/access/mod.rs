//! Users, access rules, roles and quotas.

pub mod quotas;
pub mod roles;
pub mod rules;
pub mod users;

use std::time::{Duration, Instant};

use thalweg_client::{Brokers, To};
use thalweg_messages::pattern::check_name;

use self::rules::{MisleadingRule, Rules};
use crate::Result;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The principal of a user's name or of `Group:NAME`. `User:alice` and `alice` mean the same.
pub fn principal(text: &str) -> Result<String, &'static str> {
    match text.strip_prefix("Group:") {
        Some("" | "*") => return Err("a group has a name; `*` alone is every user"),
        Some(_) => return Ok(text.to_owned()),
        None => {}
    }
    match text.strip_prefix("User:").unwrap_or(text) {
        "" => Err("a user has a name"),
        name => Ok(format!("User:{name}")),
    }
}

/// Refuses a principal such as `User:svc-*`, which no client has.
pub fn check_principal(principal: &str) -> Result<(), MisleadingRule> {
    let is_pattern = principal != "User:*" && check_name(principal.strip_prefix("User:").unwrap_or(principal)).is_err();
    if is_pattern { Err(MisleadingRule::Principal(principal.to_owned())) } else { Ok(()) }
}

/// At least the rules of these principals, and the records of their roles.
pub async fn rules_with_roles(brokers: &mut impl Brokers, principals: &[String]) -> Result<Rules> {
    let markers: Vec<String> = principals.iter().map(|principal| format!("{}{principal}", roles::MEMBER)).collect();
    let asked = principals.iter().chain(&markers).map(String::as_str).collect();
    let mut found = rules::covering(brokers, To::Any, &asked).await?;

    let memberships = found.iter().filter_map(roles::membership);
    let of_roles: Vec<String> = memberships.map(|(role, _)| roles::principal(role)).collect();
    let asked = of_roles.iter().map(String::as_str).collect();
    found.extend(rules::covering(brokers, To::Any, &asked).await?);
    Ok(found)
}

/// Waits until every running node shows a change. The change itself is done, so this gives up quietly on a node that
/// fails, and after the timeout.
async fn await_all<B: Brokers>(brokers: &mut B, has_changed: impl AsyncFn(&mut B, To) -> Result<bool>) {
    let deadline = Instant::now() + brokers.timeout();
    for node in brokers.running_nodes().await.unwrap_or_default() {
        while Instant::now() < deadline && matches!(has_changed(brokers, To::Node(node)).await, Ok(false)) {
            brokers.sleep(POLL_INTERVAL).await;
        }
    }
}
