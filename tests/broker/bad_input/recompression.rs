//! A topic that names a codec: large batches are compressed on another thread, and keep their place among small ones.

use thalweg_protocol::records::{Compression, batches};
use thalweg_testkit::{Broker, Options};

use crate::records::{batch, create, fetch, produce, produced};
use crate::wire::{Client, PATIENCE};

const CORRUPT_MESSAGE: i16 = 2;

#[test]
fn pipelined_batches_keep_their_order_and_bad_ones_are_refused() {
    let broker = Broker::start(Options::default().cores(2).property("compression.type", "gzip"));
    let mut client = Client::connect(broker.bootstrap());
    assert_eq!(create(&mut client, "topic"), 0);
    let values: Vec<Vec<u8>> = (0..12).map(|at| vec![at; if at % 2 == 0 { 10 } else { 500_000 }]).collect();
    assert_eq!(produced(&mut client, "topic", batch(&values[0])), (0, 0));
    for value in &values[1..] {
        assert!(client.request(8, &produce("topic", batch(value))));
    }
    for _ in &values[1..] {
        client.reply(PATIENCE);
    }
    let mut corrupt = batch(&values[1]);
    corrupt[1000] ^= 1;
    assert_eq!(produced(&mut client, "topic", corrupt).0, CORRUPT_MESSAGE);

    let stored = client.ask(11, &fetch("topic")).responses[0].partitions[0].records.clone().unwrap();
    let found = batches(&stored).map(Result::unwrap).flat_map(|batch| {
        assert_eq!(batch.header.attributes.compression(), Ok(Compression::Gzip));
        batch.records(1 << 20).unwrap().map(|record| record.unwrap().value.unwrap().to_vec())
    });
    assert!(found.eq(values));
}
