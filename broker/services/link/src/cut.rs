//! Takes a cut of this cluster, for a link that copies it.

use thalweg_model::selection::Selection;
use thalweg_protocol::link::Cut;
use thalweg_service::cut::take_of;

use crate::lead::plan::is_mirrorable;
use crate::{Result, Site};

/// # Errors
/// When a partition has no leader, or a leader changes meanwhile.
pub async fn take(site: &impl Site, topics: &str, groups: Option<&str>) -> Result<Cut> {
    let (selection, image) = (Selection::parse(topics)?, site.image());
    groups.map(Selection::parse).transpose()?;
    let selected =
        image.topics.keys().filter(|name| is_mirrorable(name) && selection.has(name) || name.as_ref() == topics);
    take_of(site, &image, selected.map(ToString::to_string).collect(), groups).await
}
