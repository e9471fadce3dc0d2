//! The kinds of problems in a link's status. A problem's line begins with its kind's title and a colon.

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Problem {
    Metadata,
    Source,
    Topics,
    TopicSettings,
    Circle,
    Unfenced,
    Cut,
    CutOffsets,
    HeldGroups,
    SilentCoordinators,
    SourceGroups,
    GroupOffsets,
    SharePositions,
    MovedGroups,
    OwedOffsets,
    GroupSettings,
    ShareSettings,
    Rules,
    HeldGrants,
    Quotas,
    Spaces,
    /// The link copies them all the same.
    Misfits,
    Commits,
    /// The link's user may not read them. That is no fault for a cluster without Flink, so no alert counts it.
    HiddenCommits,
    FailoverWaits,
    FailbackWaits,
    PromotionWaits,
    PromotionCancelled,
}

impl Problem {
    /// Settings that the mirrors or the groups lack.
    pub const SETTINGS: [Self; 4] = [Self::TopicSettings, Self::GroupSettings, Self::ShareSettings, Self::Spaces];
    /// Positions, rules and quotas that this cluster lacks.
    pub const STATE: [Self; 12] = [
        Self::HeldGroups,
        Self::SilentCoordinators,
        Self::CutOffsets,
        Self::SourceGroups,
        Self::GroupOffsets,
        Self::SharePositions,
        Self::OwedOffsets,
        Self::Rules,
        Self::HeldGrants,
        Self::Quotas,
        Self::Commits,
        Self::HiddenCommits,
    ];
    pub const WAITS: [Self; 3] = [Self::FailoverWaits, Self::FailbackWaits, Self::PromotionWaits];

    pub const fn title(self) -> &'static str {
        match self {
            Self::Metadata => "the metadata",
            Self::Source => "the source",
            Self::Topics => "the source's topics",
            Self::TopicSettings => "the topics' settings",
            Self::Circle => "no site takes writes",
            Self::Unfenced => "the old site is not fenced",
            Self::Cut => "the cut",
            Self::CutOffsets => "the cut's offsets",
            Self::HeldGroups => "these groups keep the offsets of an earlier cut",
            Self::SilentCoordinators => "the cut may lack groups, because these coordinators of the source are silent",
            Self::SourceGroups => "the source's groups",
            Self::GroupOffsets => "the groups' offsets",
            Self::SharePositions => "the share groups' positions",
            Self::MovedGroups => "the groups that have moved here",
            Self::OwedOffsets => "offsets that a switch has not set yet",
            Self::GroupSettings => "the groups' settings",
            Self::ShareSettings => "the share groups' settings",
            Self::Rules => "access rules",
            Self::HeldGrants => "grants are held back",
            Self::Quotas => "quotas",
            Self::Spaces => "spaces",
            Self::Misfits => "mirrors do not fit their spaces",
            Self::Commits => "the transactional ids",
            Self::HiddenCommits => "transactional ids are not copied",
            Self::FailoverWaits => "the failover waits",
            Self::FailbackWaits => "the failback waits",
            Self::PromotionWaits => "the promotion waits",
            Self::PromotionCancelled => "the promotion was cancelled",
        }
    }

    pub fn line(self, reason: &str) -> String {
        format!("{}: {reason}", self.title())
    }

    /// Whether a status's line is of one of these kinds.
    pub fn is_among(line: &str, kinds: &[Self]) -> bool {
        line.split_once(": ").is_some_and(|(title, _)| kinds.iter().any(|kind| kind.title() == title))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topics_name_does_not_decide_a_lines_kind() {
        assert!(Problem::is_among(&Problem::Quotas.line("refused: why"), &Problem::STATE));
        assert!(!Problem::is_among("topic `quotas` is not mirrored: quotas", &Problem::STATE));
    }
}
