//! The cluster level of the other site. A release forms a link only with the release before it.

use thalweg_messages::link::{LinkReply, RemoteRequest};
use thalweg_model::metadata::{ClusterLevel, Link};
use uuid::Uuid;

use crate::remote::is_forbidden;
use crate::{Error, Result, SourceCluster};

/// The site that is too old for a link with this one.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(crate) enum TooOld {
    #[error("the source runs a Thalweg release before 0.4.0, or is below cluster level 6; {STEP}")]
    Source,
    #[error("the link's cluster runs a release before 0.4.0, or is below cluster level 6; {STEP}")]
    Follower,
}

const STEP: &str = "upgrade all its nodes to 0.4.0 or later";

impl From<TooOld> for Error {
    fn from(site: TooOld) -> Self {
        Self::Invalid(site.to_string())
    }
}

/// The level of a Thalweg source. `None` if it is too old to tell.
async fn of_source(source: &impl SourceCluster) -> Result<Option<ClusterLevel>> {
    match source.ask(RemoteRequest::Level).await? {
        LinkReply::Level(level) => return Ok(Some(ClusterLevel(level))),
        LinkReply::Unsupported => {}
        _ => return Err(Error::unexpected_reply()),
    }

    // Release 0.4.0 lacks that request, and answers this one only at its own level.
    let no_fences = RemoteRequest::Fenced { name: String::new(), link: Uuid::nil(), topics: Vec::new() };
    match source.ask(no_fences).await? {
        LinkReply::Fenced(_) => Ok(Some(ClusterLevel::IDENTITIES)),
        LinkReply::Unsupported => Ok(None),
        _ => Err(Error::unexpected_reply()),
    }
}

/// Fails for a Thalweg source that is too old.
pub(crate) async fn check_source(source: &impl SourceCluster, link: &Link) -> Result<()> {
    if !link.is_thalweg {
        return Ok(());
    }
    match of_source(source).await {
        Ok(Some(level)) if level >= ClusterLevel::OLDEST_SERVED => Ok(()),
        Ok(_) => Err(TooOld::Source.into()),
        // Only a release that knows the request checks the right to it. A user without that right sets no fences.
        Err(error) if is_forbidden(&error) => Ok(()),
        Err(error) => Err(error),
    }
}
