//! The encodings of `thalweg-raft-types`, which has no test program of its own.

use bytes::Bytes;
use thalweg_protocol::{KafkaOffset, LeaderEpoch, ProducerId, TimestampMs};
use thalweg_raft_types::Rewind;
use thalweg_raft_types::remote::{ObjectId, RemoteChange, RemoteSegment, Span};

fn segment(base: i64, next: i64) -> RemoteSegment {
    RemoteSegment {
        object: ObjectId { owner: 1, serial: [2; 16] },
        base_offset: KafkaOffset(base),
        next_offset: KafkaOffset(next),
        max_timestamp: TimestampMs(3),
        created: TimestampMs(4),
        aborts_from: KafkaOffset(5),
        stable_offset: KafkaOffset(6),
        size_bytes: 700,
        index: Span { position: 8, len: 9, crc: 10 },
        key: 11,
    }
}

#[test]
fn golden_bytes_of_remote_changes() {
    let restored = RemoteChange::Restored { log_start: KafkaOffset(1), epochs: vec![(LeaderEpoch(2), KafkaOffset(3))] };
    let add = "01 01000000 0100000000000000 02020202020202020202020202020202 0000000000000000 0700000000000000 \
               0300000000000000 0400000000000000 0500000000000000 0600000000000000 bc020000 08000000 09000000 \
               0a000000 0b000000";
    for (change, expected) in [
        (RemoteChange::Add(vec![segment(0, 7)]), add),
        (RemoteChange::Truncate(KafkaOffset(9)), "02 0900000000000000"),
        (RemoteChange::Tiering(true), "03 01"),
        (restored, "04 0100000000000000 01000000 02000000 0300000000000000"),
    ] {
        let bytes = change.encode();
        assert_eq!(bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>(), expected.replace(' ', ""));
        assert!((0..bytes.len()).all(|len| RemoteChange::decode(&bytes.slice(..len)).is_none()));
        assert_eq!(RemoteChange::decode(&bytes), Some(change));
    }
}

#[test]
fn a_list_with_a_hole_or_an_empty_segment_is_refused() {
    for list in [vec![segment(0, 7), segment(8, 9)], vec![segment(7, 7)]] {
        assert_eq!(RemoteChange::decode(&RemoteChange::Add(list).encode()), None);
    }
}

#[test]
fn golden_bytes_of_a_rewind() {
    let rewind = Rewind { offset: KafkaOffset(9), may_be_compacted: true, open: vec![(ProducerId(7), KafkaOffset(4))] };
    let bytes = b"\x09\0\0\0\0\0\0\0\x01\x07\0\0\0\0\0\0\0\x04\0\0\0\0\0\0\0";
    assert_eq!((rewind.encode(), Rewind::decode(bytes)), (Bytes::from_static(bytes), Some(rewind)));
    assert!((10..bytes.len()).all(|len| bytes.get(..len).and_then(Rewind::decode).is_none()));
}

#[test]
fn changed_bytes_are_refused_or_mean_what_they_say() {
    let open = vec![(ProducerId(7), KafkaOffset(4))];
    let bytes = Rewind { offset: KafkaOffset(9), may_be_compacted: false, open }.encode();
    for (at, value) in (0..bytes.len()).flat_map(|at| (0..=u8::MAX).map(move |value| (at, value))) {
        let mut changed = bytes.to_vec();
        changed.splice(at..=at, [value]);
        let is_sound = |it: Rewind| it.encode() == changed && (0..it.offset.0).contains(&it.stable_offset().0);
        assert!(Rewind::decode(&changed).is_none_or(is_sound), "{changed:?}");
    }
}
