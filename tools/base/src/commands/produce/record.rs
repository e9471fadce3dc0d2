//! One record, with the parts that the command line adds.

use std::sync::Once;

use thalweg_text::files::Record;

use super::Arguments;
use crate::encoding::Encoding;
use crate::failure::Failure;
use crate::progress;

pub(super) fn from_text(line: Vec<u8>, arguments: &Arguments) -> Result<Record, Failure> {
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
    Ok(with_options(key.map(decode).transpose()?, value.map(decode).transpose()?, arguments))
}

/// Completes a record of a CSV or JSON file.
pub(super) fn from_file(record: Record, arguments: &Arguments) -> Record {
    if arguments.json_lines {
        return match arguments.partition {
            Some(partition) => Record { partition: Some(partition), topic_partitions: None, ..record },
            None => record,
        };
    }
    if let Some(field) = arguments.key_field.as_ref().filter(|_| record.key.as_ref().is_some_and(Vec::is_empty)) {
        static WARNING: Once = Once::new();
        WARNING.call_once(|| {
            progress::note(format!("warning: `{field}` is empty in some records; compaction keeps only one of them"));
        });
    }
    let key = record.key.or_else(|| arguments.key.clone().map(String::into_bytes));
    Record { written: record.written, ..with_options(key, record.value, arguments) }
}

fn with_options(key: Option<Vec<u8>>, value: Option<Vec<u8>>, arguments: &Arguments) -> Record {
    let header = |(name, value): &(String, String)| (name.clone().into_bytes(), Some(value.clone().into_bytes()));
    let headers = arguments.header.iter().map(header).collect();
    Record { key, value, headers, partition: arguments.partition, ..Record::default() }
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
