//! A recovery or a claim sets the cluster's state back, so an unnamed object may then have the last copy of some records.
//! Such objects expire only after an operator has given them up (ADR 0080).

use serde::{Deserialize, Serialize};
use thalweg_messages::remote::Report;
use thalweg_model::metadata::ClusterImage;
use thalweg_service::cluster::Cluster as _;

use super::releases::Lineage;
use crate::layout::reviewed_path;
use crate::lead::{Lead, current_image, signs};
use crate::node::Shared;
use crate::{Result, Site};

/// The recoveries and claims that a cluster had behind it at some moment.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Setbacks {
    lineage: Lineage,
    claimed_round: Option<u64>,
}

impl Setbacks {
    fn of(image: &ClusterImage) -> Self {
        Self { lineage: Lineage::of(image), claimed_round: image.remote.claimed_round }
    }

    fn has_any_after(self, earlier: Self) -> bool {
        self.lineage.has_recovery_after(earlier.lineage) || self.claimed_round > earlier.claimed_round
    }
}

/// Whether the cluster was set back after the last `thalweg remote expire-unnamed`.
pub(super) async fn has_unreviewed<S: Site>(shared: &Shared<S>, owner: u64) -> Result<bool> {
    let present = Setbacks::of(&shared.site.image());
    if !present.has_any_after(Setbacks::default()) {
        return Ok(false);
    }

    // A damaged file gives nothing up.
    let text = shared.bucket.get_text(&reviewed_path(owner)).await?.unwrap_or_default();
    Ok(present.has_any_after(serde_json::from_str(&text).unwrap_or_default()))
}

impl<S: Site> Lead<S> {
    pub(in crate::lead) async fn expire_unnamed(&self) -> Result<Report> {
        let shared = &self.shared;
        let owner = shared.owner()?;
        shared.bucket.check_mark(owner).await?;
        signs::check_alone(shared, owner).await?;

        let reviewed = Setbacks::of(&*current_image(shared).await?);
        let text = serde_json::to_vec(&reviewed).expect("it has only numbers");
        shared.bucket.put(&reviewed_path(owner), vec![text.into()]).await?;

        let remark = "each unnamed object goes once it has waited for thalweg.remote.unnamed.retention.ms";
        Ok(Report { remarks: vec![remark.to_owned()], ..Report::default() })
    }
}
