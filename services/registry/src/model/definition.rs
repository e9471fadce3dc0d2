//! A stored schema, and its versions in subjects.

use std::sync::{Arc, OnceLock};

use md5::{Digest as _, Md5};
use serde::{Deserialize, Serialize};
use thalweg_decoder::Serial;
use thalweg_schema::Format;
use uuid::Uuid;

use super::{Contract, KeptNames, lenient};

/// The content of an id. All versions with that id share it.
pub(crate) struct Definition {
    pub(crate) format: Format,
    pub(crate) text: Arc<str>,
    pub(crate) references: Box<[Reference]>,
    pub(crate) contract: Contract,
    pub(crate) guid: Uuid,
    pub(crate) serial: Serial,
    /// Set for the first record whose subject depends on them.
    pub(crate) record_names: OnceLock<Box<KeptNames>>,
    /// See [`Fingerprint`](crate::jobs::Fingerprint). `None` if the text does not parse.
    pub(crate) fingerprint: OnceLock<Option<[u8; 16]>>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) struct Reference {
    #[serde(default, deserialize_with = "lenient::or_default")]
    pub(crate) name: Arc<str>,
    /// Without a context, it is in that of the schema that refers to it.
    #[serde(default, deserialize_with = "lenient::or_default")]
    pub(crate) subject: String,
    #[serde(default, deserialize_with = "number")]
    pub(crate) version: i32,
}

fn number<'de, D: serde::Deserializer<'de>>(from: D) -> Result<i32, D::Error> {
    lenient::scalar(from).map(Option::unwrap_or_default)
}

#[derive(Clone)]
pub(crate) struct Version {
    pub(crate) number: i32,
    pub(crate) id: i32,
    pub(crate) is_deleted: bool,
    /// The timestamp of its record.
    pub(crate) written_ms: i64,
    /// The offset of its record, or [`Self::UNREAD`].
    pub(crate) offset: i64,
    pub(crate) definition: Arc<Definition>,
}

impl Version {
    /// The offset of a version that has not come from the topic yet.
    pub(crate) const UNREAD: i64 = i64::MAX;
}

impl Definition {
    pub(crate) fn new(format: Format, text: &str, references: Vec<Reference>, contract: Contract) -> Self {
        let definition = Self {
            format,
            text: text.into(),
            references: references.into(),
            contract,
            guid: Uuid::nil(),
            serial: Serial::next(),
            record_names: OnceLock::new(),
            fingerprint: OnceLock::new(),
        };
        Self { guid: definition.digest(), ..definition }
    }

    /// The GUID that follows from the content. Confluent stores another where it encrypted sensitive metadata.
    pub(super) fn digest(&self) -> Uuid {
        let mut digest = Md5::new_with_prefix(&*self.text);
        for reference in &self.references {
            digest.update(&*reference.name);
            digest.update(&reference.subject);
            digest.update(reference.version.to_be_bytes());
        }
        self.contract.hash(&mut digest);
        Uuid::from_bytes(digest.finalize().into())
    }

    /// An estimate of its memory.
    pub(crate) fn size_bytes(&self) -> usize {
        let references = self.references.iter().map(|reference| reference.name.len() + reference.subject.len() + 128);
        self.text.len() + references.sum::<usize>() + self.contract.size_bytes()
    }
}

/// Equal GUIDs do not suffice, because MD5 has known collisions.
impl PartialEq for Definition {
    fn eq(&self, other: &Self) -> bool {
        (self.format, &self.text, &self.references, &self.contract)
            == (other.format, &other.text, &other.references, &other.contract)
    }
}
