//! Decides whether a failover's fence may be set at the old site. Sans-IO.
//!
//! **Invariant:** only the topic that the failover has left is fenced. One that another switch has made writable, or
//! that an operator has unfenced, may be in production. The source checks the same when the fence arrives.

use thalweg_messages::link::{MetadataVersion, Role};
use thalweg_model::metadata::{LeftSource, Link, SourceFence};
use uuid::Uuid;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Verdict {
    /// With the version of the failover.
    Fence(MetadataVersion),
    /// The old site needs no further fence.
    Settle,
    /// Another cluster may take writes, and only an operator can choose between the two.
    Withhold(Rival),
}

/// The reason why a fence is withheld.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub(crate) enum Rival {
    #[error("link `{0:.80}` of another standby has taken it over")]
    Standby(String),
    #[error("it mirrors cluster {0:.80}, which may take writes")]
    Original(String),
    #[error("it has been through another switch")]
    Switched,
    #[error("another cluster had taken it over meanwhile")]
    Earlier,
}

/// The source of a mirror that is failed over, or about to be.
pub(crate) struct OldSite<'a> {
    link: &'a Link,
    own_cluster: &'a str,
    /// `None` for a topic that has never been part of a switch, and for one that is gone.
    role: Option<&'a Role>,
}

impl<'a> OldSite<'a> {
    /// The role of another topic of the same name is ignored. A fence names its topic by id, and does not reach that one.
    pub(crate) fn new(link: &'a Link, own_cluster: &'a str, source_id: Uuid, role: Option<&'a Role>) -> Self {
        Self { link, own_cluster, role: role.filter(|role| role.id == source_id) }
    }

    /// Whether the source takes no writes, and leaves them to this cluster.
    pub(crate) fn has_yielded(&self) -> bool {
        self.role.is_some_and(|role| self.is_own_mirror(role) || self.has_own_fence(role))
    }

    /// Whether the source's metadata has this link's fence.
    pub(crate) fn is_fenced(&self) -> bool {
        self.role.is_some_and(|role| !self.is_own_mirror(role) && self.has_own_fence(role))
    }

    /// A third cluster that the source leaves its writes to.
    pub(crate) fn third_cluster(&self) -> Option<Rival> {
        let role = self.role.filter(|_| !self.has_yielded())?;
        let original = role.mirrors.as_ref().map(|original| Rival::Original(original.cluster.clone()));
        original.or_else(|| Some(Rival::Standby(role.fence.as_ref()?.name.clone())))
    }

    pub(crate) fn judge(&self, left: LeftSource) -> Verdict {
        let fence = left.fence;
        let Some(role) = self.role else { return Self::judge_open(fence) };
        if self.is_own_mirror(role) || self.has_got_fence(role, fence) {
            return Verdict::Settle;
        }

        let is_switched = !role.generation.is_first() && role.generation != left.generation;
        match self.third_cluster().or(is_switched.then_some(Rival::Switched)) {
            // This cluster has handed the topic on, so it is no second writer.
            Some(_) if left.is_handed_on => Verdict::Settle,
            Some(rival) => Verdict::Withhold(rival),
            None => Self::judge_open(fence),
        }
    }

    const fn judge_open(fence: SourceFence) -> Verdict {
        match fence {
            SourceFence::Owed { since } => Verdict::Fence(since),
            SourceFence::Withheld => Verdict::Withhold(Rival::Earlier),
            SourceFence::Settled | SourceFence::Rehearsed => Verdict::Settle,
        }
    }

    fn is_own_mirror(&self, role: &Role) -> bool {
        role.mirrors.as_ref().is_some_and(|original| original.cluster == self.own_cluster)
    }

    fn has_own_fence(&self, role: &Role) -> bool {
        role.fence.as_ref().is_some_and(|owner| owner.is(self.link.id, &self.link.spec.name))
    }

    /// An operator may have lifted it since. The fence of an earlier promotion does not count, because its cancellation
    /// may still be on its way.
    fn has_got_fence(&self, role: &Role, fence: SourceFence) -> bool {
        let SourceFence::Owed { since } = fence else { return false };
        role.claim.is_some_and(|claim| claim.link == self.link.id && claim.as_of >= since)
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use thalweg_messages::link::{Claim, FenceOwner, Mirrored, Stage, TopicGeneration};
    use thalweg_model::metadata::LinkChange;

    use super::*;
    use crate::life::tests::{Standby, id_of};

    const SINCE: MetadataVersion = MetadataVersion(7);

    fn verdict(role: Option<Role>, fence: SourceFence) -> Verdict {
        let mut standby = Standby::new(&["a"], 5);
        standby.enter(Stage::Following, Stage::Cutting);
        standby.enter(Stage::Cutting, Stage::Promoted);

        let as_of = MetadataVersion(standby.image.version);
        standby.apply(LinkChange::SetSourceFence { topics: vec![id_of("a")], fence: Some(fence), as_of });

        let link = standby.image.links.get("east").unwrap();
        let left = standby.image.topic("a").unwrap().left_source().unwrap();
        OldSite::new(link, "west", left.id, role.as_ref()).judge(left)
    }

    #[test]
    fn only_the_topic_that_a_failover_has_left_is_fenced() {
        let plain = || Role { id: id_of("a"), ..Role::default() };
        let claimed = |link: &str, as_of| Role { claim: Some(Claim { link: id_of(link), as_of }), ..plain() };
        let fenced = |link: &str, as_of| {
            let fence = Some(FenceOwner { name: link.to_owned(), link: Some(id_of(link)) });
            Role { fence, ..claimed(link, as_of) }
        };
        let mirror_of = |cluster: &str| {
            let mirrors = Some(Mirrored { cluster: cluster.to_owned(), id: id_of("a") });
            Role { mirrors, ..plain() }
        };
        let promoted = |generation| Role { generation: TopicGeneration(generation), ..plain() };
        let earlier = MetadataVersion(3);

        for (role, expected, situation) in [
            (None, Verdict::Fence(SINCE), "the old site has returned"),
            (Some(claimed("east", earlier)), Verdict::Fence(SINCE), "after a cancelled promotion"),
            (Some(fenced("east", earlier)), Verdict::Fence(SINCE), "during a promotion"),
            (Some(fenced("east", SINCE)), Verdict::Settle, "the answer to the fence was lost"),
            (Some(claimed("east", SINCE)), Verdict::Settle, "and an operator has lifted it"),
            (Some(mirror_of("west")), Verdict::Settle, "it follows this cluster"),
            (Some(promoted(2)), Verdict::Withhold(Rival::Switched), "the clients have moved back"),
            (Some(promoted(1)), Verdict::Withhold(Rival::Switched), "the middle of a chain has failed over too"),
            (Some(mirror_of("first")), Verdict::Withhold(Rival::Original("first".to_owned())), "a chain"),
            (Some(fenced("north", SINCE)), Verdict::Withhold(Rival::Standby("north".to_owned())), "two standbys"),
        ] {
            assert_eq!(verdict(role, SourceFence::Owed { since: SINCE }), expected, "{situation}");
        }
    }

    #[test]
    fn a_withheld_fence_is_not_set_when_its_reason_has_gone() {
        assert_eq!(verdict(None, SourceFence::Withheld), Verdict::Withhold(Rival::Earlier));
    }
}
