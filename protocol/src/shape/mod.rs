//! The shapes of requests and responses. [`guard`] checks a body's lengths against its shape before it is decoded.

pub(crate) mod guard;
mod requests;
mod responses;
#[cfg(test)]
mod tests;

/// The type of a field.
#[derive(Debug)]
enum Kind {
    /// A number, a boolean or a UUID of this many bytes.
    Fixed(usize),
    String,
    /// Bytes or records.
    Bytes,
    Array(&'static Kind),
    Struct(&'static [Field]),
    /// A struct after a byte that says whether it is present.
    NullableStruct(&'static [Field]),
}

/// A field, and the versions that have it.
#[derive(Debug)]
struct Field {
    kind: Kind,
    version_min: i16,
    version_max: i16,
    /// The tag of a tagged field (KIP-482).
    tag: Option<u32>,
}

impl Field {
    const fn is_in(&self, version: i16) -> bool {
        self.version_min <= version && version <= self.version_max
    }
}

/// The shape of one message in all its versions.
#[derive(Debug)]
struct Schema {
    api_key: i16,
    /// From this version on lengths are compact and every struct ends with tagged fields (KIP-482).
    flexible_from: i16,
    fields: &'static [Field],
}

const fn field(kind: Kind, version_min: i16, version_max: i16) -> Field {
    Field { kind, version_min, version_max, tag: None }
}

const fn tagged(tag: u32, kind: Kind, version_min: i16, version_max: i16) -> Field {
    Field { kind, version_min, version_max, tag: Some(tag) }
}
