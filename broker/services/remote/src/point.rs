//! The files that list remote segments: cuts, backups, seeds and nodes' catalogs (`docs/formats/remote.md`). Sans-IO.

use std::collections::{BTreeMap, BTreeSet};

use bytes::{Buf as _, BufMut as _, Bytes};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use thalweg_model::metadata::{ImageRecord, json};
use thalweg_protocol::lean::LeanCollect as _;
use thalweg_protocol::link::GroupOffsets;
use thalweg_protocol::remote::{CutSummary, TopicSummary};
use thalweg_raft_types::remote::{ObjectId, RemoteSegment, Span};
use thalweg_storage::object::Keys;

const MAGIC: &[u8; 8] = b"THALWEGP";
const VERSION: u16 = 1;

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
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SavedTopic {
    pub(crate) name: String,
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
    /// They follow the JSON, in binary.
    #[serde(skip)]
    pub(crate) segments: Vec<RemoteSegment>,
}

/// One node's answer in a round.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Catalog {
    pub(crate) terms: Vec<(u64, u64)>,
    /// With the group and the term. A partition that the node was asked to save ends at the cut.
    pub(crate) led: Vec<(u64, u64, SavedPartition)>,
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
    let (head, mut out) = (serde_json::to_vec(head).expect("all keys are text or numbers"), Vec::new());
    out.put_u32_le(head.len() as u32);
    out.put_slice(&head);
    partitions.for_each(|partition| RemoteSegment::put_list(partition.segments.iter(), &mut out));
    out
}

fn decode_head<T: DeserializeOwned>(data: &mut &[u8]) -> Result<T, String> {
    let head = data.try_get_u32_le().ok().and_then(|len| data.split_off(..len as usize));
    serde_json::from_slice(head.unwrap_or_default()).map_err(|error| format!("its content is unknown: {error}"))
}

fn decode_lists<'a>(
    data: &mut &[u8],
    mut partitions: impl Iterator<Item = &'a mut SavedPartition>,
) -> Result<(), String> {
    let decoded = partitions.try_for_each(|it| RemoteSegment::take_list(data).map(|segments| it.segments = segments));
    decoded.ok_or_else(|| "a list of segments is invalid".to_owned())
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
    pub(crate) fn segments(&self) -> impl Iterator<Item = &RemoteSegment> {
        self.topics.iter().flat_map(|topic| &topic.partitions).flat_map(|partition| &partition.segments)
    }

    pub(crate) fn objects(&self) -> BTreeSet<ObjectId> {
        self.segments().map(|segment| segment.object).collect()
    }

    /// The file's pieces: the sealed content, and its trailer. `salt` must be random.
    pub(crate) fn seal(&self, keys: &Keys, salt: ObjectId) -> Vec<Bytes> {
        let (cipher, mut trailer) = (keys.for_writing(salt), Vec::new());
        let (span, content) = cipher.seal(encode(self, self.topics.iter().flat_map(|topic| &topic.partitions)), 0);
        span.put(&mut trailer);
        trailer.put_u32_le(cipher.fingerprint());
        salt.put(&mut trailer);
        trailer.put_u16_le(VERSION);
        trailer.put_slice(MAGIC);
        vec![content, trailer.into()]
    }

    pub(crate) fn open(keys: &Keys, file: &[u8]) -> Result<Self, String> {
        let parts = || {
            let mut rest = file.strip_suffix(MAGIC)?;
            let version = u16::from_le_bytes(rest.split_off(rest.len().checked_sub(2)?..)?.try_into().ok()?);
            let trailer = &mut rest.split_off(rest.len().checked_sub(Span::LEN + 4 + ObjectId::LEN)?..)?;
            Some((version, Span::take(trailer)?, trailer.try_get_u32_le().ok()?, ObjectId::take(trailer)?, rest))
        };
        let (version, span, key, salt, stored) = parts().ok_or("it is truncated, or no cut")?;
        if version > VERSION {
            return Err(format!("a newer release has written it, in version {version}"));
        }
        let content = keys.for_reading(salt, key).and_then(|it| it.open(span, stored)).map_err(|it| it.to_string())?;
        let mut data = &*content;
        let mut point: Self = decode_head(&mut data)?;
        decode_lists(&mut data, point.topics.iter_mut().flat_map(|topic| &mut topic.partitions))?;
        Ok(point)
    }

    pub(crate) fn summary(&self, backup: Option<String>) -> CutSummary {
        let topic = |topic: &SavedTopic| TopicSummary {
            name: topic.name.clone(),
            size_bytes: topic.partitions.iter().flat_map(|it| &it.segments).map(|it| u64::from(it.size_bytes)).sum(),
            partitions: topic.partitions.iter().map(|partition| (partition.start, partition.end)).collect(),
        };
        let keys: BTreeSet<_> = self.segments().map(|segment| segment.key).filter(|key| *key != 0).lean_collect();
        CutSummary {
            cluster: self.cluster.clone(),
            backup,
            taken_ms: self.taken_ms,
            groups: self.groups.len(),
            objects: self.objects().len(),
            keys: keys.iter().map(|key| format!("{key:08x}")).collect(),
            topics: self.topics.iter().map(topic).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use thalweg_protocol::KafkaOffset;

    use super::*;

    fn point() -> Point {
        let segment = RemoteSegment { next_offset: KafkaOffset(9), size_bytes: 70, ..RemoteSegment::default() };
        let partition =
            SavedPartition { start: 1, end: 9, epochs: vec![(2, 1)], open: vec![(7, 3)], segments: vec![segment] };
        let topic = SavedTopic {
            name: "orders".to_owned(),
            configs: BTreeMap::new(),
            replication_factor: 3,
            partitions: vec![partition],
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
        assert!(file.get(4..).unwrap().starts_with(head.as_bytes()) && file.ends_with(b"\x01\0THALWEGP"));
        assert_eq!(file.len(), 4 + head.len() + 4 + RemoteSegment::LEN + 50);
    }

    #[test]
    fn a_file_opens_only_whole_and_with_its_key() {
        let keys = Keys::parse(&"a".repeat(64)).unwrap();
        let file = point().seal(&keys, ObjectId::default()).concat();
        assert_eq!(Point::open(&keys, &file).unwrap().summary(None), point().summary(None));
        assert!(Point::open(&Keys::default(), &file).unwrap_err().contains("thalweg.remote.key.file lacks"));
        for at in 1..file.len() {
            let (before, after) = file.split_at(at);
            assert!(Point::open(&keys, before).is_err() && Point::open(&keys, after).is_err(), "{at}");
        }
    }
}
