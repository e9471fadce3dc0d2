//! The quotas of users, client ids and addresses.

use thalweg_admin::access::quotas::{self, ENTITY_TYPES, Entity, Quota};
use thalweg_client::To;
use thalweg_model::security::acl::Operation;
use thalweg_text::rate;

use super::page;
use crate::http::Reply;
use crate::params::{Params, address};
use crate::problem::{Problem, Result};
use crate::ui::{Cell, Command, Done, Field, Figure, Form, Link, Plan, Table};
use crate::visit::{On, Visit};

struct Limit {
    /// The option of `thalweg quota set`, and the form's field.
    name: &'static str,
    key: &'static str,
    label: &'static str,
    hint: &'static str,
}

const LIMITS: [Limit; 5] = [
    Limit { name: "produce", key: "producer_byte_rate", label: "Produce", hint: "Bytes per second, such as `10MiB`." },
    Limit { name: "consume", key: "consumer_byte_rate", label: "Consume", hint: "Bytes per second." },
    Limit { name: "request-percent", key: "request_percentage", label: "Request time, %", hint: "Of one core." },
    Limit {
        name: "mutations",
        key: "controller_mutation_rate",
        label: "Mutations/s",
        hint: "Partitions created or deleted.",
    },
    Limit {
        name: "connections",
        key: "connection_creation_rate",
        label: "Connections/s",
        hint: "Only for an address.",
    },
];

impl Limit {
    fn is_bytes(&self) -> bool {
        self.key.ends_with("byte_rate")
    }

    fn entered(&self, form: &Params) -> Result<Option<f64>> {
        if !self.is_bytes() {
            return form.number(self.name);
        }
        let rate = form.get(self.name).map(rate::parse).transpose();
        Ok(rate.map_err(|why| Problem::invalid(why).context(self.label))?.map(|rate| rate as f64))
    }
}

fn back() -> Link {
    Link::new("Quotas", "access/quotas")
}

/// The entity that the parameters name, and the command's options for it.
fn entity(params: &Params, command: Command) -> Result<(Entity, Command)> {
    let names = ENTITY_TYPES.map(|kind| params.get(kind));
    if names.iter().all(Option::is_none) {
        return Err(Problem::invalid("A quota belongs to a user, a client id or an address."));
    }
    let command = ENTITY_TYPES
        .iter()
        .zip(names)
        .fold(command, |command, (kind, name)| command.option(&format!("--{kind}"), name));
    Ok((quotas::entity(names), command))
}

pub(crate) async fn list(visit: &Visit) -> Result<Reply> {
    let (quotas, may) =
        (quotas::list(&mut visit.client(), To::Any).await?, visit.may_change(Operation::AlterConfigs, On::Cluster));
    let change = |path, quota: &Quota| {
        let limits =
            LIMITS.map(|limit| (limit.name, quota.limits.get(limit.key).map(f64::to_string).unwrap_or_default()));
        let names = ENTITY_TYPES.into_iter().zip(quota.names().map(Option::unwrap_or_default));
        address(path, &names.chain(limits.iter().map(|(name, limit)| (*name, limit.as_str()))).collect::<Vec<_>>())
    };
    let mut table = Table::new("Quotas", &quotas);
    for (at, title) in ["User", "Client id", "Address"].into_iter().enumerate() {
        table = table.text(title, move |it| Cell::text(it.names().get(at).copied().flatten().unwrap_or_default()));
    }
    for limit in &LIMITS {
        let cell = if limit.is_bytes() { Cell::byte_rate } else { Cell::count };
        table = table.number(limit.label, move |it| {
            cell(it.limits.get(limit.key).copied().map_or(Figure::Absent, Figure::Known))
        });
    }
    let table = table
        .actions(|it| {
            [
                may.then(|| Link::new("Change", change("access/set-quota", it))),
                may.then(|| Link::new("Delete", change("access/delete-quota", it)).danger()),
            ]
        })
        .searchable()
        .empty("No quotas yet", "A quota limits the traffic of a user, a client id or an address on each node.");
    Ok(page(visit)
        .action(may, Link::new("Set quota", "access/set-quota").primary())
        .block(table.html(visit))
        .reply(visit))
}

pub(crate) async fn set(visit: &Visit) -> Result<Reply> {
    let plan = async {
        let (entity, mut command) = entity(&visit.form, Command::new("quota set"))?;
        quotas::check_names(&entity).map_err(|why| Problem::invalid(format!("{why}.")))?;
        let (mut changes, mut effects) = (Vec::new(), Vec::new());
        for limit in &LIMITS {
            let Some(value) = limit.entered(&visit.form)? else { continue };
            let shown = if limit.is_bytes() {
                format!("{}/s", crate::ui::format::bytes(value as u64))
            } else {
                value.to_string()
            };
            command = command.option(&format!("--{}", limit.name), visit.form.get(limit.name));
            changes.push((limit.key, Some(value)));
            effects.push(format!("`{}` becomes {shown} on each node.", limit.key));
        }
        if changes.is_empty() {
            return Err(Problem::invalid("The quota has no limit."));
        }
        quotas::validate(&mut visit.client(), &entity, &changes).await?;
        let apply = async move {
            Ok(quotas::alter(&mut visit.client(), &entity, &changes).await.map(|()| Done::new("The quota is set."))?)
        };
        Ok(Plan::new(command, apply)
            .effects(effects)
            .effect("A limit whose field is empty stays as it is. Deleting the quota removes all."))
    };
    Form::new("Set a quota", "Set quota", back())
        .field(Field::text("user", "User").hint("`*` is each user without a quota of their own."))
        .field(Field::text("client-id", "Client id").hint("Alone or with a user."))
        .field(Field::text("ip", "Address").hint("Instead of both."))
        .fields(LIMITS.iter().map(|limit| Field::text(limit.name, limit.label).hint(limit.hint)))
        .run(visit, plan)
        .await
}

pub(crate) async fn delete(visit: &Visit) -> Result<Reply> {
    let plan = async {
        let ((entity, command), mut client) = (entity(&visit.query, Command::new("quota delete"))?, visit.client());
        let limits = quotas::limits_of(&mut client, To::Any, &entity).await?;
        if limits.is_empty() {
            return Err(Problem::missing("There is no such quota any more."));
        }
        let effects: Vec<_> =
            limits.keys().map(|key| format!("The limit `{key}` is removed. A default may apply instead.")).collect();
        let apply = async move {
            let removals: Vec<_> = limits.keys().map(|key| (key.as_str(), None)).collect();
            Ok(quotas::alter(&mut client, &entity, &removals).await.map(|()| Done::new("The quota is deleted."))?)
        };
        Ok(Plan::new(command, apply)
            .effects(effects)
            .confirms(ENTITY_TYPES.iter().find_map(|kind| visit.query.get(kind)).unwrap_or_default()))
    };
    Form::new("Delete the quota", "Delete quota", back()).run(visit, plan).await
}
