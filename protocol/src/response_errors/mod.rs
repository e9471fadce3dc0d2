//! Finds the error codes in a response, at any depth.

mod table;

/// A response.
pub trait ErrorCodes {
    /// Calls `found` with each error code other than 0.
    fn for_each_error(&self, found: &mut dyn FnMut(i16));
}

/// `name` is an error code, and `name[…]` an array of structs.
macro_rules! visit {
    ($found:ident, $code:expr) => {
        if $code != 0 {
            $found($code);
        }
    };
    ($found:ident, $array:expr, [$($field:ident $([$($inner:tt)*])?),*]) => {
        for element in &$array {
            $(visit!($found, element.$field $(, [$($inner)*])?);)*
        }
    };
}

macro_rules! error_codes {
    ($($response:ident[$($field:ident $([$($inner:tt)*])?),*])*) => {$(
        impl ErrorCodes for messages::$response {
            fn for_each_error(&self, found: &mut dyn FnMut(i16)) {
                $(visit!(found, self.$field $(, [$($inner)*])?);)*
            }
        }
    )*};
}

use {error_codes, visit};
