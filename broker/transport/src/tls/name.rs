//! Formats a certificate's subject as Kafka does, with the RFC 2253 dialect of Java's `X500Principal.getName()`.

use std::fmt::Write as _;

use x509_parser::asn1_rs::{Tag, ToDer as _};
use x509_parser::prelude::{FromDer as _, X509Certificate};
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

/// The attributes with RFC 2253 keywords. Others are written as OIDs.
const KEYWORDS: &[(&str, &str)] = &[
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

/// The certificate's subject; `None` if it is unreadable.
pub(super) fn subject_of(certificate: &[u8]) -> Option<String> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    written(certificate.subject())
}

/// The last part of the name comes first.
fn written(name: &X509Name<'_>) -> Option<String> {
    let mut parts = Vec::new();
    for part in name.iter() {
        let attributes: Option<Vec<_>> = part.iter().map(attribute).collect();
        parts.push(attributes?.join("+"));
    }
    parts.reverse();
    Some(parts.join(","))
}

fn attribute(attribute: &AttributeTypeAndValue<'_>) -> Option<String> {
    let number = attribute.attr_type().to_id_string();
    let value = attribute.attr_value();
    let is_text = matches!(
        value.tag(),
        Tag::Utf8String | Tag::PrintableString | Tag::Ia5String | Tag::T61String | Tag::GeneralString
    );
    match KEYWORDS.iter().find(|(of, _)| *of == number) {
        Some((_, keyword)) if is_text => Some(format!("{keyword}={}", escaped(&String::from_utf8_lossy(value.data)))),
        keyword => {
            let mut text = format!("{}=#", keyword.map_or(number.as_str(), |(_, keyword)| keyword));
            for byte in value.to_der_vec().ok()? {
                let _ = write!(text, "{byte:02x}");
            }
            Some(text)
        }
    }
}

fn escaped(value: &str) -> String {
    let mut text = String::with_capacity(value.len());
    // Only leading and trailing spaces are escaped.
    let first = value.len() - value.trim_start_matches(' ').len();
    let last = value.trim_end_matches(' ').len();
    for (at, c) in value.char_indices() {
        match c {
            '\0' => text.push_str("\\00"),
            ',' | '=' | '+' | '<' | '>' | '#' | ';' | '"' | '\\' => text.extend(['\\', c]),
            ' ' if at < first || at >= last => text.push_str("\\ "),
            c => text.push(c),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::tls::stores;

    /// What Java 17 says of a certificate that has a bit of everything.
    #[test]
    fn a_name_is_written_as_java_writes_it() {
        let certificates = stores::certificates(include_str!("testdata/names.pem")).unwrap();
        let names: Vec<_> = certificates.iter().map(|certificate| subject_of(certificate).unwrap()).collect();
        let expected = [
            r##"STREET=Str 1,2.5.4.12=#0c0154,2.5.4.4=#0c0153,CN=Jürgen,1.2.840.113549.1.9.1=#16056140622e63,DC=x,UID=u1,O=A \"B\" \\ \<c\>\;\#\=,L=X+ST=Bad\,en,C=DE"##,
            r"CN=\#a\, b",
        ];
        assert_eq!(names, expected);
    }

    #[test]
    fn spaces_count_at_the_ends() {
        assert_eq!(escaped("  a b "), r"\ \ a b\ ");
        assert_eq!([escaped(""), escaped(" ")], ["", r"\ "]);
    }
}
