//! Pausing, resuming and restarting a connector.

use hyper::Method;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::ErrorCode;
use thalweg_service::Event;

use super::Connector;
use crate::http::Reply;
use crate::problem::Result;
use crate::ui::{Command, Done, Form, Link, Plan};
use crate::visit::{On, Visit};

struct Order {
    verb: &'static str,
    /// In the audit log.
    action: &'static str,
    method: Method,
    /// Below the connector, in the worker's API.
    resource: String,
    /// It follows the connector's name.
    effect: String,
}

pub(crate) async fn pause(visit: &Visit) -> Result<Reply> {
    let effect = "and its tasks stop moving records until you resume it".to_owned();
    give(
        visit,
        Order { verb: "Pause", action: "connector.pause", method: Method::PUT, resource: "pause".to_owned(), effect },
    )
    .await
}

pub(crate) async fn resume(visit: &Visit) -> Result<Reply> {
    let effect = "and its tasks go on where they stopped".to_owned();
    give(
        visit,
        Order {
            verb: "Resume",
            action: "connector.resume",
            method: Method::PUT,
            resource: "resume".to_owned(),
            effect,
        },
    )
    .await
}

pub(crate) async fn restart(visit: &Visit) -> Result<Reply> {
    let (resource, what) = match visit.query.number::<u32>("task")? {
        Some(task) => (format!("tasks/{task}/restart"), format!("its task {task}")),
        None => ("restart?includeTasks=true".to_owned(), "with all its tasks".to_owned()),
    };
    let effect = format!("restarts {what}. Records after the last commit may be moved again");
    give(visit, Order { verb: "Restart", action: "connector.restart", method: Method::POST, resource, effect }).await
}

async fn give(visit: &Visit, order: Order) -> Result<Reply> {
    let connector @ Connector { cluster, name } = Connector::named(visit)?;
    let resource = connector.resource(&order.resource);
    let apply = async {
        let outcome = cluster.call(order.method.clone(), resource.clone()).await;
        let event = Event {
            action: order.action,
            resource_type: "connector",
            resource: name.to_owned(),
            result: if outcome.is_ok() { ErrorCode::None } else { ErrorCode::UnknownServerError },
            details: vec![("cluster", cluster.settings.name.clone()), ("request", order.resource.clone())],
        };
        visit.console.broker.host().audit(crate::NAME, &visit.caller, event);
        outcome.map(|_| Done::new("The workers have the request. The state follows within seconds."))
    };
    let plan = async {
        visit.require(Operation::Alter, On::Cluster)?;
        connector.status().await?;
        let url = cluster.settings.urls.first().map(|url| format!("{url}/{resource}"));
        let command = Command::of_program("curl", "--fail").option("-X", [&order.method]).operands(url);
        Ok(Plan::new(command, apply).effect(format!("Connector `{name}` {}.", order.effect)))
    };
    Form::new(format!("{} the connector", order.verb), order.verb, Link::new(name, connector.page("")))
        .run(visit, plan)
        .await
}
