//! Sends a [`PeerRequest`] to a peer, and reads its [`PeerResponse`].

use std::time::Duration;

use thalweg_model::config::listeners::HostPort;
use thalweg_protocol::NodeId;

use super::pending::{self, ask_address};
use super::{AskError, PeerHost, RequestEnvelope, ResponseEnvelope};
use crate::requests::{PeerRequest, PeerResponse};

impl PeerRequest {
    /// Non-members may send only `Hello` and `Join`, so the envelope marks these two outside the JSON.
    fn into_envelope(self) -> Result<RequestEnvelope, AskError> {
        let text = serde_json::to_vec(&self).map_err(|error| AskError::Malformed(error.to_string()))?.into();
        Ok(match self {
            Self::Hello => RequestEnvelope::Hello(text),
            Self::Join(_) => RequestEnvelope::Join(text),
            _ => RequestEnvelope::Member(text),
        })
    }

    /// Rejects JSON that does not match the envelope's kind.
    pub fn from_envelope(envelope: &RequestEnvelope) -> Option<Self> {
        let (RequestEnvelope::Hello(text) | RequestEnvelope::Join(text) | RequestEnvelope::Member(text)) = envelope
        else {
            return None;
        };
        let request = serde_json::from_slice(text).ok()?;
        let fits = match &request {
            Self::Hello => matches!(envelope, RequestEnvelope::Hello(_)),
            Self::Join(_) => matches!(envelope, RequestEnvelope::Join(_)),
            _ => matches!(envelope, RequestEnvelope::Member(_)),
        };
        fits.then_some(request)
    }
}

impl PeerResponse {
    pub fn into_envelope(self) -> ResponseEnvelope {
        match serde_json::to_vec(&self) {
            Ok(text) => ResponseEnvelope::Answer(text.into()),
            Err(error) => ResponseEnvelope::Refused(error.to_string()),
        }
    }

    fn from_envelope(envelope: ResponseEnvelope) -> Result<Self, AskError> {
        match envelope {
            ResponseEnvelope::Answer(text) => {
                serde_json::from_slice(&text).map_err(|error| AskError::Malformed(error.to_string()))
            }
            ResponseEnvelope::Refused(why) => Ok(Self::Refused(why)),
            ResponseEnvelope::Busy => Err(AskError::Busy),
        }
    }
}

/// Sends a request to a peer's first core.
pub async fn ask_peer(
    host: &impl PeerHost,
    node: NodeId,
    request: PeerRequest,
    time_max: Duration,
) -> Result<PeerResponse, AskError> {
    if !host.node().generations.may_send(request.subject()) {
        return Err(AskError::Busy);
    }
    // These come with each transaction, so one core of the peer must not get them all.
    let core = match request {
        PeerRequest::Vouch(_) | PeerRequest::Mark(_) => host.peers().counterpart(node),
        _ => thalweg_model::CoreId::FIRST,
    };
    PeerResponse::from_envelope(pending::ask_core(host, node, core, request.into_envelope()?, time_max).await?)
}

/// Sends a request to a node whose id is not known yet.
pub(crate) async fn ask_peer_at(
    host: &impl PeerHost,
    address: HostPort,
    request: PeerRequest,
    time_max: Duration,
) -> Result<PeerResponse, AskError> {
    PeerResponse::from_envelope(ask_address(host, address.to_string(), request.into_envelope()?, time_max).await?)
}

#[cfg(test)]
mod tests {
    use thalweg_model::metadata::Generation;
    use uuid::Uuid;

    use super::*;
    use crate::requests::members::Joining;

    #[test]
    fn the_date_has_its_documented_bytes() {
        assert_eq!(PeerRequest::Date.into_envelope(), Ok(RequestEnvelope::Member(r#""date""#.into())));

        let envelope = ResponseEnvelope::Answer(r#"{"date":1800000000000}"#.into());
        assert_eq!(PeerResponse::from_envelope(envelope), Ok(PeerResponse::Date(1_800_000_000_000)));
    }

    #[test]
    fn a_request_is_of_the_kind_that_it_is_said_to_be() {
        let generation = Generation::default();
        let joining = Joining { node_id: 1, directory_id: Uuid::nil(), address: "a:1".into(), generation };
        for request in [PeerRequest::Hello, PeerRequest::Join(joining), PeerRequest::Propose(Vec::new())] {
            let envelope = request.clone().into_envelope();
            assert_eq!(envelope.as_ref().ok().and_then(PeerRequest::from_envelope), Some(request.clone()));
            let Ok(RequestEnvelope::Hello(text) | RequestEnvelope::Join(text) | RequestEnvelope::Member(text)) =
                envelope
            else {
                panic!("{request:?}");
            };
            // A stranger may say hello; what is more must not come under that name.
            let disguised = PeerRequest::from_envelope(&RequestEnvelope::Hello(text.clone()));
            assert_eq!(disguised.is_some(), request == PeerRequest::Hello);
            assert_eq!(PeerRequest::from_envelope(&RequestEnvelope::Kafka(text)), None);
        }
        assert_eq!(PeerRequest::from_envelope(&RequestEnvelope::Member(bytes::Bytes::from_static(b"{"))), None);
    }
}
