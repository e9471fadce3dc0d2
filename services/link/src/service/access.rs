//! Access rules, quotas and groups' settings as entries, over Kafka's protocol.

use std::collections::BTreeMap;

use thalweg_admin::access::quotas::{self, Entity};
use thalweg_admin::access::rules::{self, Change};
use thalweg_client::driver::Client;
use thalweg_client::{Brokers as _, To, check_with_message, text};
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::IncrementalAlterConfigsRequest;
use thalweg_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};

use super::source::resource_type;
use crate::lead::entries::rules::{entry_of, rule_of};
use crate::{Edit, Entries, Error, Result, Subject, remote};

/// `AlterConfigOp.OpType`.
const SET: i8 = 0;
const DELETE: i8 = 1;

pub(super) async fn rules(client: &mut Client) -> Result<Option<Entries>> {
    let listed = match rules::list(client, To::Any).await.map_err(Error::from) {
        Err(error) if remote::code_of(&error) == Some(ErrorCode::SecurityDisabled) => return Ok(None),
        other => other?,
    };
    Ok(Some(listed.iter().map(entry_of).collect()))
}

pub(super) async fn quotas(client: &mut Client) -> Result<Entries> {
    let mut entries = Entries::new();
    for quota in quotas::list(client, To::Any).await? {
        let limits = quota.limits.iter();
        entries.extend(
            limits.map(|(key, limit)| (serde_json::json!([&quota.entity, key]).to_string(), limit.to_string())),
        );
    }
    Ok(entries)
}

pub(super) async fn edit(client: &mut Client, subject: Subject, edits: &[Edit]) -> Result<()> {
    let unreadable = |edit: &Edit| Error::Invalid(format!("this cluster cannot take `{:.200}`", edit.key));
    match subject {
        Subject::Rules => {
            let mut change = Change::default();
            for edit in edits {
                let list = if edit.is_removal { &mut change.deleted } else { &mut change.created };
                list.push(rule_of(&edit.key, &edit.value).ok_or_else(|| unreadable(edit))?);
            }
            Ok(change.apply(client).await?)
        }
        Subject::Quotas => {
            for edit in edits {
                let (entity, key): (Entity, String) = serde_json::from_str(&edit.key).map_err(|_| unreadable(edit))?;
                let limit: f64 = edit.value.parse().map_err(|_| unreadable(edit))?;
                quotas::alter(client, &entity, &[(&key, (!edit.is_removal).then_some(limit))]).await?;
            }
            Ok(())
        }
        Subject::GroupSettings => {
            let mut by_group = BTreeMap::<String, Vec<AlterableConfig>>::new();
            for edit in edits {
                let (group, key): (String, String) = serde_json::from_str(&edit.key).map_err(|_| unreadable(edit))?;
                let config = AlterableConfig::default().with_name(text(&key)).with_value(Some(text(&edit.value)));
                by_group.entry(group).or_default().push(config.with_config_operation(if edit.is_removal {
                    DELETE
                } else {
                    SET
                }));
            }
            alter_groups(client, by_group).await
        }
    }
}

async fn alter_groups(client: &mut Client, by_group: BTreeMap<String, Vec<AlterableConfig>>) -> Result<()> {
    let resource = AlterConfigsResource::default().with_resource_type(resource_type(crate::Resource::Group));
    let resources = by_group
        .into_iter()
        .map(|(group, configs)| resource.clone().with_resource_name(text(&group)).with_configs(configs));
    let request = IncrementalAlterConfigsRequest::default().with_resources(resources.collect());

    for result in client.call(To::Any, &request).await?.responses {
        let context = format!("cannot set the settings of group `{:.100}`", &*result.resource_name);
        check_with_message(&context, result.error_code, result.error_message.as_deref())?;
    }
    Ok(())
}
