//! The admin API's requests of teams: spaces, accounts, and the reset of a running group.
//!
//! A team may have rights on its prefix and none on the cluster, so each request is authorized by what it concerns.

pub(super) mod resets;
pub(super) mod spaces;
pub(super) mod usage;

use thalweg_messages::space::Space;
use thalweg_model::metadata::{ClusterImage, ClusterLevel};
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::error::ErrorCode;

use crate::refused::Refused;
use crate::request::View;

fn check_level(image: &ClusterImage) -> Result<(), Refused> {
    if image.level >= ClusterLevel::SAFEGUARDS {
        return Ok(());
    }
    Err(Refused::new(ErrorCode::UnsupportedVersion, "this needs cluster level 7: upgrade all nodes first"))
}

/// Whether the client may describe the cluster, or has a right on every topic that the space can have.
fn may_see(view: &View, space: &Space, operation: Operation) -> bool {
    view.is_allowed_to_cluster(Operation::Describe)
        || view.is_allowed_within(operation, ResourceType::Topic, &space.prefix)
}

pub(super) fn mirrors_among(view: &View, mut names: Vec<String>) -> Vec<String> {
    let is_mirror = |name: &str| view.image.topic(name).is_some_and(|topic| topic.active_mirror().is_some());
    names.retain(|name| is_mirror(name) && view.is_allowed(Operation::Describe, ResourceType::Topic, name));
    names
}
