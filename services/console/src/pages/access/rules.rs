//! The access rules, and the form for them that roles share.

use thalweg_admin::access::principal;
use thalweg_admin::access::roles::{self, Roles};
use thalweg_admin::access::rules::{
    self, CLUSTER_NAME, Change, Operation, Pattern, Permission, Resource, ResourceType, Rule, Rules,
};
use thalweg_client::To;
use thalweg_protocol::ErrorCode;

use super::{may_alter, page, user_of};
use crate::http::Reply;
use crate::params::{Params, address};
use crate::problem::{Problem, Result};
use crate::ui::{Cell, Command, Done, Field, Form, Html, Link, Notice, Plan, Table, Tone, format};
use crate::visit::Visit;

fn back() -> Link {
    Link::new("Rules", "access/rules")
}

/// `None` without an authorizer.
pub(super) async fn existing(visit: &Visit) -> Result<Option<Rules>> {
    match rules::list(&mut visit.client(), To::Any).await.map_err(Problem::from) {
        Err(problem) if problem.code == Some(ErrorCode::SecurityDisabled) => Ok(None),
        listed => listed.map(Some),
    }
}

pub(super) fn without_authorizer() -> Notice {
    Notice::new(Tone::Plain, "This cluster has no authorizer, so every client may do everything.").says(
        "Set `authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer` and `super.users` on all \
         nodes (docs/security/tls-and-users.md).",
    )
}

/// The columns of a rule, without its principal.
pub(super) fn columns<'a>(table: Table<'a, &'a Rule>) -> Table<'a, &'a Rule> {
    table
        .text("Permission", |it| {
            Cell::badge(it.permission.name(), if it.permission == Permission::Deny { Tone::Bad } else { Tone::Good })
        })
        .text("Operation", |it| Cell::text(it.operation.name()))
        .text("Resource", |it| Cell::code(it.resource.text()))
        .text("From", |it| Cell::text(if it.host == "*" { "any address" } else { &it.host }))
}

/// The address of a change of one rule.
pub(super) fn address_of(path: &str, rule: &Rule) -> String {
    let Rule { principal, resource, permission, operation, host } = rule;
    let kinds =
        [("permission", permission.name()), ("type", resource.kind.name()), ("pattern", resource.pattern.name())];
    let names =
        [("principal", principal.as_str()), ("operation", operation.name()), ("name", &resource.name), ("host", host)];
    address(path, &[&kinds[..], &names].concat())
}

/// The inverse of [`address_of`].
pub(super) fn addressed<'a>(visit: &Visit, rules: &'a Rules) -> Result<&'a Rule> {
    let wanted = visit.query.at("");
    rules
        .iter()
        .find(|rule| address_of("", rule) == wanted)
        .ok_or_else(|| Problem::missing("There is no such rule any more."))
}

pub(crate) async fn list(visit: &Visit) -> Result<Reply> {
    let Some(existing) = existing(visit).await? else {
        return Ok(page(visit).notices([without_authorizer()]).reply(visit));
    };
    let (roles, shown) =
        (Roles::of(&existing), existing.iter().filter(|rule| !roles::is_record(rule)).collect::<Vec<_>>());
    let is_own = |rule: &Rule| roles.sources(rule).next().is_none();
    let table = columns(Table::new("Rules", &shown).text("User", |it| Cell::text(user_of(&it.principal))))
        .extra("Role", |it| Cell::text(format::some(roles.sources(it))))
        .actions(|it| {
            [(may_alter(visit) && is_own(it)).then(|| Link::new("Revoke", address_of("access/revoke", it)).danger())]
        })
        .searchable()
        .sorted("user")
        .empty("No rules yet", "Choose Add rule, or run `thalweg acl grant alice --topic orders --produce`.");
    let page = page(visit).action(may_alter(visit), Link::new("Add rule", "access/grant").primary());
    Ok(page.block(table.html(visit)).reply(visit))
}

pub(super) fn resource_fields(name_hint: &str) -> [Field; 3] {
    let operations = Operation::VARIANTS.iter().map(|it| (it.name(), it.name()));
    [
        Field::choice("operation", "Operation", operations).value(Operation::Read.name()),
        Field::choice("type", "Resource", ResourceType::VARIANTS.iter().map(|it| (it.name(), it.name()))),
        Field::text("name", "Name").hint(name_hint),
    ]
}

pub(super) fn fields() -> impl Iterator<Item = Field> {
    let host = Field::text("host", "From address").hint("An IP address. Empty for any.");
    resource_fields("`*` is all, and `sales.*` a prefix. The cluster needs no name.").into_iter().chain([host])
}

/// The operation and the resource of [`resource_fields`].
pub(super) fn access(params: &Params) -> Result<(Operation, Resource)> {
    let kind =
        params.get("type").and_then(ResourceType::named).ok_or_else(|| Problem::invalid("The resource is missing."))?;
    let operation = params.get("operation").and_then(Operation::named);
    let operation =
        operation.filter(|it| *it == Operation::All || kind.operations().contains(it)).ok_or_else(|| {
            let known = kind.operations().iter().map(|it| it.name()).collect::<Vec<_>>().join(", ");
            Problem::invalid(format!("That operation does not apply to a {}.", kind.name()))
                .hint(format!("Its operations are all, {known}."))
        })?;
    let name = match kind {
        ResourceType::Cluster => CLUSTER_NAME.to_owned(),
        ResourceType::TokenOwner if params.get("name") != Some("*") => {
            principal(params.required("name")?).map_err(Problem::invalid)?
        }
        _ => params.required("name")?.to_owned(),
    };
    Ok((operation, Resource::parse(kind, &name)))
}

/// The rule of [`fields`].
pub(super) fn entered(form: &Params, principal: String, permission: Permission) -> Result<Rule> {
    let (operation, resource) = access(form)?;
    let host =
        rules::host(form.get("host").unwrap_or("*")).map_err(|why| Problem::invalid(format!("The address: {why}.")))?;
    let rule = Rule { principal, resource, permission, operation, host };
    rule.check_names().map_err(|why| Problem::invalid(format!("{why}.")))?;
    Ok(rule)
}

pub(super) fn with_options(command: Command, rule: &Rule) -> Command {
    let Resource { kind, name, pattern } = &rule.resource;
    let command = match (kind, pattern) {
        (ResourceType::Cluster, _) => command.flag("--cluster", true),
        (_, Pattern::Prefixed) => command.option(&format!("--{}", kind.name()), [format!("{name}*")]),
        (_, Pattern::Literal) => command.option(&format!("--{}", kind.name()), [name]),
    };
    command.option("--operation", [rule.operation.name()]).option("--host", (rule.host != "*").then_some(&rule.host))
}

/// A plan that shows the rules that come and go.
pub(super) fn plan<'a>(visit: &'a Visit, command: Command, change: Change, done: Done) -> Plan<'a> {
    let table = |title, rules: &[Rule]| {
        let shown: Vec<_> = rules.iter().filter(|rule| !rule.principal.starts_with(roles::MEMBER)).collect();
        let table = columns(Table::new(title, &shown).text("For", |it| Cell::text(user_of(&it.principal))));
        (!shown.is_empty()).then(|| table.top(100).html(visit))
    };
    let details: Vec<Html> = [table("Added rules", &change.created), table("Removed rules", &change.deleted)]
        .into_iter()
        .flatten()
        .collect();
    let is_idle = change.is_empty().then_some("Nothing changes, because it is so already.");
    Plan::new(command, async move { Ok(change.apply(&mut visit.client()).await.map(|()| done)?) })
        .effects(is_idle)
        .details(details)
}

pub(super) async fn required(visit: &Visit) -> Result<Rules> {
    Ok(rules::list(&mut visit.client(), To::Any).await?)
}

pub(crate) async fn grant(visit: &Visit) -> Result<Reply> {
    let planned = async {
        let permission = visit.form.get("permission").and_then(Permission::named).unwrap_or(Permission::Allow);
        let rule =
            entered(&visit.form, principal(visit.form.required("user")?).map_err(Problem::invalid)?, permission)?;
        let (words, verb) =
            if permission == Permission::Allow { ("acl grant", "may") } else { ("acl deny", "may not") };
        let (user, operation) = (user_of(&rule.principal), rule.operation.name());
        let effect = format!("`{user}` {verb} perform `{operation}` on `{}`.", rule.resource.text());
        let command = with_options(Command::new(words).operand(user), &rule);
        let created = (!required(visit).await?.contains(&rule)).then_some(rule).into_iter().collect();
        Ok(plan(visit, command, Change { created, deleted: Vec::new() }, Done::new("The rule is added."))
            .effect(effect))
    };
    Form::new("Add a rule", "Add rule", back())
        .field(Field::text("user", "User").required().hint("A name, a certificate's subject, or `*` for everyone."))
        .field(Field::choice(
            "permission",
            "Permission",
            [("allow", "allow"), ("deny", "deny, whatever other rules allow")],
        ))
        .fields(fields())
        .run(visit, planned)
        .await
}

pub(crate) async fn revoke(visit: &Visit) -> Result<Reply> {
    let planned = async {
        let existing = required(visit).await?;
        let rule = addressed(visit, &existing)?;
        if let Some(role) = Roles::of(&existing).sources(rule).next() {
            return Err(
                Problem::invalid(format!("The rule comes from role `{role}`.")).hint("Take the user out of the role.")
            );
        }
        let user = user_of(&rule.principal);
        let command = with_options(Command::new("acl revoke").operand(user), rule)
            .flag("--denials", rule.permission == Permission::Deny);
        Ok(plan(
            visit,
            command,
            Change { created: Vec::new(), deleted: vec![rule.clone()] },
            Done::new("The rule is revoked."),
        )
        .effect("The rule stops applying at once, also to open connections.")
        .confirms(user))
    };
    Form::new("Revoke a rule", "Revoke rule", back()).run(visit, planned).await
}
