#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use thalweg_protocol::ProducerId;
use thalweg_protocol::records::{BatchBuilder, BatchHeader};
use thalweg_raft_types::remote::RemoteSegment;

use super::*;

const ID: ObjectId = ObjectId { owner: 1, serial: [2; 16] };

fn keys(digits: &str) -> Keys {
    Keys::parse(&digits.chars().map(|digit| digit.to_string().repeat(64) + "\n").collect::<String>()).unwrap()
}

/// Returns the object, its segment and its batches.
fn write(keys: &Keys, values: &[usize]) -> (Vec<u8>, RemoteSegment, Vec<u8>) {
    let (mut writer, mut all) = (ObjectWriter::new(ID, keys), Vec::new());
    for (len, offset) in values.iter().zip(0_i64..) {
        let mut builder = BatchBuilder::new();
        builder.push(TimestampMs(offset), None, Some(&vec![b'x'; *len]), &[]).unwrap();
        let mut batch = builder.build().unwrap().to_vec();
        batch[..8].copy_from_slice(&offset.to_be_bytes());
        writer.push(&BatchHeader::parse(&batch).unwrap(), &batch);
        all.extend(batch);
    }
    let [first_offset, last_offset, end] = [0, 1, values.len() as i64].map(KafkaOffset);
    let aborted =
        vec![AbortedTransaction { producer: ProducerId(7), first_offset, last_offset, last_stable_offset: end }];
    let (topic_id, partition, created) = ([3; 16], PartitionIndex(4), TimestampMs(5));
    let segment =
        writer.end_part(Part { topic_id, partition, offsets: first_offset..end, aborted, stable_offset: end, created });
    (writer.finish().concat(), segment, all)
}

fn read(keys: &Keys, object: &[u8], segment: &RemoteSegment) -> Result<Vec<Bytes>, ObjectError> {
    let cipher = keys.for_reading(segment.object, segment.key)?;
    let open = |span: Span| cipher.open(span, &object[span.position as usize..][..span.len as usize]);
    Index::decode(&open(segment.index)?)?.blocks.iter().map(|block| open(block.span)).collect()
}

#[test]
fn a_plain_object_begins_with_its_segment() {
    let (object, segment, batches) = write(&Keys::default(), &[400_000, 400_000, 400_000, 2_000_000, 9]);
    assert!(object.starts_with(&batches) && segment.size_bytes as usize == batches.len());
    let blocks = read(&keys("a"), &object, &segment).unwrap();
    assert_eq!((blocks.len(), blocks.concat()), (4, batches));
    assert_eq!(Trailer::of(&object), Some(Trailer { id: ID, key: 0, indexes: vec![segment.index] }));
}

#[test]
fn an_encrypted_object_opens_with_its_key_in_any_place() {
    let (object, segment, batches) = write(&keys("ab"), &[100, 100]);
    assert!(!object.windows(4).any(|bytes| bytes == b"xxxx"));
    assert_eq!(read(&keys("cba"), &object, &segment).unwrap().concat(), batches);
    assert_eq!(read(&keys("b"), &object, &segment), Err(ObjectError::UnknownKey(segment.key)));
    let other = RemoteSegment { object: ObjectId::default(), ..segment };
    assert!(matches!(read(&keys("a"), &object, &other), Err(ObjectError::Damaged(_))));
}

#[test]
fn any_changed_byte_of_a_part_is_found() {
    for keys in [Keys::default(), keys("a")] {
        let (object, segment, _) = write(&keys, &[10, 10]);
        for at in 0..segment.index.range().end as usize {
            let mut changed = object.clone();
            changed[at] ^= 1;
            assert!(read(&keys, &changed, &segment).is_err(), "{at}");
        }
    }
}

#[test]
fn the_stored_bytes_stay_the_same() {
    let sums = [Keys::default(), keys("a")].map(|keys| crc32c::crc32c(&write(&keys, &[10, 10]).0));
    assert_eq!(sums, [164_180_263, 1_629_632_034]);
}

#[test]
fn a_key_file_with_a_flaw_is_refused_without_quoting_it() {
    for (text, flaw) in [("# none\n", "it has no key"), ("\nsecret", "line 2 is no key")] {
        assert!(Keys::parse(text).is_err_and(|error| error.starts_with(flaw) && !error.contains("secret")));
    }
}
