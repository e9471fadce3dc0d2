//! The options that take a regular expression for names.

use thalweg_messages::pattern::{MisleadingExpression, check_expression};

/// For an expression that a broker compiles.
pub fn parse(text: &str) -> Result<String, MisleadingExpression> {
    check_expression(text).map(|()| text.to_owned())
}
