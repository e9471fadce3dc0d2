//! The name that a connection goes by.

use std::fmt;

/// Kafka's `KafkaPrincipal`: `User:alice`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Principal {
    /// `User`, as everything that this broker authenticates is; rules may name other kinds.
    pub kind: String,
    pub name: String,
}

impl Principal {
    pub const USER: &'static str = "User";

    pub fn user(name: impl Into<String>) -> Self {
        Self { kind: Self::USER.to_owned(), name: name.into() }
    }

    /// Of a connection that proved nothing.
    pub fn anonymous() -> Self {
        Self::user("ANONYMOUS")
    }

    /// `User:*`, which rules have for whoever it may be.
    pub fn everybody() -> Self {
        Self::user("*")
    }

    pub fn is_everybody(&self) -> bool {
        self.kind == Self::USER && self.name == "*"
    }

    /// Reads `kind:name`; the name may have further colons. `None` if there is no colon or nothing before it.
    pub fn parse(text: &str) -> Option<Self> {
        let (kind, name) = text.split_once(':')?;
        (!kind.is_empty()).then(|| Self { kind: kind.to_owned(), name: name.to_owned() })
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.kind, self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_principal_is_read_as_it_is_written() {
        let distinguished = Principal::user("CN=a,O=b:c");
        assert_eq!(distinguished.to_string(), "User:CN=a,O=b:c");
        assert_eq!(Principal::parse("User:CN=a,O=b:c"), Some(distinguished));
        assert_eq!([Principal::parse("alice"), Principal::parse(":alice")], [None, None]);
    }
}
