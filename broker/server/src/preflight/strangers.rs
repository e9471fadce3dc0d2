//! Checks that the directories of `log.dirs` belong together, before any is changed. An equal `node.id` does not show
//! that: most clusters have a node 1.

use std::path::Path;

use super::meta::Meta;

/// A node that has forgotten records raises its life's id by less than 2^64. Random ids are much further apart.
const ID_DRIFT_MAX: u128 = 1 << 96;

pub(super) fn refuse(metas: &[(&Path, Option<Meta>)]) -> Result<(), String> {
    let used: Vec<(&Path, &Meta)> = metas.iter().filter_map(|(dir, meta)| Some((*dir, meta.as_ref()?))).collect();
    for (index, (dir, meta)) in used.iter().enumerate() {
        for (earlier_dir, earlier) in used.iter().take(index) {
            if let Some(conflict) = conflict(earlier, meta) {
                return Err(format!(
                    "{} and {} {conflict}; list only this node's own directories in log.dirs",
                    earlier_dir.display(),
                    dir.display()
                ));
            }
        }
    }
    Ok(())
}

fn conflict(one: &Meta, other: &Meta) -> Option<String> {
    if let Some((one, other)) = one.cluster_id().zip(other.cluster_id())
        && one != other
    {
        return Some(format!("belong to different clusters, {one} and {other}"));
    }
    if one.directory_id() == other.directory_id() && !one.directory_id().is_nil() {
        return Some("are copies of one directory".to_owned());
    }

    // Later lives can differ after a crash, with a drive away.
    let (one, other) = one.life().zip(other.life())?;
    let began_apart =
        one.number == 0 && other.number == 0 && one.id.as_u128().abs_diff(other.id.as_u128()) > ID_DRIFT_MAX;
    began_apart.then(|| "were set up separately, for two nodes with this node.id".to_owned())
}
