//! Bounds the memory that JSON takes when it is parsed. A value of two bytes can become a struct of hundreds, so the
//! size of a text says little about that.

#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the JSON has more than {values_max} values")]
pub struct TooManyValues {
    pub values_max: usize,
}

/// Must precede the parsing of a client's JSON into lists or maps. It allocates nothing, and validates nothing.
///
/// Each element of an array and each member of an object is a value. An empty array or object counts as having one.
pub fn check_values(json: &[u8], values_max: usize) -> Result<(), TooManyValues> {
    if json.len() > values_max && count_values(json) > values_max { Err(TooManyValues { values_max }) } else { Ok(()) }
}

/// The values of a text, as [`check_values`] counts them.
pub fn count_values(json: &[u8]) -> usize {
    let mut values = 0;
    let mut is_in_string = false;

    let mut bytes = json.iter();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' if is_in_string => _ = bytes.next(),
            b'[' | b'{' | b',' if !is_in_string => values += 1,
            _ => {}
        }
    }
    values
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_count_at_any_depth_and_not_within_strings() {
        for (json, values) in [("[1,2,3]", 3), (r#"{"a":[{},{}]}"#, 5), (r#"["[,{\",","\\",0]"#, 3), ("[[[[", 4)] {
            assert_eq!(check_values(json.as_bytes(), values), Ok(()), "{json}");
            assert!(check_values(json.as_bytes(), values - 1).is_err(), "{json}");
        }
    }
}
