//! The source's denials that would not hold after a promotion.

use thalweg_messages::link::Problem;
use thalweg_messages::loss::{Loss, LossKind};
use thalweg_model::metadata::Link;

use crate::lead::entries;
use crate::{Result, Site, SourceCluster};

pub(in crate::operate) async fn unenforced(site: &impl Site, source: &impl SourceCluster, link: &Link) -> Vec<Loss> {
    if !link.spec.follows.rules {
        return Vec::new();
    }
    let reasons = reasons(site, source).await.unwrap_or_else(|error| vec![format!("they cannot be copied: {error}")]);
    reasons.into_iter().map(|reason| Loss::new(LossKind::UnknownSettings, Problem::Rules.title(), reason)).collect()
}

async fn reasons(site: &impl Site, source: &impl SourceCluster) -> Result<Vec<String>> {
    let rules = source.rules().await?.unwrap_or_default();
    if !rules.is_empty() && site.own().rules().await?.is_none() {
        return Ok(vec!["this cluster has no authorizer, so none of them holds here".to_owned()]);
    }
    Ok(entries::unenforced_denials(site, &rules).await?.iter().map(|denial| denial.reason()).collect())
}
