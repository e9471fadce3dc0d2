//! Reads a broker setting as a number, a text or a list. `build.rs` and the services put the values together.

use std::path::PathBuf;
use std::time::Duration;

use super::layers::BrokerLayers;
use super::listeners::invalid;
use super::value::{InvalidValue, Value};

pub(super) type Built<T> = Result<T, InvalidValue>;

/// Reads rows of the broker table. A missing key or a wrong type is a bug in the caller, and panics.
pub struct Reader<'a> {
    pub(super) layers: &'a BrokerLayers,
}

impl Reader<'_> {
    pub(super) fn value(&self, name: &str) -> Built<Option<Value>> {
        let Some(key) = self.layers.table.key(name) else { panic!("{name} is not in the table of broker settings") };
        self.layers.value(key)
    }

    pub(super) fn integer(&self, name: &str) -> Built<i64> {
        match self.value(name)? {
            Some(Value::Integer(number)) => Ok(number),
            other => panic!("{name} is not a number in the table: {other:?}"),
        }
    }

    pub(super) fn double(&self, name: &str) -> Built<f64> {
        match self.value(name)? {
            Some(Value::Double(number)) => Ok(number),
            other => panic!("{name} is not a fraction in the table: {other:?}"),
        }
    }

    pub(super) fn int(&self, name: &str) -> Built<i32> {
        let number = self.integer(name)?;
        Ok(i32::try_from(number).unwrap_or(if number < 0 { i32::MIN } else { i32::MAX }))
    }

    /// Negative counts as zero.
    pub fn size(&self, name: &str) -> Built<usize> {
        self.integer(name).map(|number| usize::try_from(number).unwrap_or(0))
    }

    /// Zero or negative counts as "not set".
    pub(super) fn positive(&self, name: &str) -> Built<Option<usize>> {
        Ok(Some(self.size(name)?).filter(|size| *size > 0))
    }

    /// Bytes, rounded up to whole blocks of 4 KiB.
    pub(super) fn blocks(&self, name: &str) -> Built<u64> {
        self.integer(name).map(|bytes| u64::try_from(bytes).unwrap_or(0).next_multiple_of(4096))
    }

    /// Negative is forever.
    pub fn millis(&self, name: &str) -> Built<Duration> {
        Ok(self.optional_millis(name)?.unwrap_or(Duration::MAX))
    }

    /// Negative counts as "not set".
    pub fn optional_millis(&self, name: &str) -> Built<Option<Duration>> {
        Ok(u64::try_from(self.integer(name)?).ok().map(Duration::from_millis))
    }

    pub fn boolean(&self, name: &str) -> Built<bool> {
        match self.value(name)? {
            Some(Value::Boolean(value)) => Ok(value),
            other => panic!("{name} is not a boolean in the table: {other:?}"),
        }
    }

    pub fn optional_text(&self, name: &str) -> Built<Option<String>> {
        match self.value(name)? {
            None => Ok(None),
            Some(Value::Text(text)) => Ok(Some(text)),
            other => panic!("{name} is not text in the table: {other:?}"),
        }
    }

    pub fn optional_file(&self, name: &str) -> Built<Option<PathBuf>> {
        Ok(self.optional_text(name)?.filter(|file| !file.is_empty()).map(PathBuf::from))
    }

    pub fn optional_url(&self, name: &str) -> Built<Option<String>> {
        match self.optional_text(name)?.filter(|url| !url.is_empty()) {
            Some(url) if !url.starts_with("http://") && !url.starts_with("https://") => {
                Err(invalid(name, &url, "a URL that begins with http:// or https://".to_owned()))
            }
            url => Ok(url),
        }
    }

    pub(super) fn optional_list(&self, name: &str) -> Built<Option<Vec<String>>> {
        match self.value(name)? {
            None => Ok(None),
            Some(Value::List(list)) => Ok(Some(list)),
            other => panic!("{name} is not a list in the table: {other:?}"),
        }
    }

    pub fn list(&self, name: &str) -> Built<Vec<String>> {
        self.optional_list(name).map(Option::unwrap_or_default)
    }

    pub(super) fn optional_size(&self, name: &str) -> Built<Option<usize>> {
        match self.value(name)? {
            Some(Value::Integer(bytes)) => Ok(Some(usize::try_from(bytes).unwrap_or(usize::MAX))),
            _ => Ok(None),
        }
    }
}
