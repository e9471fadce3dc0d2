//! Groups by name, with suggestions for a mistyped one.

use thalweg_admin::groups::{self, Listed};
use thalweg_protocol::error::ErrorCode;

use crate::cluster::{Cluster, wait};
use crate::failure::Failure;
use crate::near::{note_unknown, suggestion};

pub(crate) fn all(cluster: &mut Cluster) -> Result<Vec<Listed>, Failure> {
    wait(groups::all(cluster.brokers()))
}

/// Fails if [`all`] would omit the groups of a coordinator that is offline.
pub(crate) fn check_whole(cluster: &mut Cluster) -> Result<(), Failure> {
    cluster.check_coordinators("__consumer_offsets", "groups")
}

/// A group of the list. One that is not listed may exist at a coordinator that is offline.
pub(crate) fn among<'a>(cluster: &mut Cluster, groups: &'a [Listed], name: &str) -> Result<&'a Listed, Failure> {
    one(groups, name).or_else(|unknown| check_whole(cluster).and(Err(unknown)))
}

/// Like [`among`], for each of these names.
pub(crate) fn each_among<'a>(
    cluster: &mut Cluster,
    groups: &'a [Listed],
    names: &[String],
) -> Result<Vec<&'a Listed>, Failure> {
    names.iter().map(|name| among(cluster, groups, name)).collect()
}

/// One of the groups, which are sorted by name, or an error that names those with a similar name.
fn one<'a>(groups: &'a [Listed], name: &str) -> Result<&'a Listed, Failure> {
    let position = groups.binary_search_by_key(&name, |listed| listed.group.as_str());
    position.ok().and_then(|position| groups.get(position)).ok_or_else(|| unknown(groups, name))
}

/// A mistyped name would otherwise go unnoticed.
pub(crate) fn note_if_unknown(groups: &[Listed], name: &str, consequence: &str) {
    note_unknown("group", name, groups.iter().map(|listed| listed.group.as_str()), consequence);
}

/// The error for a missing group, with similar names.
pub(crate) fn unknown(groups: &[Listed], name: &str) -> Failure {
    let hint = suggestion(name, groups.iter().map(|listed| listed.group.as_str()))
        .unwrap_or_else(|| "`thalweg group list` shows all groups".to_owned());
    Failure::new(format!("there is no group `{name}`")).with_code(ErrorCode::GroupIdNotFound).hint(hint)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::{Listed, one};

    fn listed(name: &str) -> Listed {
        Listed { group: name.to_owned(), kind: "Classic".into(), protocol: String::new(), state: None, coordinator: 1 }
    }

    #[test]
    fn an_unknown_group_is_met_with_similar_ones() {
        let groups = [listed("billing"), listed("shipping")];
        assert_eq!(one(&groups, "billing").map(|group| group.group.as_str()), Ok("billing"));
        let failure = one(&groups, "biling").map(|_| ()).unwrap_err();
        assert_eq!(failure.to_string(), "there is no group `biling`");
    }
}
