//! Groups by name, with suggestions for a mistyped one.

use thalweg_admin::groups::{self, Listed, Listing};
use thalweg_protocol::error::ErrorCode;

use crate::cluster::{Cluster, may_be_missing, wait};
use crate::failure::Failure;
use crate::near::{note_unknown, suggestion};

pub(crate) fn all(cluster: &mut Cluster) -> Result<Vec<Listed>, Failure> {
    wait(groups::all(cluster.brokers()))
}

/// The groups of the coordinators that answer.
pub(crate) struct Known {
    /// By name.
    pub(crate) groups: Vec<Listed>,
    /// A failure if groups may be missing.
    pub(crate) whole: Result<(), Failure>,
}

impl Known {
    pub(crate) fn all(cluster: &mut Cluster) -> Result<Self, Failure> {
        let (known, coordinators) = cluster.list_at_coordinators("__consumer_offsets", "groups", Self::ask_brokers)?;
        Ok(Self { groups: known.groups, whole: coordinators.and(known.whole) })
    }

    /// Like [`Self::all`], but the coordinators are checked only if one of these groups is missing.
    pub(crate) fn with(cluster: &mut Cluster, names: &[String]) -> Result<Self, Failure> {
        let known = Self::ask_brokers(cluster)?;
        if known.whole.is_err() || known.has_all(names) { Ok(known) } else { Self::all(cluster) }
    }

    fn ask_brokers(cluster: &mut Cluster) -> Result<Self, Failure> {
        let Listing { groups, failure } = wait(groups::list(cluster.brokers()))?;
        let silence = failure.map(|error| may_be_missing("groups", &error.to_string()));
        Ok(Self { groups, whole: silence.map_or(Ok(()), Err) })
    }

    pub(crate) fn has_all(&self, names: &[String]) -> bool {
        names.iter().all(|name| search(&self.groups, name).is_some())
    }

    /// One that is not listed may exist at a coordinator that is offline.
    pub(crate) fn named(&self, name: &str) -> Result<&Listed, Failure> {
        one(&self.groups, name).or_else(|unknown| self.whole.clone().and(Err(unknown)))
    }
}

/// One of the groups, which are sorted by name, or an error that names those with a similar name.
fn one<'a>(groups: &'a [Listed], name: &str) -> Result<&'a Listed, Failure> {
    search(groups, name).ok_or_else(|| unknown(groups, name))
}

fn search<'a>(groups: &'a [Listed], name: &str) -> Option<&'a Listed> {
    groups.get(groups.binary_search_by_key(&name, |listed| listed.group.as_str()).ok()?)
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
