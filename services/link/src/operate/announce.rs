//! Keeps clusters that are told at the same moment to follow each other from doing so.
//!
//! A cluster notes its metadata's version, announces itself at its source, and then turns its topics into mirrors as of
//! that version. In a circle, each cluster's announcement arrives either after its source has become a mirror, which the
//! reply shows, or before that, which voids the source's change unless the source has begun later. Not every cluster of
//! a circle can begin later than its follower, so one of them is refused.

use thalweg_messages::link::{LinkReply, MetadataVersion, Mirrored, RemoteRequest, Roles, TopicGeneration};
use thalweg_model::metadata::{ClusterImage, Link, NewMirror};

use super::Refusal;
use crate::{Error, Result, SourceCluster, remote};

/// Fails if the source of a returning mirror has switched since its roles were `checked` against `image`.
pub(super) async fn announce(
    image: &ClusterImage,
    source: &impl SourceCluster,
    link: &Link,
    checked: Option<&Roles>,
    mut returning: Vec<&mut NewMirror>,
) -> Result<()> {
    // Kafka tells no roles, and Thalweg none to a user without the right.
    let Some(checked) = checked else { return Ok(()) };
    if returning.is_empty() {
        return Ok(());
    }

    for mirror in &mut returning {
        mirror.as_of = Some(MetadataVersion(image.version));
    }

    let topics = returning.iter().map(|mirror| mirror.source_id).collect();
    let present = match remote::ask(source, RemoteRequest::Announce { topics }).await {
        Ok(LinkReply::Roles(roles)) => roles,
        Ok(_) => return Err(Error::unexpected_reply()),
        Err(error) if remote::is_forbidden(&error) => return Ok(()),
        Err(error) => return Err(error),
    };

    for mirror in returning {
        let name = link.source_name(&mirror.name);
        if lineage(checked, name) != lineage(&present, name) {
            return Err(Refusal::SourceSwitched(name.to_owned()).into());
        }
    }
    Ok(())
}

/// A topic's generation, and its original if it is a mirror.
fn lineage<'a>(roles: &'a Roles, topic: &str) -> (TopicGeneration, Option<&'a Mirrored>) {
    roles.get(topic).map(|role| (role.generation, role.mirrors.as_ref())).unwrap_or_default()
}
