//! Groups by name, with suggestions for a mistyped one.

use thalweg_admin::groups::{self, Listed, Listing};
use thalweg_protocol::error::ErrorCode;

use crate::cluster::{Cluster, wait};
use crate::failure::Failure;
use crate::near::{note_unknown, suggestion};

pub(crate) fn all(cluster: &mut Cluster) -> Result<Vec<Listed>, Failure> {
    wait(groups::all(cluster.brokers()))
}

/// The groups of the coordinators that answer.
pub(crate) struct Known {
    /// By name.
    pub(crate) groups: Vec<Listed>,
    /// The reason that a running node's groups are missing.
    silence: Option<Failure>,
}

impl Known {
    pub(crate) fn read(cluster: &mut Cluster) -> Result<Self, Failure> {
        let Listing { groups, failure } = wait(groups::list(cluster.brokers()))?;
        let silence = failure.map(|error| {
            Failure::new(format!("groups may be missing: {error}"))
                .with_code(ErrorCode::CoordinatorNotAvailable)
                .hint("`thalweg cluster health` shows the nodes that are down")
        });
        Ok(Self { groups, silence })
    }

    /// Waits briefly for elections first. The second value is a failure if groups may be missing.
    pub(crate) fn read_whole(cluster: &mut Cluster) -> Result<(Self, Result<(), Failure>), Failure> {
        let coordinators = check_coordinators(cluster);
        let known = Self::read(cluster)?;
        let whole = coordinators.and(known.check_answers());
        Ok((known, whole))
    }

    /// One that is not listed may exist at a coordinator that is offline.
    pub(crate) fn named(&self, cluster: &mut Cluster, name: &str) -> Result<&Listed, Failure> {
        let found = one(&self.groups, name);
        if found.is_err() {
            self.check_answers()?;
            check_coordinators(cluster)?;
        }
        found
    }

    pub(crate) fn each_named(&self, cluster: &mut Cluster, names: &[String]) -> Result<Vec<&Listed>, Failure> {
        names.iter().map(|name| self.named(cluster, name)).collect()
    }

    fn check_answers(&self) -> Result<(), Failure> {
        self.silence.clone().map_or(Ok(()), Err)
    }
}

fn check_coordinators(cluster: &mut Cluster) -> Result<(), Failure> {
    cluster.check_coordinators("__consumer_offsets", "groups")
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
