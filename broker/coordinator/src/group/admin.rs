//! ListGroups, DescribeGroups, DeleteGroups.

use std::collections::HashSet;
use std::ops::Range;

use thalweg_protocol::messages::delete_groups_response::DeletableGroupResult;
use thalweg_protocol::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};
use thalweg_protocol::messages::list_groups_response::ListedGroup;
use thalweg_protocol::messages::{GroupId, ListGroupsRequest};
use thalweg_protocol::{Quoted, StrBytes};

use super::ErrorCode;
use super::append::{Change, Completion};
use super::caller::Caller;
use super::classic::member::Member;
use super::classic::state::GroupState;
use super::classic::{CONSUMER_PROTOCOL_TYPE, Group};
use super::consumer::Kind;
use super::effect::{Effect, replies};
use super::shard::GroupShard;
use crate::Now;

/// Kafka's group type names.
const CLASSIC_TYPE: &str = "classic";
const CONSUMER_TYPE: &str = "consumer";
/// Also the protocol type.
const SHARE_TYPE: &str = "share";
/// Also the protocol type.
const STREAMS_TYPE: &str = "streams";

/// From this version on, DescribeGroups returns GROUP_ID_NOT_FOUND for an unknown group (KIP-1043). Older versions
/// report it as `Dead`.
const GROUP_ID_NOT_FOUND_VERSION: i16 = 6;

impl GroupShard {
    /// Lists the groups at these positions for a ListGroups request. A removal moves the last group into its place.
    pub fn list(&self, request: &ListGroupsRequest, positions: Range<usize>) -> Result<Vec<ListedGroup>, ErrorCode> {
        self.check_serving()?;
        // Sets keep the cost per group constant, however long the client's filters are.
        let set = |filter: &[StrBytes]| -> HashSet<String> {
            filter.iter().map(|wanted| wanted.trim().to_ascii_lowercase()).collect()
        };
        let (types, states) = (set(&request.types_filter), set(&request.states_filter));
        let wanted =
            |filter: &HashSet<String>, name: &str| filter.is_empty() || filter.contains(&name.to_ascii_lowercase());
        let groups = self.groups.values().skip(positions.start).take(positions.len()).map(Group::listed);
        let matching = groups.filter(|group| wanted(&types, &group.group_type) && wanted(&states, &group.group_state));
        Ok(matching.collect())
    }

    /// Describes one group of a DescribeGroups request.
    #[must_use]
    pub fn describe(&self, id: &GroupId, version: i16) -> DescribedGroup {
        let described = DescribedGroup::default().with_group_id(id.clone());
        if let Err(error) = self.check_serving() {
            return described.with_error_code(error.code());
        }
        match self.group(id) {
            Some(group) if !group.is(GroupState::Dead) && !group.is_modern() => group.described(described),
            found => {
                let dead = described.with_group_state(StrBytes::from_static_str(GroupState::Dead.name()));
                if version < GROUP_ID_NOT_FOUND_VERSION {
                    return dead;
                }
                let known = found.is_some_and(Group::is_modern);
                let what = if known { "is not a classic group" } else { "not found" };
                let message = StrBytes::from_string(format!("Group {} {what}.", Quoted(id.as_str())));
                dead.with_error_code(ErrorCode::GroupIdNotFound.code()).with_error_message(Some(message))
            }
        }
    }

    /// Deletes empty groups and their offsets. Responds once the deletion is durable.
    pub fn delete_groups(&mut self, ids: &[GroupId], caller: &Caller<replies::DeleteGroups>, now: Now) -> Vec<Effect> {
        self.begin(now);
        let mut changes = Vec::new();
        let mut results = Vec::with_capacity(ids.len());
        for id in ids {
            let result = self.delete_group(id, &mut changes);
            let code = result.map_or_else(|error| error.code(), |()| 0);
            results.push(DeletableGroupResult::default().with_group_id(id.clone()).with_error_code(code));
        }
        if changes.is_empty() {
            self.cx.reply(caller.token, results);
        } else {
            self.cx.append_removals(changes, Completion::Reply(caller.token.with(results)));
        }
        self.finish()
    }

    fn delete_group(&mut self, id: &GroupId, changes: &mut Vec<Change>) -> Result<(), ErrorCode> {
        self.check_serving()?;
        let (group, cx) = self.group_and_context(id);
        let group = group.filter(|group| !group.is(GroupState::Dead)).ok_or(ErrorCode::GroupIdNotFound)?;
        if !group.has_no_members() {
            return Err(ErrorCode::NonEmptyGroup);
        }
        for (topic, index) in group.known_offsets() {
            *group.offsets_in_flight.entry((topic.clone(), index)).or_default() += 1;
            changes.push(group.tombstone(topic, index));
        }
        if group.modern.current().is_some() {
            changes.extend(group.erase_consumer());
        } else if group.streams.current().is_some() {
            changes.extend(group.erase_streams(cx));
        } else {
            group.transition(GroupState::Dead, cx.date());
            changes.push(Change::GroupGone { group: group.id.clone() });
        }
        Ok(())
    }
}

impl Group {
    pub(super) fn listed(&self) -> ListedGroup {
        let listed = ListedGroup::default().with_group_id(GroupId(self.id.clone()));
        if let Some(modern) = self.modern.durable() {
            let (protocol_type, group_type) = match modern.kind {
                Kind::Consumer => (CONSUMER_PROTOCOL_TYPE, CONSUMER_TYPE),
                Kind::Share => (SHARE_TYPE, SHARE_TYPE),
            };
            return listed
                .with_protocol_type(StrBytes::from_static_str(protocol_type))
                .with_group_state(StrBytes::from_static_str(modern.state_name()))
                .with_group_type(StrBytes::from_static_str(group_type));
        }
        if let Some(streams) = self.streams.durable() {
            return listed
                .with_protocol_type(StrBytes::from_static_str(STREAMS_TYPE))
                .with_group_state(StrBytes::from_static_str(streams.state().name()))
                .with_group_type(StrBytes::from_static_str(STREAMS_TYPE));
        }
        listed
            .with_protocol_type(self.protocol_type.clone().unwrap_or_default())
            .with_group_state(StrBytes::from_static_str(self.state().name()))
            .with_group_type(StrBytes::from_static_str(CLASSIC_TYPE))
    }

    /// During a rebalance, members are listed without subscriptions and assignments.
    fn described(&self, described: DescribedGroup) -> DescribedGroup {
        let protocol = self.protocol_name.as_deref().filter(|_| self.is(GroupState::Stable));
        described
            .with_group_state(StrBytes::from_static_str(self.state().name()))
            .with_protocol_type(self.protocol_type.clone().unwrap_or_default())
            .with_protocol_data(protocol.map_or_else(StrBytes::default, super::caller::own))
            .with_members(self.members.values().map(|member| member.described(protocol)).collect())
    }
}

impl Member {
    fn described(&self, protocol: Option<&str>) -> DescribedGroupMember {
        let described = DescribedGroupMember::default()
            .with_member_id(self.id.clone())
            .with_group_instance_id(self.instance_id.clone())
            .with_client_id(self.client_id.clone())
            .with_client_host(self.client_host.clone());
        match protocol {
            Some(protocol) => described
                .with_member_metadata(self.metadata(protocol).cloned().unwrap_or_default())
                .with_member_assignment(self.assignment.clone()),
            None => described,
        }
    }
}
