//! One record, with the parts that the command line adds.

use std::sync::Once;

use super::Arguments;
use crate::encoding::Encoding;
use crate::failure::Failure;
use crate::progress;

pub(super) type Header = (Vec<u8>, Option<Vec<u8>>);

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) key: Option<Vec<u8>>,
    pub(super) value: Option<Vec<u8>>,
    pub(super) headers: Vec<Header>,
    pub(super) partition: Option<i32>,
    pub(super) timestamp: Option<i64>,
}

impl Record {
    pub(super) fn size_bytes(&self) -> u64 {
        let length = |bytes: &Option<Vec<u8>>| bytes.as_ref().map_or(0, |bytes| bytes.len() as u64);
        length(&self.key) + length(&self.value)
    }

    pub(super) fn from_text(line: Vec<u8>, arguments: &Arguments) -> Result<Self, Failure> {
        let (key, value) = match &arguments.key_separator {
            Some(separator) => split(&line, separator.as_bytes())
                .map(|(key, value)| (Some(key.to_vec()), value.to_vec()))
                .ok_or_else(|| {
                    Failure::new(format!("there is no key separator `{separator}`"))
                        .hint("-K needs KEY, the separator and VALUE on every line; --csv reads a spreadsheet's file")
                })?,
            None => (arguments.key.clone().map(String::into_bytes), line),
        };
        let decode = |bytes: Vec<u8>| match arguments.bytes {
            Encoding::Text => Ok(bytes),
            encoding => encoding.decode(&bytes).ok_or_else(|| {
                Failure::new(format!("this is not {encoding:?}").to_lowercase()).hint("--bytes covers keys and values")
            }),
        };
        let value = (!value.is_empty() || !arguments.empty_is_null).then_some(value);
        Ok(Self::new(key.map(decode).transpose()?, value.map(decode).transpose()?, arguments))
    }

    /// A record whose value is a JSON object. `--key-field` selects its key from `fields`.
    pub(super) fn from_object<'a>(
        json: String,
        fields: impl Iterator<Item = (&'a str, Option<Vec<u8>>)> + Clone,
        arguments: &Arguments,
    ) -> Result<Self, Failure> {
        let key = match &arguments.key_field {
            None => arguments.key.clone().map(String::into_bytes),
            Some(wanted) => fields.clone().find(|(name, _)| name == wanted).map(|(_, key)| key).ok_or_else(|| {
                let names: Vec<_> = fields.map(|(name, _)| name).collect();
                Failure::new(format!("there is no field `{wanted}`")).hint(format!("it has: {}", names.join(", ")))
            })?,
        };
        if let Some(field) = arguments.key_field.as_ref().filter(|_| key.as_ref().is_some_and(Vec::is_empty)) {
            static WARNING: Once = Once::new();
            WARNING.call_once(|| {
                progress::note(format!(
                    "warning: `{field}` is empty in some records; compaction keeps only one of them"
                ));
            });
        }
        Ok(Self::new(key, Some(json.into_bytes()), arguments))
    }

    fn new(key: Option<Vec<u8>>, value: Option<Vec<u8>>, arguments: &Arguments) -> Self {
        let header = |(name, value): &(String, String)| (name.clone().into_bytes(), Some(value.clone().into_bytes()));
        let headers = arguments.header.iter().map(header).collect();
        Self { key, value, headers, partition: arguments.partition, timestamp: arguments.timestamp }
    }
}

fn split<'a>(line: &'a [u8], separator: &[u8]) -> Option<(&'a [u8], &'a [u8])> {
    let at = line.windows(separator.len()).position(|window| window == separator)?;
    Some((line.get(..at)?, line.get(at + separator.len()..)?))
}

#[cfg(test)]
mod tests {
    use super::split;

    #[test]
    fn a_line_splits_at_the_first_separator() {
        assert_eq!(split(b"a::b::c", b"::"), Some((&b"a"[..], &b"b::c"[..])));
        assert_eq!(split(b"abc", b":"), None);
        assert_eq!(split(b"", b":"), None);
    }
}
