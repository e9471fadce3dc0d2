//! Keeps in the metadata that a copy is behind its source's compaction, and so lacks keys.
//!
//! A failover and a backup must know that also after an election, and without the source.

use thalweg_model::metadata::{ClusterLevel, LinkChange};

use super::Replica;
use crate::{Error, Result, Site};

/// The facts that earlier leaders of a partition have stored.
pub(super) struct Recorded {
    /// See [`thalweg_model::metadata::MirrorPartition::whole_from`].
    pub(super) whole_from: i64,
    /// The mirror began at cluster level 7, so no leader has copied a gap without storing that.
    is_complete: bool,
}

impl Recorded {
    pub(super) fn of(site: &impl Site, replica: &Replica) -> Result<Self> {
        let image = site.image();
        let topic = image.topic_by_id(replica.topic_id).ok_or(Error::Moved)?;
        let mirror = topic.mirror.as_ref().ok_or(Error::Moved)?;
        let known = mirror.partitions.get(replica.index as usize).ok_or(Error::Moved)?;
        Ok(Self { whole_from: known.whole_from.unwrap_or(0), is_complete: mirror.began_ms.is_some() })
    }

    pub(super) const fn may_lack_keys_at(&self, end: i64) -> bool {
        end > 0 && (end < self.whole_from || !self.is_complete)
    }
}

/// Must precede an append up to `next_end`, while the copy lacks keys before `whole_from`.
///
/// That offset moves on with the source's end. The stored one follows only when the copy is about to reach it, so a
/// long copy needs few changes of the metadata.
pub(super) async fn record(site: &impl Site, replica: &Replica, next_end: i64, whole_from: i64) -> Result<()> {
    let recorded = Recorded::of(site, replica)?.whole_from;
    if next_end < recorded || whole_from <= recorded || site.image().level < ClusterLevel::SAFEGUARDS {
        return Ok(());
    }

    let change = LinkChange::LackKeys { id: replica.topic_id, partition: replica.index, end: whole_from };
    site.submit(vec![change.into()]).await
}
