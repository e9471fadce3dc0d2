//! The envelopes of peer requests and responses, and their encoding.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use thalweg_model::limits::PEER_ANSWER_MAX_BYTES;
use thalweg_raft_types::{GroupId, Incarnation};
use thalweg_replica::replication::Request;
use thalweg_replica::replication::repair::RangeRequest;
use thalweg_replica::replication::segment_transfers::PieceRequest;

use super::frame::FrameError;

/// A file's name in a request: relative to a replica's directory.
const FILE_NAME_MAX_BYTES: usize = 255;

/// The type that begins each body.
const TAG_BYTES: usize = 1;

/// The fixed fields of a request for a piece.
const PIECE_HEAD_BYTES: usize = 8 + 8 + 8 + 4;

/// The largest piece of a file in one request.
pub const PIECE_MAX_BYTES: u32 = 4 << 20;
const _: () = assert!(thalweg_model::limits::PIECE_BYTES <= PIECE_MAX_BYTES);

/// A request to a peer, as it travels. [`crate::requests`] defines the payloads of the first three variants.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RequestEnvelope {
    /// Get the node's identity. Open to non-members.
    Hello(Bytes),
    /// Join the cluster. Open to non-members.
    Join(Bytes),
    /// A request between members, such as controller commands or leader notices.
    Member(Bytes),
    /// A complete Kafka request: a Produce with records that the sending node generated.
    Kafka(Bytes),
    /// Get a piece of a segment transfer's file, of at most [`PIECE_MAX_BYTES`], or a range of a log.
    Replica(Request),
}

/// A peer's response, as it travels.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ResponseEnvelope {
    /// The payload, whose format depends on the request.
    Answer(Bytes),
    /// A one-line reason. The request had no effect.
    Refused(String),
    /// Too many requests are in flight, or the nodes' generations differ. The request had no effect.
    Busy,
}

impl RequestEnvelope {
    /// Whether only cluster members may send this request.
    pub(super) fn is_for_members(&self) -> bool {
        !matches!(self, Self::Hello(_) | Self::Join(_))
    }

    pub(super) fn encode(self) -> Vec<Bytes> {
        let (tag, text) = match self {
            Self::Hello(text) => (1, text),
            Self::Join(text) => (2, text),
            Self::Member(text) => (3, text),
            Self::Kafka(request) => (4, request),
            Self::Replica(Request::Piece(piece)) => (5, encode_piece(&piece)),
            Self::Replica(Request::Range(range)) => (6, encode_range(&range)),
        };
        tagged(tag, text)
    }

    pub(super) fn decode(mut body: Bytes) -> Result<Self, FrameError> {
        Ok(match take_tag(&mut body)? {
            1 => Self::Hello(body),
            2 => Self::Join(body),
            3 => Self::Member(body),
            4 => Self::Kafka(body),
            5 => Self::Replica(Request::Piece(decode_piece(body)?)),
            6 => Self::Replica(Request::Range(decode_range(body)?)),
            _ => return Err(FrameError::Body("unknown request kind")),
        })
    }
}

fn encode_piece(piece: &PieceRequest) -> Bytes {
    let mut out = BytesMut::with_capacity(PIECE_HEAD_BYTES + piece.file.len());
    out.put_u64_le(piece.group.0);
    out.put_u64_le(piece.transfer);
    out.put_u64_le(piece.position);
    out.put_u32_le(piece.length);
    out.put_slice(piece.file.as_bytes());
    out.freeze()
}

fn decode_piece(mut body: Bytes) -> Result<PieceRequest, FrameError> {
    if body.len() <= PIECE_HEAD_BYTES || body.len() > PIECE_HEAD_BYTES + FILE_NAME_MAX_BYTES {
        return Err(FrameError::Body("the file name in a piece request is missing or too long"));
    }
    let (group, transfer) = (GroupId(body.get_u64_le()), body.get_u64_le());
    let (position, length) = (body.get_u64_le(), body.get_u32_le());
    if length > PIECE_MAX_BYTES {
        return Err(FrameError::Body("the requested piece is too large"));
    }
    let file = std::str::from_utf8(&body).ok().filter(|name| is_plain(name));
    let file = file.ok_or(FrameError::Body("invalid file name in a piece request"))?.to_owned();
    Ok(PieceRequest { group, transfer, file, position, length })
}

fn encode_range(request: &RangeRequest) -> Bytes {
    [&request.group.0.to_le_bytes(), &request.incarnation.0.to_le_bytes(), request.range.as_ref()].concat().into()
}

fn decode_range(mut body: Bytes) -> Result<RangeRequest, FrameError> {
    let mut number = || body.try_get_u64_le().map_err(|_| FrameError::Body("a range request is truncated"));
    Ok(RangeRequest { group: GroupId(number()?), incarnation: Incarnation(number()?), range: body })
}

/// Whether the name cannot escape its directory.
fn is_plain(name: &str) -> bool {
    !matches!(name, "." | "..") && !name.contains(['/', '\\', '\0'])
}

impl ResponseEnvelope {
    /// An answer that exceeds a frame becomes a refusal. The asker would otherwise close its lane.
    pub(super) fn encode(self) -> Vec<Bytes> {
        match self {
            Self::Answer(body) if TAG_BYTES + body.len() > PEER_ANSWER_MAX_BYTES => {
                let size_bytes = body.len();
                let why = format!("the response of {size_bytes} bytes exceeds the limit between nodes");
                Self::Refused(why).encode()
            }
            Self::Answer(body) => tagged(1, body),
            Self::Refused(why) => tagged(2, Bytes::from(why)),
            Self::Busy => tagged(3, Bytes::new()),
        }
    }

    pub(super) fn decode(mut body: Bytes) -> Result<Self, FrameError> {
        Ok(match take_tag(&mut body)? {
            1 => Self::Answer(body),
            2 => Self::Refused(String::from_utf8_lossy(&body).into_owned()),
            3 => Self::Busy,
            _ => return Err(FrameError::Body("unknown response kind")),
        })
    }
}

fn tagged(tag: u8, body: Bytes) -> Vec<Bytes> {
    vec![Bytes::copy_from_slice(&[tag]), body]
}

fn take_tag(body: &mut Bytes) -> Result<u8, FrameError> {
    if body.is_empty() { Err(FrameError::Body("empty request or response")) } else { Ok(body.get_u8()) }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn piece(file: &str, length: u32) -> RequestEnvelope {
        RequestEnvelope::Replica(Request::Piece(PieceRequest {
            group: GroupId(7),
            transfer: 9,
            file: file.to_owned(),
            position: 4096,
            length,
        }))
    }

    #[test]
    fn what_is_asked_and_answered_comes_out_as_it_went_in() {
        let text = Bytes::from_static(b"{}");
        let requests = [
            RequestEnvelope::Hello(text.clone()),
            RequestEnvelope::Join(text.clone()),
            RequestEnvelope::Member(text.clone()),
            RequestEnvelope::Kafka(Bytes::new()),
            RequestEnvelope::Replica(Request::Range(RangeRequest {
                group: GroupId(7),
                incarnation: Incarnation(3),
                range: text.clone(),
            })),
            piece("00000000000000000000.log", PIECE_MAX_BYTES),
        ];
        for request in requests {
            assert_eq!(RequestEnvelope::decode(request.clone().encode().concat().into()).unwrap(), request);
        }
        for response in [ResponseEnvelope::Answer(text), ResponseEnvelope::Refused("no".into()), ResponseEnvelope::Busy]
        {
            assert_eq!(ResponseEnvelope::decode(response.clone().encode().concat().into()).unwrap(), response);
        }
    }

    #[test]
    fn an_answer_that_exceeds_a_frame_arrives_as_a_refusal() {
        let arrival = |size_bytes| {
            let body = ResponseEnvelope::Answer(vec![0; size_bytes].into()).encode().concat();
            assert!(body.len() <= PEER_ANSWER_MAX_BYTES);
            ResponseEnvelope::decode(body.into()).unwrap()
        };
        assert!(matches!(arrival(PEER_ANSWER_MAX_BYTES - 1), ResponseEnvelope::Answer(_)));
        assert!(matches!(arrival(PEER_ANSWER_MAX_BYTES), ResponseEnvelope::Refused(why) if why.contains("exceeds")));
    }

    #[test]
    fn a_range_request_has_these_bytes() {
        let request =
            RangeRequest { group: GroupId(7), incarnation: Incarnation(3), range: Bytes::from_static(b"range") };
        let golden = b"\x06\x07\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0range";
        assert_eq!(RequestEnvelope::Replica(Request::Range(request)).encode().concat(), golden);
    }

    #[test]
    fn files_elsewhere_and_absurd_lengths_are_not_asked_for() {
        for bad in [piece("", 1), piece("..", 1), piece("../a", 1), piece("/etc/passwd", 1), piece("a", u32::MAX)] {
            assert!(RequestEnvelope::decode(bad.encode().concat().into()).is_err());
        }
        let long = piece(&"a".repeat(FILE_NAME_MAX_BYTES + 1), 1);
        assert!(RequestEnvelope::decode(long.encode().concat().into()).is_err());
        for bad in [&b""[..], b"\x00", b"\x06short", b"\x07abc", b"\x05short"] {
            assert!(RequestEnvelope::decode(Bytes::from_static(bad)).is_err());
        }
        assert!(ResponseEnvelope::decode(Bytes::from_static(b"\x09")).is_err());
    }
}
