//! Encodes and decodes base64 (RFC 4648, with padding) and hexadecimal.

use base64::Engine as _;
use base64::alphabet::STANDARD;
use base64::engine::general_purpose::{GeneralPurpose, PAD};

/// Other programs may leave bits set in the last character.
const BASE64: GeneralPurpose = GeneralPurpose::new(&STANDARD, PAD.with_decode_allow_trailing_bits(true));

pub fn base64(bytes: &[u8]) -> String {
    BASE64.encode(bytes)
}

pub fn from_base64(text: &[u8]) -> Option<Vec<u8>> {
    BASE64.decode(text).ok()
}

pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

pub fn from_hex(text: &[u8]) -> Option<Vec<u8>> {
    if !text.len().is_multiple_of(2) {
        return None;
    }
    let digit = |letter: &u8| char::from(*letter).to_digit(16);
    let (pairs, _) = text.as_chunks();
    pairs.iter().map(|[high, low]| u8::try_from(digit(high)? << 4 | digit(low)?).ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::{base64, from_base64, from_hex, hex};

    #[test]
    fn every_byte_comes_back() {
        let all: Vec<u8> = (0..=255).collect();
        assert_eq!(from_base64(base64(&all).as_bytes()), Some(all.clone()));
        assert_eq!(from_hex(hex(&all).as_bytes()), Some(all));
    }

    #[test]
    fn what_is_not_encoded_is_refused() {
        for text in ["Zg=", "Z===", "Zg==Zg==", "Zm9*", "Z", "===="] {
            assert_eq!(from_base64(text.as_bytes()), None, "{text}");
        }
        for text in ["0", "0g", "zz"] {
            assert_eq!(from_hex(text.as_bytes()), None, "{text}");
        }
    }
}
