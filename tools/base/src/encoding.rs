//! The option `--bytes`.

use clap::ValueEnum;
pub use thalweg_text::encoding::{base64, from_base64, from_hex, hex};

/// The encoding of keys and values in input and output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Default)]
pub enum Encoding {
    /// Plain text
    #[default]
    Text,
    /// Base64
    Base64,
    /// Hexadecimal
    Hex,
}

impl Encoding {
    pub fn encode(self, bytes: &[u8]) -> Vec<u8> {
        match self {
            Self::Text => bytes.to_vec(),
            Self::Base64 => base64(bytes).into_bytes(),
            Self::Hex => hex(bytes).into_bytes(),
        }
    }

    /// `None` when the text is not in this encoding.
    pub fn decode(self, text: &[u8]) -> Option<Vec<u8>> {
        match self {
            Self::Text => Some(text.to_vec()),
            Self::Base64 => from_base64(text),
            Self::Hex => from_hex(text),
        }
    }
}
