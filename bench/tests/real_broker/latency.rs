//! `thalweg-bench latency`, including the floor measurement.

use serde_json::Value;
use thalweg_testkit::Broker;

use crate::harness::{small_files, start};

#[test]
fn records_and_the_floor_take_turns() {
    let broker = Broker::start(small_files());
    let topic = ["topic", "--bootstrap", broker.bootstrap(), "--topic", "t"];
    assert_eq!(start(&topic).wait().code, Some(0));
    let dir = thalweg_testkit::scratch_dir();
    let path = dir.path().to_str().unwrap();
    let latency = ["latency", "--bootstrap", broker.bootstrap(), "--topic", "t", "--json", "--warmup", "20"];
    let measured =
        |records: &str, floor: &str| start(&[&latency[..], &["--records", records, "--floor", floor]].concat()).wait();

    let outcome = measured("200", path);
    assert_eq!(outcome.code, Some(0), "{outcome}");
    let lines: Vec<Value> = outcome.stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    // The first two of every twenty requests are not measured.
    let counts: Vec<_> = lines.iter().map(|line| (line["what"].as_str().unwrap(), line["count"].as_u64())).collect();
    assert!(
        matches!(counts[..], [(record, Some(180)), (floor, Some(180))]
        if record.starts_with("produce") && floor.starts_with("floor")),
        "{outcome}"
    );
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0, "the probe's file was left");

    for (records, floor, message) in [("200", "/nonexistent", "/nonexistent"), ("5", path, "more records")] {
        let outcome = measured(records, floor);
        assert_eq!(outcome.code, Some(1), "{outcome}");
        assert!(outcome.stderr.contains(message), "{outcome}");
    }
}
