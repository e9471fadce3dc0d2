//! The admin API's requests for the items that `thalweg apply --prune` spares.
//!
//! A pipeline's user may have rights on a few topics and none on the cluster, so each item is authorized by itself.

use std::collections::BTreeSet;

use imbl::OrdSet;
use thalweg_messages::admin::AdminReply;
use thalweg_messages::spared::{SparedItem, SparedRequest};
use thalweg_model::metadata::{ClusterLevel, Command, SPARED_PER_COMMAND_MAX};
use thalweg_model::security::acl::{Operation, ResourceType};

use crate::handlers::changes::Changes;
use crate::refused::Refused;
use crate::request::{Context, OverBudget, View};

/// A user with one of these rights on a topic or a subject manages it.
const MANAGING: [Operation; 4] = [Operation::Create, Operation::Alter, Operation::AlterConfigs, Operation::Delete];

/// A set of spared items, and the versions that those of the kind `Schemas` stand for.
struct Spared {
    items: OrdSet<SparedItem>,
    /// The items whose versions have been read.
    replaced: Vec<SparedItem>,
    versions: Vec<SparedItem>,
}

pub(super) async fn answer(context: &Context, request: SparedRequest) -> Result<AdminReply, Refused> {
    match request {
        SparedRequest::List { with_versions } => Ok(AdminReply::Spared(list(context, with_versions).await?)),
        SparedRequest::Release { items } => release(context, items).await.map(|()| AdminReply::Done),
    }
}

impl Spared {
    /// An item stays as it is if the registry cannot be read.
    async fn load(context: &Context, with_versions: bool) -> Self {
        let items = context.apart(|view| view.image.spared()).await;
        let first = SparedItem::Schemas { end_offset: i64::MIN };
        let ends = items.range(first..).map_while(|item| match item {
            SparedItem::Schemas { end_offset } => Some(*end_offset),
            _ => None,
        });
        let ends: Vec<i64> = ends.collect();

        let mut spared = Self { items, replaced: Vec::new(), versions: Vec::new() };
        let Some(registry) = context.core.shared.services.hooks.registry.get().filter(|_| with_versions) else {
            return spared;
        };
        for end_offset in ends {
            if let Some(versions) = registry.versions_before(end_offset).await {
                spared.replaced.push(SparedItem::Schemas { end_offset });
                spared.versions.extend(versions);
            }
        }
        spared
    }

    fn visible<'a>(&'a self, view: &'a View) -> impl Iterator<Item = &'a SparedItem> {
        let items = self.items.iter().filter(|item| !self.replaced.contains(item));
        items.chain(&self.versions).filter(|item| may_see(view, item))
    }
}

async fn list(context: &Context, with_versions: bool) -> Result<Vec<SparedItem>, OverBudget> {
    let spared = Spared::load(context, with_versions).await;
    let count = spared.items.len() + spared.versions.len();
    let pricing = move |view: &View| (spared.visible(view).map(price_bytes).sum::<usize>(), spared);
    let (size_bytes, spared) = context.compute(count, pricing).await;

    context.expect_response(size_bytes).await;
    let listing = move |view: &View| -> Result<Vec<SparedItem>, OverBudget> {
        view.allowance.pay(size_bytes)?;
        Ok(spared.visible(view).cloned().collect())
    };
    context.compute(count, listing).await
}

/// The memory of an item, and of its JSON in the reply.
fn price_bytes(item: &SparedItem) -> usize {
    size_of::<SparedItem>() + 2 * serde_json::to_vec(item).map_or(0, |json| json.len())
}

async fn release(context: &Context, items: Vec<SparedItem>) -> Result<(), Refused> {
    let permitted = move |view: &View| -> BTreeSet<SparedItem> {
        let has_set = view.image.level >= ClusterLevel::SAFEGUARDS;
        items.into_iter().filter(|item| has_set && may_release(view, item)).collect()
    };
    let named = context.apart(permitted).await;
    if named.is_empty() {
        return Ok(());
    }

    // Versions of schemas are the last kind of item.
    let names_schemas = matches!(named.last(), Some(SparedItem::Schema { .. }));
    let spared = Spared::load(context, names_schemas).await;
    context.apart(move |_| plan_release(spared, &named)).await.commit_all(&context.core).await
}

fn plan_release(spared: Spared, named: &BTreeSet<SparedItem>) -> Changes {
    let spare: Vec<SparedItem> = spared.versions.into_iter().filter(|version| !named.contains(version)).collect();
    let mut release: Vec<SparedItem> = named.iter().filter(|item| spared.items.contains(*item)).cloned().collect();
    release.extend(spared.replaced);

    // The versions are stored before the item that stands for them is removed.
    let sparing = spare
        .chunks(SPARED_PER_COMMAND_MAX)
        .map(|items| Command::SetSpared { spare: items.to_vec(), release: Vec::new() });
    let releasing = release
        .chunks(SPARED_PER_COMMAND_MAX)
        .map(|items| Command::SetSpared { spare: Vec::new(), release: items.to_vec() });
    sparing.chain(releasing).collect()
}

/// A user who can list a thing must see that it is spared, or would prune it.
fn may_see(view: &View, item: &SparedItem) -> bool {
    match item {
        SparedItem::Topic { name: topic }
        | SparedItem::TopicSetting { topic, .. }
        | SparedItem::Schema { topic, .. } => view.is_allowed(Operation::Describe, ResourceType::Topic, topic),
        SparedItem::User { .. } | SparedItem::Rule { .. } => view.is_allowed_to_cluster(Operation::Describe),
        SparedItem::Quota { .. } => view.is_allowed_to_cluster(Operation::DescribeConfigs),
        SparedItem::GroupSetting { group, .. } => {
            view.is_allowed(Operation::DescribeConfigs, ResourceType::Group, group)
        }
        SparedItem::Schemas { .. } => true,
    }
}

fn may_release(view: &View, item: &SparedItem) -> bool {
    let manages = |topic: &str| MANAGING.into_iter().any(|right| view.is_allowed(right, ResourceType::Topic, topic));
    match item {
        SparedItem::Topic { name } => manages(name) || view.is_allowed_to_cluster(Operation::Delete),
        SparedItem::TopicSetting { topic, .. } | SparedItem::Schema { topic, .. } => manages(topic),
        SparedItem::User { .. } | SparedItem::Rule { .. } => view.is_allowed_to_cluster(Operation::Alter),
        SparedItem::Quota { .. } => view.is_allowed_to_cluster(Operation::AlterConfigs),
        SparedItem::GroupSetting { group, .. } => view.is_allowed(Operation::AlterConfigs, ResourceType::Group, group),
        SparedItem::Schemas { .. } => false,
    }
}
