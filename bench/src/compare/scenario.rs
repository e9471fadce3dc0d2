//! The loads of a comparison. Unset values use the generator's defaults, which match Kafka's clients.

use crate::load::scenario::{Consume, Keys, Produce};

/// Records without keys, which fill one partition's batch at a time. Without a rate, this is a closed loop.
pub fn plain(size: u32, rate: Option<u64>) -> Produce {
    Produce { producers: 2, rate, size: Some(size), ..Produce::default() }
}

/// Records with keys that are spread over all partitions: many small batches.
pub(super) fn keyed(size: u32, rate: Option<u64>) -> Produce {
    Produce { keys: Keys::Uniform, ..plain(size, rate) }
}

/// Records of 1 KiB from producers that are tuned for throughput.
pub fn large(rate: Option<u64>) -> Produce {
    Produce { batch_bytes: 256 << 10, linger_ms: 20, ..plain(1024, rate) }
}

/// Records of 1 KiB with the defaults of Kafka 4's Java producer.
pub(super) fn java_defaults(rate: Option<u64>) -> Produce {
    Produce { idempotent: true, linger_ms: 5, ..plain(1024, rate) }
}

/// One consumer of all partitions.
pub fn one_consumer() -> Consume {
    Consume::default()
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::load::scenario::{Scenario, Topics};

    fn scenario() -> Scenario {
        Scenario {
            name: "x".to_owned(),
            bootstrap: "h:1".to_owned(),
            warmup_s: 1,
            duration_s: 2,
            topics: Topics { name: "t".to_owned(), create: false, ..Topics::default() },
            produce: Some(keyed(100, Some(50))),
            ..Scenario::default()
        }
    }

    #[test]
    fn unused_sections_are_omitted() {
        let text = toml::to_string(&scenario()).unwrap();
        let read: toml::Table = text.parse().unwrap();
        assert!(!read.contains_key("tail") && !read.contains_key("catch_up"), "{text}");
        let produce = read.get("produce").unwrap();
        assert_eq!(produce.get("rate").unwrap().as_integer(), Some(50), "{text}");
        assert_eq!(produce.get("keys").unwrap().as_str(), Some("uniform"), "{text}");
    }

    #[test]
    fn the_generator_parses_a_written_scenario() {
        let text = toml::to_string(&Scenario { tail: Some(one_consumer()), ..scenario() }).unwrap();
        let read = Scenario::parse(&text).unwrap().checked().unwrap();
        assert_eq!(read.produce.unwrap().sizes.first().map(|size| size.bytes), Some(100), "{text}");
        assert_eq!((read.tail.unwrap().consumers, read.topics.create), (1, false), "{text}");
    }
}
