//! Images for the tests of several modules.

#![expect(clippy::unwrap_used, reason = "tests")]

use thalweg_model::metadata::{ClusterImage, ClusterLevel, Command};
use uuid::Uuid;

/// The nodes 1, 2, 3, ... in these racks.
pub(crate) fn cluster(racks: &[&str]) -> ClusterImage {
    let mut image = ClusterImage::default();
    image.level = ClusterLevel::SAFEGUARDS;
    for (node_id, rack) in (1..).zip(racks) {
        let rack = Some((*rack).to_owned());
        let directory_id = Uuid::nil();
        image.apply(Command::RegisterBroker { node_id, endpoints: Vec::new(), rack, rpc: None, directory_id }).unwrap();
    }
    image
}
