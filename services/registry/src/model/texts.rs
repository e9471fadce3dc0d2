//! Sorted texts that take memory in proportion to their number. A B-tree with one entry has room for eleven.

use std::collections::BTreeSet;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::lenient;

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(from = "BTreeSet<String>")]
pub(super) struct TextSet(Box<[String]>);

impl TextSet {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &String> {
        self.0.iter()
    }
}

impl From<BTreeSet<String>> for TextSet {
    fn from(texts: BTreeSet<String>) -> Self {
        Self(texts.into_iter().collect())
    }
}

#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub(super) struct TextMap(Box<[(String, String)]>);

impl TextMap {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn names_and_values(&self) -> impl Iterator<Item = &String> {
        self.0.iter().flat_map(|(name, value)| [name, value])
    }
}

impl Serialize for TextMap {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_map(self.0.iter().map(|(name, value)| (name, value)))
    }
}

impl<'de> Deserialize<'de> for TextMap {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Ok(Self(lenient::texts(from)?.into_iter().collect()))
    }
}
