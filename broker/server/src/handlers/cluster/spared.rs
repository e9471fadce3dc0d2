//! The admin API's requests for the items that `thalweg apply --prune` spares.
//!
//! A pipeline's user may have rights on a few topics and none on the cluster, so each item is authorized by itself.

use std::collections::BTreeSet;

use thalweg_cluster::controller::{ControllerError, propose};
use thalweg_messages::admin::AdminReply;
use thalweg_messages::spared::{SparedItem, SparedRequest};
use thalweg_model::metadata::{ClusterLevel, Command, SPARED_PER_COMMAND_MAX};
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_reactor::yield_if_due;

use crate::refused::Refused;
use crate::request::Context;

const COMMANDS_PER_COMMIT_MAX: usize = 32;
/// A user with one of these rights on a topic or a subject manages it.
const MANAGING: [Operation; 4] = [Operation::Create, Operation::Alter, Operation::AlterConfigs, Operation::Delete];

pub(super) async fn answer(context: &Context, request: SparedRequest) -> Result<AdminReply, Refused> {
    match request {
        SparedRequest::List { with_versions } => Ok(AdminReply::Spared(list(context, with_versions).await)),
        SparedRequest::Release { items } => release(context, items).await.map(|()| AdminReply::Done),
    }
}

async fn list(context: &Context, with_versions: bool) -> Vec<SparedItem> {
    let mut visible = Vec::new();
    for item in context.core.image().spared() {
        yield_if_due().await;
        let versions = if with_versions { versions_of(context, &item).await } else { None };
        visible.extend(versions.unwrap_or_else(|| vec![item]).into_iter().filter(|item| may_see(context, item)));
    }
    visible
}

/// The versions that an item `Schemas` stands for. `None` for another item, and if the registry cannot be read.
async fn versions_of(context: &Context, item: &SparedItem) -> Option<Vec<SparedItem>> {
    let SparedItem::Schemas { end_offset } = item else { return None };
    context.core.shared.services.hooks.registry.get()?.versions_before(*end_offset).await
}

async fn release(context: &Context, items: Vec<SparedItem>) -> Result<(), Refused> {
    let image = context.core.image();
    if image.level < ClusterLevel::SAFEGUARDS {
        return Ok(());
    }
    let mut named = BTreeSet::new();
    for item in items {
        yield_if_due().await;
        if may_release(context, &item) {
            named.insert(item);
        }
    }
    let names_schemas = named.iter().any(|item| matches!(item, SparedItem::Schema { .. }));

    let mut spare = Vec::new();
    let mut release = Vec::new();
    for item in image.spared() {
        yield_if_due().await;
        if named.contains(&item) {
            release.push(item);
        } else if names_schemas && let Some(versions) = versions_of(context, &item).await {
            spare.extend(versions.into_iter().filter(|version| !named.contains(version)));
            release.push(item);
        }
    }

    // The versions are stored before the item that stands for them is removed.
    let mut commands = Vec::new();
    for items in spare.chunks(SPARED_PER_COMMAND_MAX) {
        commands.push(Command::SetSpared { spare: items.to_vec(), release: Vec::new() });
    }
    for items in release.chunks(SPARED_PER_COMMAND_MAX) {
        commands.push(Command::SetSpared { spare: Vec::new(), release: items.to_vec() });
    }
    for together in commands.chunks(COMMANDS_PER_COMMIT_MAX) {
        for outcome in propose::change_all(&context.core, together.to_vec()).await? {
            outcome.map_err(ControllerError::from)?;
        }
    }
    Ok(())
}

/// A user who can list a thing must see that it is spared, or would prune it.
fn may_see(context: &Context, item: &SparedItem) -> bool {
    match item {
        SparedItem::Topic { name: topic }
        | SparedItem::TopicSetting { topic, .. }
        | SparedItem::Schema { topic, .. } => context.is_allowed(Operation::Describe, ResourceType::Topic, topic),
        SparedItem::User { .. } | SparedItem::Rule { .. } => context.is_allowed_to_cluster(Operation::Describe),
        SparedItem::Quota { .. } => context.is_allowed_to_cluster(Operation::DescribeConfigs),
        SparedItem::GroupSetting { group, .. } => {
            context.is_allowed(Operation::DescribeConfigs, ResourceType::Group, group)
        }
        SparedItem::Schemas { .. } => true,
    }
}

fn may_release(context: &Context, item: &SparedItem) -> bool {
    let manages = |topic: &str| MANAGING.into_iter().any(|right| context.is_allowed(right, ResourceType::Topic, topic));
    match item {
        SparedItem::Topic { name } => manages(name) || context.is_allowed_to_cluster(Operation::Delete),
        SparedItem::TopicSetting { topic, .. } | SparedItem::Schema { topic, .. } => manages(topic),
        SparedItem::User { .. } | SparedItem::Rule { .. } => context.is_allowed_to_cluster(Operation::Alter),
        SparedItem::Quota { .. } => context.is_allowed_to_cluster(Operation::AlterConfigs),
        SparedItem::GroupSetting { group, .. } => {
            context.is_allowed(Operation::AlterConfigs, ResourceType::Group, group)
        }
        SparedItem::Schemas { .. } => false,
    }
}
