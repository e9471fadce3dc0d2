//! The files that list remote segments: cuts, backups, seeds and nodes' catalogs (`docs/internals/formats/remote.md`).
//! Sans-IO.

mod partial;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hasher as _};

use bytes::{Buf as _, BufMut as _, Bytes};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use thalweg_messages::link::{Commit, End, GroupOffsets};
use thalweg_messages::remote::{CutSummary, TopicSummary};
use thalweg_model::metadata::{ImageRecord, json};
use thalweg_raft_types::remote::{Extent, ObjectId, SegmentList, Span};
use thalweg_storage::object::{Keys, ObjectError};
use uuid::Uuid;

use self::partial::EarlierTies;
pub(crate) use self::partial::{Part, Split, Stale};
use crate::lead::collect::{Lineage, Recorded};
use crate::surroundings::Surroundings;

const MAGIC: &[u8; 8] = b"THALWEGP";

/// The version of the files that are written.
const VERSION: u16 = 2;
/// Version 1 lacks pages, topics' ids and stale partitions. It is read like version 2.
const VERSION_MIN: u16 = 1;

/// Why a file does not open.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FileError {
    #[error("it is truncated, or no cut")]
    Truncated,
    #[error("a newer release has written it, in version {0}")]
    Newer(u16),
    /// Its key is missing, or its bytes are damaged.
    #[error(transparent)]
    Sealed(#[from] ObjectError),
    #[error("its content is unknown: {0}")]
    Head(#[from] serde_json::Error),
    #[error("a list of segments is invalid")]
    List,
}

/// Equal for two cuts that differ only in their dates. It is never stored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Digest(pub(crate) u64);

/// All that a restore needs. A seed has the same form, with no open transactions and with this cluster's names.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub(crate) struct Point {
    pub(crate) cluster: String,
    pub(crate) taken_ms: i64,
    pub(crate) features: BTreeMap<String, i16>,
    /// Settings, users, rules and quotas, as a controller's snapshot has them.
    #[serde(deserialize_with = "json::records")]
    pub(crate) records: Vec<ImageRecord>,
    pub(crate) groups: GroupOffsets,
    pub(crate) topics: Vec<SavedTopic>,
    #[serde(default, skip_serializing_if = "Lineage::is_unknown")]
    pub(crate) lineage: Lineage,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) surroundings: Option<Surroundings>,
    /// The partitions of `__consumer_offsets` whose groups have earlier offsets, or none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) stale_offsets: BTreeMap<usize, Stale>,
    /// The ends of the group and share coordinators' logs, by Raft group. Their recoveries compare with these.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) coordinator_ends: BTreeMap<u64, i64>,
    /// Only read, and empty once the file is open.
    #[serde(default, skip_serializing)]
    pub(crate) ties: EarlierTies,
    /// Another copy of the cluster was taking cuts too, so the cuts around this one may be from either.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_rival: bool,
    /// The producers' last commits whose records are all in the cut, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) commits: Vec<Commit>,
    /// In the seed of one topic: the ids of the other topics in which its commits have records.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) commit_topics: BTreeMap<String, Uuid>,
}

#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub(crate) struct SavedTopic {
    pub(crate) name: String,
    /// Absent in version 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) id: Option<Uuid>,
    /// The topic has `remote.log.copy.disable`, so it ends with its remote segments and not at the cut.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_partial: bool,
    /// The topic has `thalweg.backup.enable=false`, so its partitions are no copies. Never set in version 1.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_left_out: bool,
    /// It has that setting, but is tiered. The cut has its records if it can, and is whole without them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_excluded: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) may_split: Option<Split>,
    /// A restore has made the topic. Never set in version 1.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_restored: bool,
    /// A link has brought some of its records. Never set by release 0.4.0.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_copied_records: bool,
    pub(crate) configs: BTreeMap<String, String>,
    pub(crate) replication_factor: usize,
    pub(crate) partitions: Vec<SavedPartition>,
}

#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub(crate) struct SavedPartition {
    pub(crate) start: i64,
    pub(crate) end: i64,
    /// Each leader epoch with its first offset.
    pub(crate) epochs: Vec<(i32, i64)>,
    /// The producer id and the first offset of each transaction that is open at the end.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) open: Vec<(i64, i64)>,
    /// In a seed: the end before the markers that abort those transactions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cut_end: Option<End>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) stale: Option<Stale>,
    /// They follow the JSON, in binary.
    #[serde(skip)]
    pub(crate) segments: SegmentList,
}

/// One node's answer in a round.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Catalog {
    pub(crate) terms: Vec<(u64, u64)>,
    /// With the group and the term. A partition that the node was asked to save ends at the cut.
    pub(crate) led: Vec<(u64, u64, SavedPartition)>,
    /// The reason for each Raft group that the node could not save.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) failed: BTreeMap<u64, String>,
    /// The groups whose segments or leader have changed during their upload. They are not in `failed`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) overtaken: BTreeSet<u64>,
    /// In a census: the objects that the node has recorded after the last one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) recorded: Vec<Recorded>,
    /// The node's further objects in use: in flight, beyond the cut, or packed.
    #[serde(skip)]
    pub(crate) others: BTreeSet<ObjectId>,
}

pub(crate) fn encode_ids<'a>(ids: impl IntoIterator<Item = &'a ObjectId>, out: &mut Vec<u8>) {
    ids.into_iter().for_each(|id| id.put(out));
}

pub(crate) fn decode_ids(data: &[u8]) -> Option<BTreeSet<ObjectId>> {
    data.chunks(ObjectId::LEN).map(|mut id| ObjectId::take(&mut id)).collect()
}

fn encode<'a>(head: &impl Serialize, partitions: impl Iterator<Item = &'a SavedPartition>) -> Vec<u8> {
    let head = serde_json::to_vec(head).expect("all keys are text or numbers");

    let mut out = Vec::new();
    out.put_u32_le(head.len() as u32);
    out.put_slice(&head);
    partitions.for_each(|partition| partition.segments.put(&mut out));
    out
}

fn decode_head<T: DeserializeOwned>(data: &mut &[u8]) -> Result<T, FileError> {
    let head = data.try_get_u32_le().ok().and_then(|len| data.split_off(..len as usize));
    Ok(serde_json::from_slice(head.unwrap_or_default())?)
}

fn decode_lists<'a>(
    data: &mut &[u8],
    partitions: impl Iterator<Item = &'a mut SavedPartition>,
) -> Result<(), FileError> {
    for partition in partitions {
        partition.segments = SegmentList::take(data).ok_or(FileError::List)?;
    }
    Ok(())
}

impl Catalog {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = encode(self, self.led.iter().map(|(.., partition)| partition));
        encode_ids(&self.others, &mut out);
        out.into()
    }

    pub(crate) fn decode(mut data: &[u8]) -> Option<Self> {
        let mut catalog: Self = decode_head(&mut data).ok()?;
        decode_lists(&mut data, catalog.led.iter_mut().map(|(.., partition)| partition)).ok()?;
        Some(Self { others: decode_ids(data)?, ..catalog })
    }
}

impl Point {
    pub(crate) fn partitions(&self) -> impl Iterator<Item = &SavedPartition> {
        self.topics.iter().flat_map(|topic| &topic.partitions)
    }

    pub(crate) fn digest(mut self) -> Digest {
        self.taken_ms = 0;
        // An idle consumer commits the same offsets again and again.
        self.coordinator_ends.clear();
        let mut hasher = DefaultHasher::new();
        hasher.write(&encode(&self, self.partitions()));
        Digest(hasher.finish())
    }

    /// Each segment below a page counts as one object, although some share theirs.
    fn count_objects(&self) -> usize {
        let extents = || self.partitions().flat_map(|partition| partition.segments.extents());
        let named: BTreeSet<_> = extents().map(Extent::object).collect();
        let in_pages: usize = extents().filter_map(Extent::as_page).map(|page| page.segment_count as usize).sum();
        named.len() + in_pages
    }

    /// The file's pieces: the sealed content, and its trailer. `salt` must be random.
    pub(crate) fn seal(&self, keys: &Keys, salt: ObjectId) -> Vec<Bytes> {
        let cipher = keys.for_writing(salt);
        let (span, content) = cipher.seal(encode(self, self.partitions()), 0);

        let mut trailer = Vec::new();
        span.put(&mut trailer);
        trailer.put_u32_le(cipher.fingerprint());
        salt.put(&mut trailer);
        trailer.put_u16_le(VERSION);
        trailer.put_slice(MAGIC);
        vec![content, trailer.into()]
    }

    pub(crate) fn open(keys: &Keys, file: &[u8]) -> Result<Self, FileError> {
        let parts = || {
            let mut rest = file.strip_suffix(MAGIC)?;
            let version = u16::from_le_bytes(rest.split_off(rest.len().checked_sub(2)?..)?.try_into().ok()?);
            let trailer = &mut rest.split_off(rest.len().checked_sub(Span::LEN + 4 + ObjectId::LEN)?..)?;
            Some((version, Span::take(trailer)?, trailer.try_get_u32_le().ok()?, ObjectId::take(trailer)?, rest))
        };
        let (version, span, key, salt, stored) = parts().ok_or(FileError::Truncated)?;
        if !(VERSION_MIN..=VERSION).contains(&version) {
            return Err(FileError::Newer(version));
        }

        let content = keys.for_reading(salt, key).and_then(|cipher| cipher.open(span, stored))?;

        let mut data = &*content;
        let mut point: Self = decode_head(&mut data)?;
        decode_lists(&mut data, point.topics.iter_mut().flat_map(|topic| &mut topic.partitions))?;
        point.adopt_earlier_ties();
        Ok(point)
    }

    pub(crate) fn summary(&self, backup: Option<String>) -> CutSummary {
        let topic = |topic: &SavedTopic| TopicSummary {
            name: topic.name.clone(),
            size_bytes: topic.partitions.iter().map(|partition| partition.segments.size_bytes()).sum(),
            partitions: topic.partitions.iter().map(|partition| (partition.start, partition.end)).collect(),
        };
        let keys: BTreeSet<_> = self.partitions().flat_map(|partition| partition.segments.keys()).collect();
        CutSummary {
            cluster: self.cluster.clone(),
            backup,
            taken_ms: self.taken_ms,
            groups: self.groups.len() + self.surroundings.as_ref().map_or(0, |saved| saved.share_groups.len()),
            objects: self.count_objects(),
            keys: keys.iter().map(|key| format!("{key:08x}")).collect(),
            topics: self.topics.iter().map(topic).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use thalweg_protocol::KafkaOffset;
    use thalweg_raft_types::remote::RemoteSegment;

    use super::*;

    fn point() -> Point {
        let segment = RemoteSegment { next_offset: KafkaOffset(9), size_bytes: 70, ..RemoteSegment::default() };
        let partition = SavedPartition {
            start: 1,
            end: 9,
            epochs: vec![(2, 1)],
            open: vec![(7, 3)],
            cut_end: None,
            stale: None,
            segments: vec![segment].into(),
        };
        let topic = SavedTopic {
            name: "orders".to_owned(),
            replication_factor: 3,
            partitions: vec![partition],
            ..SavedTopic::default()
        };
        Point { cluster: "east".to_owned(), taken_ms: 5, topics: vec![topic], ..Point::default() }
    }

    #[test]
    fn the_stored_bytes_stay_the_same() {
        let file = point().seal(&Keys::default(), ObjectId::default()).concat();
        let head = concat!(
            r#"{"cluster":"east","taken_ms":5,"features":{},"records":[],"groups":{},"topics":[{"name":"orders","#,
            r#""configs":{},"replication_factor":3,"partitions":[{"start":1,"end":9,"epochs":[[2,1]],"open":[[7,3]]}]}]}"#
        );
        assert!(file.get(4..).unwrap().starts_with(head.as_bytes()) && file.ends_with(b"\x02\0THALWEGP"));
        assert_eq!(file.len(), 4 + head.len() + 4 + RemoteSegment::LEN + 50);
    }

    #[test]
    fn the_first_version_opens_and_an_unknown_one_does_not() {
        // Without the later fields, the versions differ only in their number.
        let file = point().seal(&Keys::default(), ObjectId::default()).concat();
        let body = file.strip_suffix(b"\x02\0THALWEGP").unwrap();
        let open = |version: u16| Point::open(&Keys::default(), &[body, &version.to_le_bytes(), MAGIC].concat());

        assert_eq!(open(1).unwrap().digest(), point().digest());
        assert!(matches!(open(3), Err(FileError::Newer(3))));
    }

    #[test]
    fn the_second_version_has_ids_stale_partitions_and_splits() {
        let mut point = point();
        let topic = point.topics.first_mut().unwrap();
        topic.id = Some(Uuid::from_u128(1));
        topic.may_split = Some(Split::NoLinkCuts);
        topic.partitions.first_mut().unwrap().stale = Some(Stale { as_of_ms: Some(2), reason: "why".to_owned() });

        let file = point.seal(&Keys::default(), ObjectId::default()).concat();
        let text = String::from_utf8_lossy(&file);
        assert!(text.contains(r#""id":"00000000-0000-0000-0000-000000000001","may_split":"no_link_cuts","#));
        assert!(text.contains(r#""stale":{"as_of_ms":2,"reason":"why"}"#));
        assert!(file.ends_with(b"\x02\0THALWEGP"));

        let opened = Point::open(&Keys::default(), &file).unwrap();
        assert_eq!(opened.lacks(), ["orders-0 is stale by 1 s: why"]);
    }

    #[test]
    fn a_cut_with_carried_partitions_and_ties_keeps_its_records() {
        let head = r#"{"cluster":"east","taken_ms":5000,"features":{},"records":[],"groups":{},"topics":[
            {"name":"orders","is_partial":true,"configs":{},"replication_factor":1,"partitions":[
                {"start":0,"end":9,"epochs":[],"stale":{"as_of_ms":2000,"reason":"why"}}]}],
            "ties":{"marks":{"4":{"incarnation":0,"offset":8}},"sets":[[4,5]],"troubled":[5]}}"#;
        let mut point: Point = serde_json::from_str(head).unwrap();
        point.adopt_earlier_ties();

        assert_eq!(point.partitions().next().unwrap().end, 9);
        assert_eq!(point.lacks(), ["orders-0 is stale by 3 s: why"]);
        assert_eq!(point.topics.first().unwrap().may_split, Some(Split::NoUploads));
    }

    #[test]
    fn a_file_opens_only_whole_and_with_its_key() {
        let keys = Keys::parse(&"a".repeat(64)).unwrap();
        let file = point().seal(&keys, ObjectId::default()).concat();
        assert_eq!(Point::open(&keys, &file).unwrap().summary(None), point().summary(None));
        assert!(
            Point::open(&Keys::default(), &file).unwrap_err().to_string().contains("thalweg.remote.key.file lacks")
        );
        for at in 1..file.len() {
            let (before, after) = file.split_at(at);
            assert!(Point::open(&keys, before).is_err() && Point::open(&keys, after).is_err(), "{at}");
        }
    }
}
