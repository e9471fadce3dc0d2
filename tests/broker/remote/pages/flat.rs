//! Writes a backup with a long flat list, as 0.3.0 has them, by `docs/internals/formats/remote.md`.

use std::fs;
use std::path::Path;

use bytes::BufMut as _;
use serde_json::json;
use thalweg_protocol::records::{BatchBuilder, compute_crc, stamp};
use thalweg_protocol::{KafkaOffset, LeaderEpoch, TimestampMs};

/// One in this many segments has a record. The others are gaps, whose objects are links to one file.
pub(super) const RECORD_EVERY: i64 = 1000;

struct Object {
    bytes: Vec<u8>,
    batches_bytes: u32,
    index_span: Vec<u8>,
    max_timestamp: i64,
}

fn span(position: usize, bytes: &[u8]) -> Vec<u8> {
    // A batch's CRC leaves out its first 21 bytes.
    let crc = compute_crc(&[&[0; 21], bytes].concat());
    [position as u32, bytes.len() as u32, crc].map(u32::to_le_bytes).concat()
}

/// A record's value and its timestamp are its offset.
fn object(record_offset: Option<i64>) -> Object {
    let mut bytes = Vec::new();
    let mut index = vec![1];
    index.put_bytes(0, 16 + 4);
    index.put_u32_le(u32::from(record_offset.is_some()));

    if let Some(offset) = record_offset {
        let mut builder = BatchBuilder::new();
        builder.push(TimestampMs(offset), None, Some(offset.to_string().as_bytes()), &[]).unwrap();
        bytes = builder.build().unwrap().to_vec();
        stamp(&mut bytes, KafkaOffset(offset), LeaderEpoch(0));

        index.put_i64_le(offset + 1);
        index.put_i64_le(offset);
        index.extend(span(0, &bytes));
    }

    let batches_bytes = bytes.len() as u32;
    let index_span = span(bytes.len(), &index);
    bytes.extend(index);
    bytes.extend(&index_span);
    bytes.put_u32_le(1);
    bytes.put_bytes(0, 4 + 24);
    bytes.put_slice(b"THALWEGO");
    Object { bytes, batches_bytes, index_span, max_timestamp: record_offset.unwrap_or(-1) }
}

/// Writes an object for each offset below `count`, and returns their list.
fn write_objects(folder: &Path, count: i64) -> Vec<u8> {
    let owner = u64::from_str_radix(folder.file_name().unwrap().to_str().unwrap(), 16).unwrap();
    let serial = |offset: i64| (offset as u128 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835);
    let path = |offset: i64| folder.join(format!("objects/{:032x}", serial(offset)));
    fs::create_dir_all(folder.join("objects")).unwrap();

    let mut list = (count as u32).to_le_bytes().to_vec();
    for offset in 0..count {
        let place = offset % RECORD_EVERY;
        let object = object((place == 0).then_some(offset));
        if place <= 1 {
            fs::write(path(offset), &object.bytes).unwrap();
        } else {
            fs::hard_link(path(offset - 1), path(offset)).unwrap();
        }

        list.put_u64_le(owner);
        list.put_u128(serial(offset));
        for field in [offset, offset + 1, object.max_timestamp, 0, offset + 1, offset + 1] {
            list.put_i64_le(field);
        }
        list.put_u32_le(object.batches_bytes);
        list.extend(object.index_span);
        list.put_u32_le(0);
    }
    list
}

/// Gives a cluster's folder the backup `flat`, whose topic `long` has this many segments.
pub(super) fn write_backup(folder: &Path, count: i64) {
    let topic = json!({
        "name": "long",
        "configs": {"remote.storage.enable": "true", "retention.ms": "-1"},
        "replication_factor": 1,
        "partitions": [{"start": 0, "end": count, "epochs": [[0, 0]]}],
    });
    let cluster = fs::read_to_string(folder.join("cluster")).unwrap();
    let head =
        json!({"cluster": cluster, "taken_ms": 1, "features": {}, "records": [], "groups": {}, "topics": [topic]});
    let head = head.to_string();

    let mut file = (head.len() as u32).to_le_bytes().to_vec();
    file.put_slice(head.as_bytes());
    file.extend(write_objects(folder, count));
    file.extend(span(0, &file));
    file.put_bytes(0, 4 + 24);
    file.put_slice(b"\x01\0THALWEGP");

    fs::create_dir_all(folder.join("backups")).unwrap();
    fs::write(folder.join("draft"), file).unwrap();
    fs::rename(folder.join("draft"), folder.join("backups/000000000000001-flat")).unwrap();
}
