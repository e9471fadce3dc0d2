//! Parses the topics in a consumer's subscription. Only version 0 of the consumer protocol is read, because it is a
//! prefix of every later version (as in Kafka's `ClassicGroup.computeSubscribedTopics`).

use bytes::Buf;

use crate::group::limits::SUBSCRIPTION_ENTRIES_MAX;

/// The subscribed topics, or `None` if the metadata is malformed.
pub(crate) fn topics(mut metadata: &[u8]) -> Option<Vec<String>> {
    let version = metadata.try_get_i16().ok()?;
    if version < 0 {
        return None;
    }
    let count = usize::try_from(metadata.try_get_i32().ok()?).ok()?;
    // Each topic takes at least two bytes. Reject an impossible count before allocating.
    if count > SUBSCRIPTION_ENTRIES_MAX.min(metadata.len() / 2) {
        return None;
    }
    (0..count).map(|_| topic(&mut metadata)).collect()
}

fn topic(metadata: &mut &[u8]) -> Option<String> {
    let length = usize::try_from(metadata.try_get_i16().ok()?).ok()?;
    let (name, rest) = metadata.split_at_checked(length)?;
    *metadata = rest;
    String::from_utf8(name.to_vec()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_topics_of_any_version() {
        let bytes = [0, 3, 0, 0, 0, 2, 0, 1, b'a', 0, 2, b'b', b'c', 255, 255, 255, 255, 9, 9];
        assert_eq!(topics(&bytes), Some(vec!["a".to_owned(), "bc".to_owned()]));
    }

    #[test]
    fn refuses_what_it_cannot_read() {
        assert_eq!(topics(&[]), None);
        assert_eq!(topics(&[0, 0, 127, 255, 255, 255]), None, "more topics than bytes");
        assert_eq!(topics(&[0, 0, 0, 0, 0, 1, 0, 9, b'a']), None, "a topic longer than the rest");
        assert_eq!(topics(&[255, 255, 0, 0, 0, 0]), None, "no such version");
    }
}
