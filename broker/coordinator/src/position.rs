//! Decides whether a link may replace a group's position (ADR 0082). Both coordinators decide in the step in which they
//! write, so no commit comes in between.
//!
//! **Invariant:** a position that a client has committed in a mirror belongs to this site until the mirror's copy
//! begins again, or an operator hands it back.

use bytes::{Buf, BufMut, BytesMut};
use serde::{Deserialize, Serialize};
use thalweg_messages::link::{MetadataVersion, Stage};
use thalweg_model::metadata::{ClusterImage, ClusterLevel, Mirror};

use crate::codec::{CodecError, int64, put_varint};

/// The tagged field of an offset's value, and of a share snapshot, that holds the [`Writer`].
pub(crate) const TAG_WRITER: u64 = 10_200;
const LINK: u8 = 0;
const CLIENT: u8 = 1;
/// A service that sets this offset removes the position.
pub const NO_OFFSET: i64 = -1;

/// The last writer of a position.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub enum Writer {
    /// The position was stored below cluster level 7, or not in a mirror.
    #[default]
    Unknown,
    Link,
    Client {
        /// The version at which the mirror's copy began. A failback or `link follow` begins another.
        copy: MetadataVersion,
        /// The source's position when the group moved here, or -1.
        moved_at: i64,
    },
}

/// The positions that stay when a service sets a group's offsets.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ResetRule {
    /// None stays, and the topics' readers are fenced. In a mirror, the positions belong to the link afterwards.
    #[default]
    Fencing,
    /// Those that belong to this site stay.
    Following,
    /// Those stay unless they are lower than the wanted ones.
    Yielding,
    /// Any position stays unless it is lower.
    Raising,
    /// Any position stays.
    Filling,
    /// A missing position stays missing. An equal one is stored again, and one that belongs to the link is replaced.
    Renewing,
    /// Only those that are handed back go. The wanted offset is [`NO_OFFSET`].
    Removing,
}

/// A stored position.
#[derive(Clone, Copy, Debug)]
pub struct Position {
    pub offset: i64,
    pub writer: Writer,
}

/// The effect of a [`ResetRule`] on one position.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verdict {
    Keep,
    /// Store the present position again, with this writer.
    Mark(Writer),
    Replace,
}

impl ResetRule {
    /// Whether a group whose members read the topics refuses it with NON_EMPTY_GROUP. The link then tries again later.
    pub const fn waits_for_readers(self) -> bool {
        !matches!(self, Self::Fencing | Self::Following | Self::Removing)
    }

    /// `mirror` is the topic's, also after its promotion.
    pub fn judge(self, mirror: Option<&Mirror>, present: Option<Position>, wanted: i64) -> Verdict {
        let Some(present) = present else {
            return if matches!(self, Self::Renewing | Self::Removing) { Verdict::Keep } else { Verdict::Replace };
        };
        let is_reached = present.offset >= wanted;
        let writer = mirror.map_or(present.writer, |mirror| present.presumed_writer(mirror, wanted));
        let is_local = mirror.is_none_or(|mirror| writer.has_moved_to(mirror));

        let stays = match self {
            Self::Fencing => return Verdict::Replace,
            Self::Removing if mirror.is_some_and(|mirror| writer.is_handed_back(mirror)) => return Verdict::Replace,
            Self::Filling | Self::Removing => return Verdict::Keep,
            Self::Raising => return if is_reached { Verdict::Keep } else { Verdict::Replace },
            Self::Renewing if is_local && present.offset == wanted => return Verdict::Mark(writer),
            Self::Renewing => is_local || mirror.is_some_and(|mirror| mirror.stage == Stage::Promoted),
            Self::Following => is_local,
            Self::Yielding => is_local && is_reached,
        };
        match stays {
            false => Verdict::Replace,
            true if writer == present.writer => Verdict::Keep,
            true => Verdict::Mark(writer),
        }
    }
}

impl Position {
    /// Release 0.4.0 has recorded no writers. Its link left a position ahead of the source's only to a group in use here.
    /// After a failback such a position may be older than the switch.
    fn presumed_writer(self, mirror: &Mirror, at_source: i64) -> Writer {
        if self.writer == Writer::Unknown && self.offset > at_source && !mirror.has_returned {
            return Writer::Client { copy: mirror.began, moved_at: at_source };
        }
        self.writer
    }
}

impl Writer {
    /// The writer of a client's commit that replaces `before` in this topic.
    pub(crate) fn of_commit(image: &ClusterImage, mirror: Option<&Mirror>, before: Option<Position>) -> Self {
        // Below level 7 a link commits like a client. A returning mirror's readers have yet to be fenced.
        let Some(mirror) = mirror else { return Self::Unknown };
        if image.level < ClusterLevel::SAFEGUARDS || mirror.stage == Stage::Returning {
            return Self::Unknown;
        }

        match before {
            Some(before) if before.writer.has_moved_to(mirror) => before.writer,
            _ => Self::Client { copy: mirror.began, moved_at: before.map_or(NO_OFFSET, |before| before.offset) },
        }
    }

    /// The writer of a position that a service sets.
    pub(crate) const fn of_reset(mirror: Option<&Mirror>) -> Self {
        if mirror.is_some() { Self::Link } else { Self::Unknown }
    }

    /// Whether a client has committed the position in this copy of the source's topic.
    pub fn has_moved_to(self, mirror: &Mirror) -> bool {
        matches!(self, Self::Client { copy, .. } if copy == mirror.began)
    }

    /// Whether a client has committed the position before this copy, and the link has not replaced it since.
    pub fn is_handed_back(self, mirror: &Mirror) -> bool {
        match self {
            Self::Unknown => mirror.hands_back_unmarked,
            Self::Link => false,
            Self::Client { copy, .. } => copy != mirror.began,
        }
    }

    /// The source's position when the group moved here, if it had one.
    pub const fn moved_at(self) -> Option<i64> {
        match self {
            Self::Client { moved_at: offset @ 0.., .. } => Some(offset),
            _ => None,
        }
    }

    /// The number of tagged fields that [`Self::put`] writes.
    pub(crate) fn field_count(self) -> u64 {
        u64::from(self != Self::Unknown)
    }

    pub(crate) fn put(self, to: &mut BytesMut) {
        match self {
            Self::Unknown => {}
            Self::Link => {
                put_varint(to, TAG_WRITER);
                put_varint(to, 1);
                to.put_u8(LINK);
            }
            Self::Client { copy, moved_at } => {
                put_varint(to, TAG_WRITER);
                put_varint(to, 17);
                to.put_u8(CLIENT);
                to.put_u64(copy.0);
                to.put_i64(moved_at);
            }
        }
    }

    pub(crate) fn decode(mut field: &[u8]) -> Result<Self, CodecError> {
        Ok(match field.try_get_u8().map_err(|_| CodecError::Truncated("writer"))? {
            LINK => Self::Link,
            CLIENT => {
                let copy = MetadataVersion(int64(&mut field, "copy")?.cast_unsigned());
                Self::Client { copy, moved_at: int64(&mut field, "source's offset")? }
            }
            _ => Self::Unknown,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::tagged;

    const MOVED: Writer = Writer::Client { copy: MetadataVersion(7), moved_at: 2 };
    const HANDED_BACK: Writer = Writer::Client { copy: MetadataVersion(3), moved_at: 2 };

    fn mirror(has_returned: bool) -> Mirror {
        let stored = serde_json::json!({
            "link": "east", "source_id": uuid::Uuid::nil(), "stage": "following", "quiet_ms": 0,
            "has_returned": has_returned, "follows_start": true, "has_cuts": true, "partitions": [], "began": 7,
        });
        serde_json::from_value(stored).unwrap_or_else(|error| panic!("{error}"))
    }

    /// The verdicts on a position at 5, if the source's is lower, equal and higher.
    fn verdicts(rule: ResetRule, mirror: Option<&Mirror>, writer: Writer) -> [Verdict; 3] {
        [2, 5, 9].map(|wanted| rule.judge(mirror, Some(Position { offset: 5, writer }), wanted))
    }

    #[test]
    fn only_a_position_that_a_client_has_committed_in_this_copy_stays() {
        use Verdict::{Keep, Mark, Replace};

        let mirror = mirror(false);
        for (rule, writer, expected) in [
            (ResetRule::Following, MOVED, [Keep; 3]),
            (ResetRule::Following, Writer::Link, [Replace; 3]),
            (ResetRule::Following, HANDED_BACK, [Replace; 3]),
            (ResetRule::Yielding, MOVED, [Keep, Keep, Replace]),
            (ResetRule::Yielding, Writer::Link, [Replace; 3]),
            (ResetRule::Raising, Writer::Link, [Keep, Keep, Replace]),
            (ResetRule::Filling, Writer::Link, [Keep; 3]),
            (ResetRule::Renewing, MOVED, [Keep, Mark(MOVED), Keep]),
            (ResetRule::Renewing, Writer::Link, [Replace; 3]),
            (ResetRule::Removing, HANDED_BACK, [Replace; 3]),
            (ResetRule::Removing, MOVED, [Keep; 3]),
            (ResetRule::Removing, Writer::Link, [Keep; 3]),
            (ResetRule::Removing, Writer::Unknown, [Keep; 3]),
            (ResetRule::Fencing, MOVED, [Replace; 3]),
        ] {
            assert_eq!(verdicts(rule, Some(&mirror), writer), expected, "{rule:?} {writer:?}");
        }
        assert_eq!(verdicts(ResetRule::Renewing, None, Writer::Unknown), [Keep, Mark(Writer::Unknown), Keep]);
        assert_eq!(ResetRule::Renewing.judge(Some(&mirror), None, 5), Keep);
    }

    #[test]
    fn a_position_of_release_0_4_0_stays_if_it_is_ahead_of_the_source() {
        let verdicts = |has_returned| verdicts(ResetRule::Following, Some(&mirror(has_returned)), Writer::Unknown);
        assert_eq!(verdicts(false), [Verdict::Mark(MOVED), Verdict::Replace, Verdict::Replace]);
        assert_eq!(verdicts(true), [Verdict::Replace; 3]);
    }

    #[test]
    fn the_writers_bytes_are_frozen() {
        let client = [&[0xD8, 0x4F, 17, 1][..], &7_u64.to_be_bytes(), &2_i64.to_be_bytes()].concat();
        for (writer, golden) in [(Writer::Link, vec![0xD8, 0x4F, 1, 0]), (MOVED, client)] {
            let mut fields = BytesMut::from(&[1_u8][..]);
            writer.put(&mut fields);
            assert_eq!(fields.get(1..), Some(&golden[..]));

            let mut found = Writer::Unknown;
            let read = tagged(&mut &fields[..], |_, field| Writer::decode(field).map(|writer| found = writer));
            assert_eq!((read, found), (Ok(()), writer));
        }
        assert!(Writer::decode(&[CLIENT, 0]).is_err());
    }
}
