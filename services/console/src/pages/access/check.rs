//! "May this user do that, and by which rule?" The broker's own authorizer answers.

use std::net::{IpAddr, Ipv4Addr};

use thalweg_admin::access::roles::Roles;
use thalweg_admin::access::rules::{Pattern, Permission, Rule};
use thalweg_model::security::Principal;
use thalweg_model::security::acl::{Acl, AclIndex, Operation, ResourceType, Subject, permission};

use super::{page, rules, user_of};
use crate::http::Reply;
use crate::problem::{Problem, Result};
use crate::ui::{Cell, Field, Html, Notice, Table, Tone, format, query_form};
use crate::visit::{On, Visit};

struct AccessQuery {
    principal: Principal,
    address: IpAddr,
    operation: Operation,
    resource: ResourceType,
    name: String,
}

pub(crate) async fn show(visit: &Visit) -> Result<Reply> {
    visit.require(Operation::Describe, On::Cluster)?;
    let mut fields = vec![Field::text("user", "User").required()];
    if visit.console.broker.host().config().layers.is_set("thalweg.oauth.groups.claim") {
        fields.push(Field::text("groups", "Groups (a;b)"));
    }
    fields.extend(rules::resource_fields(""));
    fields.push(Field::text("address", "From address"));
    let page = page(visit).block(query_form(visit, "Check", fields));
    let page = match visit.query.get("user") {
        Some(user) => page.attempt(answer(visit, user).await),
        None => page.notices([
            Notice::new(Tone::Plain, "May this user do that?").says("The answer names the rules that decide.")
        ]),
    };
    Ok(page.reply(visit))
}

/// Only a token knows a user's groups, so the visitor names them. The visitor's own are known.
fn principal_of(visit: &Visit, user: &str) -> Principal {
    let alone = match user.strip_prefix("Group:") {
        Some(group) => Principal::new(Principal::GROUP, group),
        None => Principal::user(user_of(user)),
    };
    match visit.query.get("groups") {
        Some(list) => {
            let names = list.split(';').map(|name| name.trim().trim_start_matches("Group:").to_owned());
            alone.with_groups(&names.collect::<Vec<_>>())
        }
        None if *visit.caller.principal.without_groups() == alone => visit.caller.principal.clone(),
        None => alone,
    }
}

impl AccessQuery {
    fn of(visit: &Visit, user: &str) -> Result<Self> {
        let (operation, resource) = rules::access(&visit.query)?;
        let kind = ResourceType::ALL.into_iter().find(|kind| *kind as i8 == resource.kind as i8);
        let operation = kind.and_then(|kind| kind.operations().iter().find(|it| **it as i8 == operation as i8));
        let (Some(kind), Some(operation), Pattern::Literal) = (kind, operation, resource.pattern) else {
            return Err(Problem::invalid("A check takes one operation and one name, without `all` and `*`."));
        };
        let address = visit.query.get("address").map_or(Ok(Ipv4Addr::UNSPECIFIED.into()), str::parse::<IpAddr>);
        let address = address.map_err(|_| Problem::invalid("The address is no IP address."))?.to_canonical();
        Ok(Self {
            principal: principal_of(visit, user),
            address,
            operation: *operation,
            resource: kind,
            name: resource.name,
        })
    }

    const fn subject(&self) -> Subject<'_> {
        Subject { principal: &self.principal, address: self.address }
    }

    /// Whether the rule changes the verdict: alone if it allows, and beside one that allows everything if it denies.
    fn is_decided_by(&self, rule: &Rule) -> bool {
        let acl = Acl {
            resource_type: rule.resource.kind as i8,
            resource_name: rule.resource.name.clone(),
            pattern_type: rule.resource.pattern as i8,
            principal: rule.principal.clone(),
            host: rule.host.clone(),
            operation: rule.operation as i8,
            permission: rule.permission as i8,
        };
        let judge = |index: &AclIndex| index.judge(self.subject(), self.operation, self.resource, &self.name);
        let mut index = AclIndex::default();
        index.insert(&acl);
        if rule.permission == Permission::Allow || judge(&index).is_none() {
            return judge(&index) == Some(true);
        }
        let (principal, host) = (self.principal.to_string(), "*".to_owned());
        index.insert(&Acl { principal, host, operation: Operation::All as i8, permission: permission::ALLOW, ..acl });
        judge(&index) == Some(false)
    }
}

async fn answer(visit: &Visit, user: &str) -> Result<Html> {
    let (question, config) = (AccessQuery::of(visit, user)?, visit.console.broker.host().config());
    let (Some(authorizer), Some(existing)) = (&config.authorizer, rules::existing(visit).await?) else {
        return Ok(rules::without_authorizer().html());
    };
    let index = &visit.image().security.acl_index;
    let is_allowed =
        authorizer.allows(index, question.subject(), question.operation, question.resource, &question.name);
    let super_user = authorizer.super_user(&question.principal).map(|entry| match entry.kind.as_str() {
        Principal::GROUP => format!("`{entry}` is in `super.users`, so no rule applies to its members."),
        _ => "It is in `super.users`, so no rule applies to it.".to_owned(),
    });
    let is_super = super_user.is_some();
    let is_own = |principal: Principal| {
        principal.is_everybody()
            || question.principal.answers_to(&principal)
            || question.principal.aliases().contains(&principal)
            || principal.under_any_parent().is_some_and(|alias| question.principal.aliases().contains(&alias))
    };
    let own = || existing.iter().filter(|rule| Principal::parse(&rule.principal).is_some_and(is_own));
    let deciding = own().filter(|rule| !is_super && (rule.permission == Permission::Allow) == is_allowed);
    let deciding: Vec<_> = deciding.filter(|rule| question.is_decided_by(rule)).collect();
    let reason = match (is_allowed, deciding.is_empty()) {
        (true, true) => "No rule names this resource, and `allow.everyone.if.no.acl.found` is set.",
        (true, false) => "The rules below allow it, and none denies it.",
        (false, true) => "No rule allows it.",
        (false, false) => "The rules below deny it, whatever others allow.",
    };
    let (tone, verdict) = if is_allowed { (Tone::Good, "Yes, `") } else { (Tone::Bad, "No, `") };
    let verb = if is_allowed { "may" } else { "may not" };
    let notice = Notice::new(tone, &format!("{verdict}{}` {verb} do that.", question.principal.name))
        .says(super_user.as_deref().unwrap_or(reason));
    let depends = question.address.is_unspecified() && own().any(|rule| rule.host != "*");
    let notice =
        notice.says(if depends { "Rules for single addresses count only if you give an address." } else { "" });
    let lacks_groups = question.principal.groups().is_empty()
        && question.principal.kind == Principal::USER
        && existing.iter().any(|rule| rule.principal.starts_with("Group:"));
    let notice =
        notice.says(if lacks_groups { "Rules for groups count only if you give the user's groups." } else { "" });
    let roles = Roles::of(&existing);
    let table =
        rules::columns(Table::new("Deciding rules", &deciding).text("User", |it| Cell::text(user_of(&it.principal))))
            .extra("Role", |it| Cell::text(format::some(roles.sources(it))));
    Ok(Html::joined([notice.html()].into_iter().chain((!deciding.is_empty()).then(|| table.section().html(visit)))))
}
