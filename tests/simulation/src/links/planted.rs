//! The planted bugs of links. Each takes a mend out at the edge of the links' own code.

use thalweg_protocol::link::{LinkReply, RemoteRequest};

use super::operator::SIDE;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum LinkFault {
    #[default]
    None,
    /// Fetches begin after the mirror's end.
    SkippedOffsets,
    /// A failover keeps whatever has arrived.
    NoCut,
    NothingSetAside,
    /// A source does not tell which topics its transactions tie, so one in trouble holds up all.
    NoTies,
    /// A promotion's fence does not reach the source, which does not tell either.
    NoFence,
    /// A link does not find the topics that are created after it.
    NoDiscovery,
    /// A rewind does not reach the groups.
    GroupsStayAhead,
    /// A link's leader does not learn which rules the earlier ones have copied.
    ForgottenRules,
}

impl LinkFault {
    pub(super) fn hides(self, topic: &str) -> bool {
        self == Self::NoDiscovery && topic.starts_with(SIDE) && topic.len() > SIDE.len() + 1
    }

    /// `None` for a request that is acknowledged without an effect.
    pub(super) fn alter_request(self, request: RemoteRequest) -> Option<RemoteRequest> {
        let is_fence = matches!(request, RemoteRequest::Claim(_) | RemoteRequest::Fence { .. });
        (self != Self::NoFence || !is_fence).then_some(request)
    }

    pub(super) fn alter_reply(self, reply: LinkReply) -> LinkReply {
        match (self, reply) {
            (Self::NoTies, LinkReply::Offer(mut offer)) => {
                offer.history = None;
                LinkReply::Offer(offer)
            }
            (Self::NoFence, LinkReply::Roles(_) | LinkReply::Fenced(_)) => LinkReply::Unsupported,
            (_, reply) => reply,
        }
    }
}
