//! The work that decoders do for tables. Each job's error is a reason, and concerns its input.

mod convert;
mod projection;
mod shapes;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use thalweg_columns::{Deletes, MergeInput, Summary, merge, read_deletes, read_keys, read_offsets, write_deletes};
use thalweg_decoder::child::Handler;
use thalweg_decoder::{Job, Shelf};
use twox_hash::XxHash3_64;

pub(crate) use self::convert::{Conversion, Convert, Converted, KeyChange, Piece, SCHEMAS_MAX};

pub const JOBS: &[Handler] = &[
    Handler::of::<Convert>(),
    Handler::of::<Merge>(),
    Handler::of::<ReadKeys>(),
    Handler::of::<ReadOffsets>(),
    Handler::of::<ReadDeletes>(),
    Handler::of::<WriteDeletes>(),
];

type Outcome<T> = Result<T, String>;

/// 96 bits of a key's hash. Among a billion keys, two share one with a chance of one in 10^11. It is never stored.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub(crate) struct KeyHash([u8; 12]);

impl KeyHash {
    pub(crate) fn of(key: &[u8]) -> Self {
        let [low, high] = [0, 1].map(|seed| u128::from(XxHash3_64::oneshot_with_seed(seed, key)));
        let [bytes @ .., _, _, _, _] = (high << 64 | low).to_le_bytes();
        Self(bytes)
    }

    pub(crate) const fn first_byte(self) -> u8 {
        self.0[0]
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct NewFile {
    pub(crate) content: ByteBuf,
    pub(crate) summary: Summary,
}

impl NewFile {
    fn of(content: Vec<u8>) -> thalweg_columns::Result<Self> {
        let content = Bytes::from(content);
        let summary = Summary::of(&content)?;
        Ok(Self { content: Vec::from(content).into(), summary })
    }
}

/// The bytes are the files, one after the other.
#[derive(Serialize, Deserialize)]
pub(crate) struct Merge {
    /// Each file's size, and the positions of its dead rows.
    pub(crate) files: Vec<(usize, Vec<u32>)>,
    pub(crate) wants_keys: bool,
}

impl Job for Merge {
    const NAME: &'static str = "tables.merge";
    type Output = Outcome<(NewFile, Vec<KeyHash>)>;

    fn run(self, bytes: &[u8], _: &Shelf) -> Self::Output {
        reason_of(|| {
            let mut rest = Bytes::copy_from_slice(bytes);
            let inputs = self.files.iter().map(|(size, dead)| MergeInput { file: rest.split_to(*size), dead });
            let merged = Bytes::from(merge(&inputs.collect::<Vec<_>>())?);
            drop(rest);

            let keys = if self.wants_keys { keys_of(&merged)? } else { Vec::new() };
            Ok((NewFile::of(merged.into())?, keys))
        })
    }
}

/// The key of each row of a data file.
#[derive(Serialize, Deserialize)]
pub(crate) struct ReadKeys;

impl Job for ReadKeys {
    const NAME: &'static str = "tables.read_keys";
    type Output = Outcome<Vec<KeyHash>>;

    fn run(self, bytes: &[u8], _: &Shelf) -> Self::Output {
        reason_of(|| keys_of(&Bytes::copy_from_slice(bytes)))
    }
}

/// The partition and the offset of each row of a data file.
#[derive(Serialize, Deserialize)]
pub(crate) struct ReadOffsets;

impl Job for ReadOffsets {
    const NAME: &'static str = "tables.read_offsets";
    type Output = Outcome<Vec<(i32, i64)>>;

    fn run(self, bytes: &[u8], _: &Shelf) -> Self::Output {
        reason_of(|| read_offsets(&Bytes::copy_from_slice(bytes)))
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct ReadDeletes;

impl Job for ReadDeletes {
    const NAME: &'static str = "tables.read_deletes";
    type Output = Outcome<Vec<Deletes>>;

    fn run(self, bytes: &[u8], _: &Shelf) -> Self::Output {
        reason_of(|| read_deletes(&Bytes::copy_from_slice(bytes)))
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct WriteDeletes(pub(crate) Vec<Deletes>);

impl Job for WriteDeletes {
    const NAME: &'static str = "tables.write_deletes";
    type Output = Outcome<NewFile>;

    fn run(self, _: &[u8], _: &Shelf) -> Self::Output {
        let rows = self.0.iter().map(|deletes| deletes.positions.len() as u64).sum();
        let content = reason_of(|| write_deletes(self.0))?.into();
        Ok(NewFile { content, summary: Summary { rows, columns: Vec::new() } })
    }
}

fn keys_of(file: &Bytes) -> thalweg_columns::Result<Vec<KeyHash>> {
    let mut keys = Vec::new();
    read_keys(file, |key| keys.push(KeyHash::of(key)))?;
    Ok(keys)
}

fn reason_of<T>(work: impl FnOnce() -> thalweg_columns::Result<T>) -> Outcome<T> {
    work().map_err(|error| error.to_string())
}
