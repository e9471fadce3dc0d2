//! Kafka's rules for a topic's name.

use crate::Quoted;

pub const TOPIC_NAME_LENGTH_MAX: usize = 249;

/// The errors are those of Kafka's `Topic.validate`.
pub fn check_topic_name(name: &str) -> Result<(), String> {
    let legal = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-');
    if name.is_empty() {
        Err("the empty string is not allowed".to_owned())
    } else if name == "." || name == ".." {
        Err(format!("'{name}' is not allowed"))
    } else if name.len() > TOPIC_NAME_LENGTH_MAX {
        Err(format!("the length of '{}' is longer than the max allowed length {TOPIC_NAME_LENGTH_MAX}", Quoted(name)))
    } else if !name.bytes().all(legal) {
        Err(format!("'{name}' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'"))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::check_topic_name;

    #[test]
    fn names_are_checked_as_kafka_does() {
        for good in ["a", "a.b_c-d", "0", "...", &"x".repeat(249)] {
            assert_eq!(check_topic_name(good), Ok(()), "{good}");
        }
        for bad in ["", ".", "..", "a b", "a/b", "ä", "a\0", &"x".repeat(250)] {
            assert!(check_topic_name(bad).is_err(), "{bad}");
        }
    }
}
