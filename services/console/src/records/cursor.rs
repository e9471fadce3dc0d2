//! A search's position in each partition, as text for an address. The server keeps no state between its steps.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use prost::encoding::{decode_varint, encode_varint};

/// `None` is a partition that has not been read.
pub(super) fn encode(positions: impl Iterator<Item = Option<i64>>) -> String {
    let mut bytes = Vec::new();
    positions.for_each(|position| encode_varint(position.map_or(0, |offset| offset.unsigned_abs() + 1), &mut bytes));
    URL_SAFE_NO_PAD.encode(bytes)
}

pub(super) fn decode(text: &str) -> Option<Vec<Option<i64>>> {
    let (bytes, mut positions) = (URL_SAFE_NO_PAD.decode(text).ok()?, Vec::new());
    let mut rest = bytes.as_slice();
    while !rest.is_empty() {
        positions.push(decode_varint(&mut rest).ok()?.checked_sub(1).map(i64::try_from).transpose().ok()?);
    }
    Some(positions)
}

#[cfg(test)]
mod tests {
    use super::{decode, encode};

    #[test]
    fn positions_come_back_and_damage_is_refused() {
        let positions = vec![None, Some(0), Some(300), Some(i64::MAX)];
        assert_eq!(decode(&encode(positions.iter().copied())), Some(positions));
        assert_eq!([decode("!"), decode("gA"), decode("____________AQ")], [None, None, None]);
    }
}
