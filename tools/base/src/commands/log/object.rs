//! An object of the remote store, part by part.

use std::path::Path;

use serde::Serialize;
use thalweg_protocol::records::batches;
use thalweg_protocol::uuid_text;
use thalweg_storage::object::{Index, Keys, ObjectError, Trailer};

use super::files::{DataFile, unreadable};
use super::segment::Batch;
use crate::failure::Failure;

/// The head of one partition's batches.
#[derive(Serialize)]
pub(super) struct PartLine {
    topic_id: String,
    partition: i32,
    blocks: usize,
    aborted_transactions: usize,
}

pub(super) enum Item {
    Part(PartLine),
    Batch(Batch),
    Damaged { position: u64, problem: String },
}

impl PartLine {
    pub(super) fn text(&self) -> String {
        let Self { topic_id, partition, blocks, aborted_transactions } = self;
        format!(
            "  partition {partition} of topic {topic_id}: {blocks} blocks, {aborted_transactions} aborted transactions"
        )
    }
}

pub(super) fn read_keys(path: Option<&Path>) -> Result<Keys, Failure> {
    let Some(path) = path else { return Ok(Keys::default()) };
    let text = crate::files::read_lossy(path)?;
    Keys::parse(&text).map_err(|why| Failure::new(format!("cannot use {}: {why}", path.display())))
}

/// Passes the object's items to `show` until that returns false.
pub(super) fn read(
    file: &DataFile,
    keys: &Keys,
    mut show: impl FnMut(Item) -> Result<bool, Failure>,
) -> Result<(), Failure> {
    let bytes = std::fs::read(&file.path).map_err(|error| unreadable(&file.path, &error))?;
    let Some(trailer) = Trailer::of(&bytes) else {
        return show(Item::Damaged { position: file.size_bytes, problem: "the object has no trailer".to_owned() })
            .map(drop);
    };
    let cipher = keys.for_reading(trailer.id, trailer.key).map_err(|_| {
        let problem = format!("{} is encrypted with the key {:08x}", file.path.display(), trailer.key);
        Failure::new(problem).hint("give the file that has it with --key-file")
    })?;
    let open = |position: u32, len: u32, span| {
        cipher.open(span, bytes.get(position as usize..).and_then(|it| it.get(..len as usize)).unwrap_or_default())
    };
    let damaged =
        |position: u32, error: ObjectError| Item::Damaged { position: position.into(), problem: error.to_string() };
    for span in trailer.indexes {
        let Index { topic_id, partition, blocks, aborted } =
            match open(span.position, span.len, span).and_then(|it| Index::decode(&it)) {
                Ok(index) => index,
                Err(error) => {
                    show(damaged(span.position, error))?;
                    continue;
                }
            };
        let topic_id = uuid_text(&topic_id);
        show(Item::Part(PartLine {
            topic_id,
            partition: partition.0,
            blocks: blocks.len(),
            aborted_transactions: aborted.len(),
        }))?;
        for span in blocks.into_iter().map(|block| block.span) {
            let block = open(span.position, span.len, span)
                .or_else(|error| show(damaged(span.position, error)).map(|_| Default::default()))?;
            let mut position = u64::from(span.position);
            for view in batches(&block).map_while(Result::ok) {
                if !show(Item::Batch(Batch { position, header: view.header, bytes: view.bytes.to_vec() }))? {
                    return Ok(());
                }
                position += view.bytes.len() as u64;
            }
        }
    }
    Ok(())
}
