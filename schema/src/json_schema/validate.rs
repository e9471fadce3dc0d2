//! Checks documents against a schema, with the `jsonschema` crate.
//!
//! `format`, `contentEncoding` and `contentMediaType` are annotations in every draft. Nothing is fetched.

use std::sync::{Mutex, PoisonError};

use jsonschema::error::ValidationErrorKind;
use jsonschema::{PatternCache, PatternOptions, PatternSyntax, Registry, ValidationError};
use serde_json::Value;

use super::dialect::Dialect;
use super::instance::ExactJson;
use super::numbers;
use super::standard::{self, COMPLAINT, Standard};
use crate::error::misfit;
use crate::json::Json;
use crate::limits::PATTERN_COMPILED_BYTES_MAX;
use crate::{Error, Result};

/// The states that one pattern keeps from its matches.
const PATTERN_CACHE_BYTES_MAX: usize = 256 << 10;
/// This many schemas in a row share their compiled patterns. The library's cache drops none by itself.
const SHARING_SCHEMAS_MAX: usize = 1024;

pub(super) struct Validator(jsonschema::Validator<ExactJson>);

impl Validator {
    pub(super) fn compile(document: &Json, imports: &[(String, Json)]) -> Result<Self> {
        let compile = |dialect| Self::compile_as(document, imports, dialect);
        compile(Dialect::EcmaScript).or_else(|error| compile(Dialect::Java).or(Err(error)))
    }

    fn compile_as(document: &Json, imports: &[(String, Json)], dialect: Dialect) -> Result<Self> {
        let unchecked = |error: &dyn std::fmt::Display| Error::Unchecked(format!("{:.300}", error.to_string()));
        let Standard { root, documents } =
            standard::standardize(document, imports, dialect).map_err(|error| unchecked(&error))?;
        let registry = Registry::new()
            .extend(documents)
            .and_then(|documents| documents.prepare())
            .map_err(|error| unchecked(&error))?;

        let syntax = match dialect {
            Dialect::EcmaScript => PatternSyntax::Ecma262,
            Dialect::Java => PatternSyntax::Engine,
        };
        let limits = PatternOptions::fancy_regex()
            .size_limit(PATTERN_COMPILED_BYTES_MAX)
            .dfa_size_limit(PATTERN_CACHE_BYTES_MAX);
        jsonschema::options_for::<ExactJson>()
            .offline()
            .with_registry(&registry)
            .with_keyword(numbers::KEYWORD, numbers::compile)
            .should_validate_formats(false)
            .with_pattern_options(limits.syntax(syntax))
            .with_pattern_cache(shared_patterns())
            .build(&root)
            .map(Self)
            .map_err(|error| unchecked(&error))
    }

    pub(super) fn check(&self, document: &Json) -> Result<()> {
        if document.has_number(|number| number.as_str().contains(['e', 'E']) && number.digits().is_none()) {
            return Err(misfit!("a number's exponent has more than 32 bits"));
        }
        if self.0.is_valid(document) {
            return Ok(());
        }
        Err(self.0.validate(document).err().map_or_else(|| misfit!("it does not fit"), |error| reason(&error)))
    }
}

fn reason(error: &ValidationError<'_>) -> Error {
    let value = match &**error.instance() {
        Value::Array(_) => "an array".to_owned(),
        Value::Object(_) => "an object".to_owned(),
        Value::String(text) => Json::from(text.as_str()).brief(),
        scalar => scalar.to_string(),
    };
    let place = error.instance_path().as_str();
    let separator = if place.is_empty() { "" } else { ": " };
    let complaint = match error.kind() {
        ValidationErrorKind::Not { schema } => {
            format!("{value} {}", schema.get(COMPLAINT).and_then(Value::as_str).unwrap_or("fits the schema under not"))
        }
        _ => error.masked_with(value).to_string(),
    };
    let located = format!("{place:.300}{separator}{complaint:.300}");
    match error.kind() {
        ValidationErrorKind::BacktrackLimitExceeded { .. } | ValidationErrorKind::Referencing(_) => {
            Error::Unchecked(located)
        }
        ValidationErrorKind::Required { property: Value::String(name) } => {
            misfit!("{place:.300}/{name:.80}: the required property is missing")
        }
        _ => Error::Payload(located),
    }
}

/// The versions of a subject mostly have the same patterns.
fn shared_patterns() -> PatternCache {
    #[derive(Default)]
    struct Shared {
        patterns: PatternCache,
        schemas: usize,
    }
    static SHARED: Mutex<Option<Shared>> = Mutex::new(None);

    let mut shared = SHARED.lock().unwrap_or_else(PoisonError::into_inner);
    shared.take_if(|shared| shared.schemas == SHARING_SCHEMAS_MAX);
    let shared = shared.get_or_insert_default();
    shared.schemas += 1;
    shared.patterns.clone()
}
