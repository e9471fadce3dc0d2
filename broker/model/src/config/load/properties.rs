//! The origin of settings. Files use Java's properties syntax.

use std::fmt;

pub use thalweg_protocol::java_text::{Property, parse};

/// The location of a setting. Errors and warnings begin with it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Origin {
    /// A line of the properties file, counted from 1.
    Line {
        /// The file, as it was given on the command line.
        file: String,
        /// The line on which the key begins.
        line: usize,
    },
    /// The name of an environment variable.
    Variable(String),
    /// `--override key=value`.
    Override,
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Line { file, line } => write!(f, "{file}:{line}"),
            Self::Variable(name) => f.write_str(name),
            Self::Override => f.write_str("override"),
        }
    }
}
