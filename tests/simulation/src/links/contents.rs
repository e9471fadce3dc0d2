//! The files in the simulated store, as the checks see them.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use serde_json::Value;
use thalweg_raft_types::remote::{Extent, ObjectId, SegmentList};
use thalweg_remote::{Listing, PageToken, Stored};

use super::TOPICS;
use crate::clock::BEGIN;

/// Small enough for most listings of objects to have several pages.
const NAMES_PER_PAGE: usize = 16;

/// A place in the order of all writes.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct WriteNumber(u64);

#[derive(Default)]
pub(super) struct Contents {
    files: BTreeMap<String, File>,
    pub(super) last_write: WriteNumber,
}

struct File {
    bytes: Bytes,
    written: WriteNumber,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct StoredCut {
    pub(super) taken_ms: i64,
    pub(super) written: WriteNumber,
    /// Each of [`TOPICS`] has records in it.
    pub(super) has_records: bool,
    /// The cut claims to have all partitions as of one moment.
    pub(super) is_whole: bool,
}

fn head_of_cut(bytes: &[u8]) -> Value {
    let opening = br#"{"cluster":"#;
    let start = bytes.windows(opening.len()).position(|window| window == opening).unwrap();
    serde_json::Deserializer::from_slice(&bytes[start..]).into_iter().next().unwrap().unwrap()
}

fn has_records(topic: &Value) -> bool {
    let partition = &topic["partitions"][0];
    partition["start"].as_i64() < partition["end"].as_i64()
}

fn is_whole(head: &Value) -> bool {
    let is_whole = |topic: &Value| topic["partitions"][0]["stale"].is_null() && topic["may_split"] != "coordinator";
    head["stale_offsets"].is_null() && head["topics"].as_array().unwrap().iter().all(is_whole)
}

pub(super) fn is_object(path: &str) -> bool {
    path.contains("/objects/")
}

impl Contents {
    pub(super) fn put(&mut self, path: String, bytes: Bytes) {
        self.last_write.0 += 1;
        self.files.insert(path, File { bytes, written: self.last_write });
    }

    pub(super) fn get(&self, path: &str) -> Option<Bytes> {
        Some(self.files.get(path)?.bytes.clone())
    }

    pub(super) fn head(&self, path: &str) -> Option<Stored> {
        let name = path.rsplit('/').next()?.to_owned();
        Some(Stored { name, size_bytes: self.get(path)?.len() as u64, modified: BEGIN })
    }

    /// Returns whether the file existed.
    pub(super) fn remove(&mut self, path: &str) -> bool {
        self.files.remove(path).is_some()
    }

    pub(super) fn remove_objects_after(&mut self, write: WriteNumber) {
        self.files.retain(|path, file| file.written <= write || !is_object(path));
    }

    pub(super) fn paths(&self) -> impl Iterator<Item = &String> {
        self.files.keys()
    }

    /// One page, in falling order: no caller may rely on the usual one.
    pub(super) fn list(&self, folder: &str, from: Option<PageToken>) -> Listing {
        let prefix = if folder.is_empty() { String::new() } else { format!("{folder}/") };
        let mut before = from.map_or_else(|| format!("{prefix}{}", char::MAX), |token| token.0);

        let mut listing = Listing::default();
        for _ in 0..NAMES_PER_PAGE {
            let unlisted = (Bound::Included(prefix.as_str()), Bound::Excluded(before.as_str()));
            let Some((path, _)) = self.files.range::<str, _>(unlisted).next_back() else { return listing };
            if let Some((inner, _)) = path[prefix.len()..].split_once('/') {
                listing.folders.push(inner.to_owned());
                before = format!("{prefix}{inner}/");
            } else {
                listing.objects.extend(self.head(path));
                before.clone_from(path);
            }
        }
        Listing { next: Some(PageToken(before)), ..listing }
    }

    /// A folder's cuts that have the topic, oldest first. Without keys, their JSON is plain.
    pub(super) fn cuts(&self, owner: u64, topic: &str) -> Vec<StoredCut> {
        let prefix = format!("{owner:016x}/cuts/");

        let mut cuts = Vec::new();
        for (_, file) in self.files.range(prefix.clone()..).take_while(|(path, _)| path.starts_with(&prefix)) {
            let head = head_of_cut(&file.bytes);
            let saved = |name: &str| head["topics"].as_array().unwrap().iter().find(|saved| saved["name"] == name);
            if saved(topic).is_some() {
                let has_records = TOPICS.into_iter().all(|name| saved(name).is_some_and(has_records));
                cuts.push(StoredCut {
                    taken_ms: head["taken_ms"].as_i64().unwrap(),
                    written: file.written,
                    has_records,
                    is_whole: is_whole(&head),
                });
            }
        }
        cuts
    }

    /// The objects of a list's pages and segments. Fails with the first one that is missing.
    pub(super) fn objects_of(&self, list: &SegmentList) -> Result<Vec<ObjectId>, ObjectId> {
        let mut objects = Vec::new();
        let mut walk = list.walk();
        while let Some(extent) = walk.next() {
            let object = extent.object();
            let bytes = self.get(&object.to_string()).ok_or(object)?;
            if let Extent::Page(page) = &extent {
                walk.enter(&page.decode_content(&bytes[..page.span.len as usize]).unwrap());
            }
            objects.push(object);
        }
        Ok(objects)
    }
}
