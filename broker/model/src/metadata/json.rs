//! Commands and records from JSON. Their decoders are large and share most of their parts, and each crate that calls
//! `serde_json` for them compiles its own copy.

use serde::de::Error as _;
use serde::{Deserialize as _, Deserializer};
use serde_json::value::RawValue;

use super::{Command, ImageRecord};

pub fn command(json: &[u8]) -> serde_json::Result<Command> {
    serde_json::from_slice(json)
}

pub fn record(json: &[u8]) -> serde_json::Result<ImageRecord> {
    serde_json::from_slice(json)
}

/// For `#[serde(deserialize_with)]`. The outer type must come straight from JSON: not flattened, and without `tag`.
pub fn commands<'de, D: Deserializer<'de>>(json: D) -> Result<Vec<Command>, D::Error> {
    list(json, command)
}

/// As [`commands`].
pub fn records<'de, D: Deserializer<'de>>(json: D) -> Result<Vec<ImageRecord>, D::Error> {
    list(json, record)
}

fn list<'de, D: Deserializer<'de>, T>(json: D, decode: fn(&[u8]) -> serde_json::Result<T>) -> Result<Vec<T>, D::Error> {
    let items = Vec::<Box<RawValue>>::deserialize(json)?;
    items.iter().map(|item| decode(item.get().as_bytes()).map_err(D::Error::custom)).collect()
}

/// For `#[serde(with)]` on a map whose keys are numbers. Within an enum with a `tag`, such as a command, serde writes
/// those keys as strings and cannot read them back.
pub(super) mod pairs {
    use std::collections::BTreeMap;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(in crate::metadata) fn serialize<S: Serializer, V: Serialize>(
        map: &BTreeMap<i32, V>,
        json: S,
    ) -> Result<S::Ok, S::Error> {
        json.collect_seq(map)
    }

    pub(in crate::metadata) fn deserialize<'de, D: Deserializer<'de>, V: Deserialize<'de>>(
        json: D,
    ) -> Result<BTreeMap<i32, V>, D::Error> {
        Ok(Vec::<(i32, V)>::deserialize(json)?.into_iter().collect())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Deserializer, from_slice};

    use super::list;

    #[test]
    fn a_list_is_decoded_whole_or_refused() {
        let decode = |json| list::<_, Vec<u8>>(&mut Deserializer::from_str(json), |item| from_slice(item)).ok();

        assert_eq!(decode("[]"), Some(vec![]));
        assert_eq!(decode("[[1, 2] , [3]]"), Some(vec![vec![1, 2], vec![3]]));
        assert_eq!(decode("[[1], [256]]"), None);
        assert_eq!(decode("{}"), None);
    }
}
