//! Record batches that are none, and names that are none: Kafka's error codes, on connections that live on.

use crate::records::{batch, create, produced};
use crate::wire::Client;

/// A valid batch with some of its bytes changed, and the CRC that belongs to them.
fn altered(change: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut bytes = batch(b"value");
    change(&mut bytes);
    let crc = crc32c(&bytes);
    bytes[17..21].copy_from_slice(&crc.to_be_bytes());
    bytes
}

/// CRC32C (Castagnoli, reflected), bit by bit: independent of the code under test.
fn crc32c(batch: &[u8]) -> u32 {
    !batch[21..].iter().fold(u32::MAX, |crc, byte| {
        (0..8).fold(crc ^ u32::from(*byte), |crc, _| if crc & 1 == 1 { (crc >> 1) ^ 0x82f6_3b78 } else { crc >> 1 })
    })
}

pub fn records(client: &mut Client, topic: &str) {
    assert_eq!(create(client, topic), 0);
    let mut wrong = Vec::new();
    let mut expect = |what: &str, records: Vec<u8>, code: i16| {
        let (found, _) = produced(client, topic, records);
        if found != code {
            wrong.push(format!("{what}: {found} instead of {code}"));
        }
    };
    let mut corrupt = batch(b"value");
    *corrupt.last_mut().unwrap() ^= 1;
    expect("a corrupt CRC is CORRUPT_MESSAGE", corrupt, 2);
    expect("no codec 7: UNSUPPORTED_COMPRESSION_TYPE", altered(|bytes| bytes[22] |= 7), 76);
    // The CRC is right: sending it again cannot help, so not the retriable CORRUPT_MESSAGE.
    expect("gzip that is none", altered(|bytes| bytes[22] |= 1), 87);
    // `ProduceRequest.validateRecords` wants format 2 and throws InvalidRecordException.
    expect("format 0 (KIP-724)", altered(|bytes| bytes[16] = 0), 87);
    expect("format 1 (KIP-724)", altered(|bytes| bytes[16] = 1), 87);
    expect("a format that never was", altered(|bytes| bytes[16] = 9), 2);
    expect("two batches", [batch(b"a"), batch(b"b")].concat(), 87);
    expect("a control batch", altered(|bytes| bytes[22] |= 0x20), 87);
    expect("no records", Vec::new(), 87);
    expect("more records than there are", altered(|bytes| bytes[57..61].copy_from_slice(&i32::MAX.to_be_bytes())), 87);
    expect(
        "a batch length beyond its bytes",
        altered(|bytes| bytes[8..12].copy_from_slice(&i32::MAX.to_be_bytes())),
        87,
    );
    expect("larger than max.message.bytes", batch(&vec![7; 2 << 20]), 10);
    assert_eq!(wrong, Vec::<String>::new());
    let (code, offset) = produced(client, topic, batch(b"good"));
    assert_eq!((code, offset), (0, 0), "nothing of all that was appended");
}

pub fn topic_names(client: &mut Client) {
    for bad in ["", ".", "..", "a b", "a/b", "../../etc", "näme", "a\0b", &"x".repeat(250), &"x".repeat(30_000)] {
        assert_eq!(create(client, bad), 17, "{bad:?}");
    }
    assert_eq!(create(client, &"x".repeat(249)), 0);
    // Produce does not look at names, only whether such a topic is there.
    assert_eq!(produced(client, "no/such/name", batch(b"x")).0, 3);
}
