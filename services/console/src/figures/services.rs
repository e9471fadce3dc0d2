//! The status of the links and of the remote store.

use thalweg_admin::nodes::call_admin;
use thalweg_client::driver::Client;
use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_messages::link::{LinkReply, LinkRequest, LinkStatus};
use thalweg_messages::remote::{Backup, StoreReply, StoreRequest, StoreStatus};

use crate::problem::{Problem, Result};

pub(crate) struct Store {
    pub(crate) status: StoreStatus,
    /// The listing shows a lost store at once. The nodes notice it only with their next upload or cut.
    pub(crate) backups: Result<Vec<Backup>>,
}

fn unexpected() -> Problem {
    Problem::invalid("The node's reply does not fit the request.")
}

pub(crate) async fn links(mut client: Client) -> Result<Vec<LinkStatus>> {
    let request = AdminRequest::Link(Box::new(LinkRequest::Status { name: None }));
    if let Some(AdminReply::Link(reply)) = call_admin(&mut client, &request).await?
        && let LinkReply::Status(all) = *reply
    {
        return Ok(all);
    }
    Err(unexpected())
}

/// With the sizes of one topic's partitions, if it is named.
pub(crate) async fn store_status(mut client: Client, topic: Option<&str>) -> Result<StoreStatus> {
    match ask_store(&mut client, StoreRequest::Status { topic: topic.map(str::to_owned) }).await? {
        StoreReply::Status(status) => Ok(status),
        _ => Err(unexpected()),
    }
}

pub(crate) async fn store(mut client: Client) -> Result<Store> {
    let status = store_status(client.clone(), None).await?;
    let listed = if status.is_enabled {
        ask_store(&mut client, StoreRequest::Backups { cluster: None }).await
    } else {
        Ok(StoreReply::Backups(Vec::new()))
    };
    let backups =
        listed.and_then(|reply| if let StoreReply::Backups(all) = reply { Ok(all) } else { Err(unexpected()) });
    Ok(Store { status, backups })
}

async fn ask_store(client: &mut Client, request: StoreRequest) -> Result<StoreReply> {
    match call_admin(client, &AdminRequest::Store(Box::new(request))).await? {
        Some(AdminReply::Store(reply)) => Ok(*reply),
        _ => Err(unexpected()),
    }
}
