//! JSON Web Tokens and their providers' keys, for SASL's bearer tokens and the console's ID tokens.

mod groups;
mod keys;
mod token;

pub use self::groups::groups_in;
pub use self::keys::{Key, parse_set};
pub use self::token::Token;
