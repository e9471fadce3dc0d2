//! The conversion of a setting's validated value into a typed field.

use super::value::Value;

/// The Rust type of each [`ValueKind`](super::schema::ValueKind) that a field can be read from.
pub(super) mod kind {
    pub(crate) type Boolean = bool;
    pub(crate) type Int = i64;
    pub(crate) type Long = i64;
    pub(crate) type Double = f64;
    pub(crate) type String = std::string::String;
    pub(crate) type List = Vec<String>;
}

/// A type that holds settings of one [`kind`]. The row's check has accepted the value.
pub(super) trait Field<Kind> {
    fn new(value: Kind) -> Self;
}

impl<Kind> Field<Kind> for Kind {
    fn new(value: Kind) -> Self {
        value
    }
}

macro_rules! integers {
    ($($type:ty),*) => {$(
        /// For rows whose check keeps the value within this type.
        impl Field<i64> for $type {
            fn new(value: i64) -> Self {
                Self::try_from(value).unwrap_or(0)
            }
        }
    )*};
}

integers!(i32, u64, usize);

macro_rules! variants {
    ($($variant:ident($type:ty)),*) => {$(
        impl From<Value> for Option<$type> {
            fn from(value: Value) -> Self {
                if let Value::$variant(inner) = value { Some(inner) } else { None }
            }
        }
    )*};
}

variants!(Boolean(bool), Integer(i64), Double(f64), Text(String), List(Vec<String>));
