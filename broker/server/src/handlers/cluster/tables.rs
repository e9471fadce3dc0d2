//! Lists and drops tables. A table has the access rules of its topic's name.

use thalweg_cluster::controller::propose;
use thalweg_messages::admin::AdminReply;
use thalweg_messages::table::{TableList, TableRequest};
use thalweg_model::config::{Config, HostPort};
use thalweg_model::metadata::TableChange;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::Quoted;
use thalweg_protocol::error::ErrorCode;
use uuid::Uuid;

use crate::handlers::changes::{catch_up, make_current};
use crate::refused::Refused;
use crate::request::{Context, View};

pub(super) async fn answer(context: &Context, request: TableRequest) -> Result<AdminReply, Refused> {
    match request {
        TableRequest::List => {
            catch_up(&context.core).await;
            let now_ms = context.core.wall_clock().0;
            Ok(AdminReply::Tables(context.apart(move |view| list(view, now_ms)).await))
        }
        TableRequest::Drop { name, id } => drop_table(context, name, id).await.map(|()| AdminReply::Done),
    }
}

fn list(view: &View, now_ms: i64) -> TableList {
    let image = &view.image;
    let may_see = |name: &str| view.is_allowed(Operation::Describe, ResourceType::Topic, name);
    let tables = image.tables.named.values().filter(|table| may_see(&table.name));

    let wanting = image.topics.values().filter(|topic| topic.table_mode().is_some());
    let waiting = wanting.filter(|topic| !image.tables.named.contains_key(&topic.name) && may_see(&topic.name));
    TableList {
        tables: tables.map(|table| table.status(image, now_ms)).collect(),
        waiting: waiting.map(|topic| topic.name.to_string()).collect(),
        catalog: catalog_url(&view.config),
    }
}

/// A listener on all addresses gets the host that its Kafka listener advertises.
fn catalog_url(config: &Config) -> Option<String> {
    let catalog = &config.http.tables;
    let bound = catalog.address.as_ref()?;
    let shared = config.listeners.get(catalog.security_listener)?;

    let is_wildcard = matches!(bound.host.as_str(), "" | "0.0.0.0" | "::");
    let advertised = config.advertised_listeners.iter().find(|listener| listener.name == shared.name);
    let host = advertised.filter(|_| is_wildcard).map_or(&bound.host, |listener| &listener.address.host);
    let scheme = if shared.protocol.has_tls() { "https" } else { "http" };
    Some(format!("{scheme}://{}", HostPort { host: host.clone(), port: bound.port }))
}

async fn drop_table(context: &Context, name: String, id: Uuid) -> Result<(), Refused> {
    context.check_topic(Operation::Delete, &name)?;
    make_current(&context.core).await?;
    if context.core.image().tables.named.get(name.as_str()).is_none_or(|table| table.id != id) {
        let message = format!("There is no table `{}` with the id {id}.", Quoted(&name));
        return Err(Refused::new(ErrorCode::ResourceNotFound, message));
    }

    propose::change(&context.core, TableChange::Drop { name, id }.into()).await?;
    Ok(())
}
