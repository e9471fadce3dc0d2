//! Resets a consumer group that may have members (ADR 0078). It needs the rights of OffsetCommit.

use std::collections::BTreeMap;

use thalweg_coordinator::group::GroupReset;
use thalweg_messages::link::GroupOffset;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::{PartitionIndex, Quoted};

use super::check_level;
use crate::coordination::resets::reset_group;
use crate::handlers::audited::running_reset_entries;
use crate::refused::Refused;
use crate::request::{Context, View};

/// The reset goes to its coordinator in one request.
const PARTITIONS_MAX: usize = 10_000;

/// By topic and partition.
pub(crate) type Offsets = BTreeMap<String, BTreeMap<i32, i64>>;

pub(crate) async fn answer(context: &Context, group: String, offsets: Offsets) -> Result<(), Refused> {
    let reset = |context: Context| async move {
        let name = group.clone();
        let planning = move |view: &View| (plan(view, &group, &offsets), running_reset_entries(&group, &offsets));
        let (planned, entries) = context.apart(planning).await;
        let outcome = match planned {
            Ok(reset) => reset_group(&context.core, reset).await.map_err(|code| explain(&name, code)),
            Err(refused) => Err(refused),
        };

        let code = outcome.as_ref().err().map_or(ErrorCode::None, |refused| refused.code);
        context.apart(move |view| entries.into_iter().for_each(|entry| view.audit(entry.result(code)))).await;
        outcome
    };
    context.run_to_end(reset).await
}

fn plan(view: &View, group: &str, offsets: &Offsets) -> Result<GroupReset, Refused> {
    view.check(Operation::Read, ResourceType::Group, group)?;
    check_level(&view.image)?;
    if !(1..=PARTITIONS_MAX).contains(&offsets.values().map(BTreeMap::len).sum())
        || offsets.values().any(BTreeMap::is_empty)
    {
        let message =
            format!("A reset names 1 to {PARTITIONS_MAX} partitions, and at least one of each of its topics.");
        return Err(Refused::new(ErrorCode::InvalidRequest, message));
    }

    let mut positions = BTreeMap::new();
    for (name, partitions) in offsets {
        view.check_topic(Operation::Read, name)?;
        let topic = view.image.topic(name);
        let mut of_topic = BTreeMap::new();
        for (&partition, &offset) in partitions {
            if topic.and_then(|topic| topic.partition(PartitionIndex(partition))).is_none() {
                let message = format!("There is no partition {}-{partition}.", Quoted(name));
                return Err(Refused::new(ErrorCode::UnknownTopicOrPartition, message));
            }
            if offset < 0 {
                return Err(Refused::new(ErrorCode::InvalidRequest, format!("The offset {offset} is negative.")));
            }
            of_topic.insert(partition, GroupOffset { offset, metadata: String::new(), has_epoch: false });
        }
        positions.insert(name.clone(), of_topic);
    }
    Ok(GroupReset::new(&view.image, group, false, &positions))
}

fn explain(group: &str, code: ErrorCode) -> Refused {
    match code {
        ErrorCode::GroupIdNotFound => Refused::new(code, "It is a share group, whose members must stop for a reset."),
        code => {
            Refused::new(code, format!("The coordinator of group `{}` has not confirmed the reset.", Quoted(group)))
        }
    }
}
