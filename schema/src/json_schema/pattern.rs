//! The regular expressions of `pattern` and `patternProperties`, for comparisons of schemas.

use std::sync::{Arc, OnceLock};

use regex_syntax::ast::ErrorKind;

use super::validate::Validator;
use crate::error::invalid;
use crate::json::Json;
use crate::{Error, Result};

/// Longer patterns are stored without a check of their syntax.
const SOURCE_BYTES_MAX: usize = 8192;

#[derive(Clone)]
pub(super) struct Pattern {
    pub(super) source: Arc<str>,
    compiled: Arc<OnceLock<Result<Validator>>>,
}

impl Pattern {
    /// Refuses only what is wrong in every dialect.
    pub(super) fn new(source: &str) -> Result<Self> {
        let is_short = source.len() <= SOURCE_BYTES_MAX;
        // Java and ECMAScript differ from Rust in `\Q…\E`, and in a `[` within a class.
        let is_comparable =
            is_short && !source.contains("\\Q") && source.matches('[').count() <= 1 + source.matches(']').count();
        if is_comparable
            && let Err(error) = regex_syntax::ast::parse::Parser::new().parse(source)
            && let ErrorKind::GroupUnclosed
            | ErrorKind::GroupUnopened
            | ErrorKind::ClassUnclosed
            | ErrorKind::ClassRangeInvalid
            | ErrorKind::RepetitionCountInvalid
            | ErrorKind::EscapeUnexpectedEof
            | ErrorKind::RepetitionMissing = error.kind()
        {
            return Err(invalid!("the pattern {source:.200} is no regular expression: {}", error.kind()));
        }
        Ok(Self { source: source.into(), compiled: Arc::default() })
    }

    pub(super) fn matches(&self, text: &str) -> Result<bool> {
        let compile = || Validator::compile(&Json::object([("pattern", (*self.source).into())]), &[]);
        match self.compiled.get_or_init(compile).as_ref().map_err(Error::clone)?.check(&text.into()) {
            Err(Error::Payload(_)) => Ok(false),
            checked => checked.map(|()| true),
        }
    }
}
