//! Checks a node's release against the cluster's level.

use thalweg_model::metadata::{ClusterLevel, KnownLevels};

/// The error message for a node that does not support the cluster's level.
pub(crate) fn misfit(node: i32, known: KnownLevels, level: ClusterLevel) -> Option<String> {
    let older = known.newest < level;
    (!known.contains(level)).then(|| {
        let remedy = if older {
            format!("install a newer release on node {node}")
        } else {
            format!("upgrade all other nodes to an intermediate release before node {node}")
        };
        format!("the cluster is at level {level}, but the release of node {node} supports levels {known}: {remedy}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_that_is_too_old_or_too_new_is_told_what_to_do() {
        let known = KnownLevels { oldest: ClusterLevel(2), newest: ClusterLevel(3) };
        assert_eq!(misfit(4, known, ClusterLevel(2)), None);
        assert_eq!(misfit(4, known, ClusterLevel(3)), None);
        assert!(misfit(4, known, ClusterLevel(4)).is_some_and(|why| why.contains("install a newer release on node 4")));
        assert!(misfit(4, known, ClusterLevel(1)).is_some_and(|why| why.contains("upgrade all other nodes")));
    }
}
