//! The input of the schema targets: a byte that chooses the format, and parts between lines of two dashes.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use thalweg_schema::Format;

const SEPARATOR: &[u8] = b"\n--\n";

/// The seeds begin with `D` for a Protobuf descriptor, `A` for Avro, `J` for JSON Schema, or `c` for Protobuf's code.
pub fn format(choice: u8) -> Format {
    [Format::Protobuf, Format::Avro, Format::Json, Format::Protobuf][usize::from(choice % 4)]
}

/// A descriptor is raw in the input, because few mutations of base64 mean anything.
pub fn text(choice: u8, part: &[u8]) -> String {
    if choice.is_multiple_of(4) { BASE64_STANDARD.encode(part) } else { String::from_utf8_lossy(part).into_owned() }
}

/// Missing parts are empty, and the last one takes the rest.
pub fn parts<const N: usize>(mut data: &[u8]) -> [&[u8]; N] {
    std::array::from_fn(|index| {
        let end = data.windows(SEPARATOR.len()).position(|window| window == SEPARATOR).filter(|_| index + 1 < N);
        let (part, rest) = data.split_at(end.unwrap_or(data.len()));
        data = rest.strip_prefix(SEPARATOR).unwrap_or_default();
        part
    })
}
