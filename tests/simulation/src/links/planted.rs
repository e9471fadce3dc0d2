//! The planted bugs of links. Each takes a mend out at the edge of the links' own code.

use thalweg_messages::link::{History, LinkReply, LinkRequest, RemoteRequest, Switch, SwitchKind};
use thalweg_messages::loss::LossKind;
use thalweg_service::cluster::ResetRule;

use super::operator::{Opening, SIDE};

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum LinkFault {
    #[default]
    None,
    /// Fetches begin after the mirror's end.
    SkippedOffsets,
    /// A failover keeps whatever has arrived.
    NoCut,
    NothingSetAside,
    /// An offer has no commits.
    NoCommits,
    /// A commit has the epoch that its coordinator has afterwards, which is that of the next transaction.
    NextEpochs,
    /// A source does not tell which topics its transactions tie, so one in trouble holds up all.
    NoTies,
    /// The same in the middle of a chain only.
    NoTiesInChain,
    /// A tie names a group's coordinator too.
    TiedCoordinators,
    /// A tie lacks its groups.
    UntiedGroups,
    /// The middle of a chain denies that its mirrors have ties.
    UntiedChain,
    /// A cluster follows another without announcing itself there.
    NoAnnouncement,
    /// A promotion's fence does not reach the source, which hides its roles and confirms the fence.
    NoFence,
    /// A link does not find the topics that are created after it.
    NoDiscovery,
    /// A rewind does not reach the groups.
    GroupsStayAhead,
    /// A link's leader does not learn which rules the earlier ones have copied.
    ForgottenRules,
    /// A coordinator takes a link's positions even for a group that has committed at its site.
    IgnoredMoves,
    /// An operator cannot hand a position back.
    NoHandBack,
    /// A coordinator cannot tell a link's positions from its clients', so it lowers none.
    OnlyRaising,
    /// A failover's fence does not reach the old site.
    UnfencedOldSite,
    /// A rehearsal is taken for a failover.
    FencingRehearsal,
    /// A failover needs no consent for a source that serves.
    UnaskedFailover,
    /// A link forgets that a promoted topic was deleted.
    ForgottenDeletion,
    /// A link takes its source to keep tombstones for ever.
    LastingTombstones,
}

impl LinkFault {
    /// The situation in which the bug shows under an operator.
    pub(super) const fn opening(self) -> Option<Opening> {
        Some(match self {
            Self::None
            | Self::NoCommits
            | Self::NextEpochs
            | Self::SkippedOffsets
            | Self::IgnoredMoves
            | Self::NoHandBack
            | Self::OnlyRaising => return None,
            Self::NoCut | Self::NoTies | Self::TiedCoordinators | Self::UntiedGroups => Opening::Trouble,
            Self::NoTiesInChain | Self::UntiedChain => Opening::TroubleInChain,
            Self::NoFence => Opening::PlannedSwitch,
            Self::NoDiscovery => Opening::LateTopic,
            Self::NothingSetAside | Self::GroupsStayAhead | Self::FencingRehearsal | Self::UnaskedFailover => {
                Opening::Rehearsal
            }
            Self::LastingTombstones => Opening::Tombstone,
            Self::UnfencedOldSite => Opening::Outage,
            Self::ForgottenDeletion => Opening::Reset,
            Self::ForgottenRules => Opening::Revocation,
            Self::NoAnnouncement => Opening::Crossing,
        })
    }

    pub(super) const fn alter_rule(self, rule: ResetRule) -> ResetRule {
        match (self, rule) {
            (Self::IgnoredMoves, ResetRule::Following | ResetRule::Yielding) => ResetRule::Fencing,
            (Self::NoHandBack, ResetRule::Fencing) => ResetRule::Following,
            (Self::OnlyRaising, ResetRule::Yielding | ResetRule::Renewing) => ResetRule::Raising,
            _ => rule,
        }
    }

    pub(super) fn hides(self, topic: &str) -> bool {
        self == Self::NoDiscovery && topic.starts_with(SIDE) && topic.len() > SIDE.len() + 1
    }

    /// An operator's command, as it reaches the link.
    pub(super) fn alter_command(self, mut request: LinkRequest) -> LinkRequest {
        if let LinkRequest::Switch(Switch { kind: SwitchKind::Failover { is_rehearsal, .. }, accept, .. }) =
            &mut request
        {
            match self {
                Self::FencingRehearsal => *is_rehearsal = false,
                Self::UnaskedFailover => *accept = accept.clone().with(LossKind::LiveSource),
                _ => {}
            }
        }
        request
    }

    /// `None` for a request that is acknowledged without an effect.
    pub(super) fn alter_request(self, request: RemoteRequest) -> Option<RemoteRequest> {
        match (self, request) {
            (Self::NoFence, RemoteRequest::Claim(_) | RemoteRequest::Fence { .. })
            | (Self::UnfencedOldSite, RemoteRequest::Claim(_)) => None,
            (Self::NoAnnouncement, RemoteRequest::Announce { .. }) => Some(RemoteRequest::Roles { with_ends: false }),
            (_, request) => Some(request),
        }
    }

    pub(super) fn alter_reply(self, reply: LinkReply) -> LinkReply {
        match (self, reply) {
            (Self::NoCommits, LinkReply::Offer(mut offer)) => {
                offer.commits.iter_mut().for_each(|report| report.commits.clear());
                LinkReply::Offer(offer)
            }
            (Self::NextEpochs, LinkReply::Offer(mut offer)) => {
                offer.commits.iter_mut().flat_map(|report| &mut report.commits).for_each(|commit| commit.epoch += 1);
                LinkReply::Offer(offer)
            }
            (Self::NoTies, LinkReply::Offer(mut offer)) => {
                offer.history = None;
                LinkReply::Offer(offer)
            }
            (Self::NoTiesInChain | Self::UntiedChain, LinkReply::Offer(mut offer)) if !offer.link_marks.is_empty() => {
                offer.history = (self == Self::UntiedChain).then(History::default);
                LinkReply::Offer(offer)
            }
            (Self::TiedCoordinators | Self::UntiedGroups, LinkReply::Offer(mut offer)) => {
                let earlier = offer.history.iter_mut().flat_map(|history| &mut history.ties);
                for tie in earlier.chain(&mut offer.ties).filter(|tie| !tie.groups.is_empty()) {
                    match self {
                        Self::TiedCoordinators => drop(tie.coordinators.insert(0)),
                        _ => tie.groups.clear(),
                    }
                }
                LinkReply::Offer(offer)
            }
            (_, reply) => reply,
        }
    }
}
