//! The schema of a row in the configuration tables: a key's name, valid values and effect.
//!
//! The rows are in [`super::tables`]. Parsing, describing, altering and the reference page all read them.

/// Kafka's `ConfigDef.Type`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ValueKind {
    /// `true` or `false`.
    Boolean,
    /// Any text.
    String,
    /// 32 bits, signed.
    Int,
    /// 16 bits, signed.
    Short,
    /// 64 bits, signed.
    Long,
    /// A floating point number.
    Double,
    /// Comma-separated values.
    List,
    /// The name of a Java class, which Thalweg cannot load.
    Class,
    /// A secret, hidden from clients and from the log.
    Password,
}

impl ValueKind {
    /// The type's number in DescribeConfigs (KIP-569, `DescribeConfigsResponse.ConfigType`).
    pub const fn wire_id(self) -> i8 {
        match self {
            Self::Boolean => 1,
            Self::String => 2,
            Self::Int => 3,
            Self::Short => 4,
            Self::Long => 5,
            Self::Double => 6,
            Self::List => 7,
            Self::Class => 8,
            Self::Password => 9,
        }
    }

    /// The type's name in Kafka's documentation and error messages.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Boolean => "boolean",
            Self::String => "string",
            Self::Int => "int",
            Self::Short => "short",
            Self::Long => "long",
            Self::Double => "double",
            Self::List => "list",
            Self::Class => "class",
            Self::Password => "password",
        }
    }
}

/// The value of a key that is not set.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DefaultValue {
    /// The same as Kafka's (or, for `thalweg.` keys, simply the default).
    Is(&'static str),
    /// No default: null, as in Kafka.
    Unset,
    /// A default that deliberately differs from Kafka's.
    Differs {
        /// Thalweg's default.
        ours: Option<&'static str>,
        /// Kafka's default; `None` if it is null or the key is required.
        kafka: Option<&'static str>,
        why: &'static str,
    },
}

impl DefaultValue {
    /// The default as text; `None` is Kafka's null.
    pub const fn text(self) -> Option<&'static str> {
        match self {
            Self::Is(text) => Some(text),
            Self::Unset => None,
            Self::Differs { ours, .. } => ours,
        }
    }
}

/// The allowed values of a [`ValueKind`].
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Check {
    /// Every value of its type.
    Any,
    /// A number with an inclusive minimum.
    AtLeast(i64),
    /// A number in an inclusive range.
    Between(i64, i64),
    /// A number in an inclusive range, or equal to the third value.
    BetweenOr(i64, i64, i64),
    /// A floating point number in an inclusive range.
    Fraction(f64, f64),
    /// One of these words (for a list: each element is one of them).
    OneOf(&'static [&'static str]),
    /// One of these words, ignoring case.
    OneOfAnyCase(&'static [&'static str]),
    /// Text or a list that is not empty.
    NonEmpty,
    /// `*`, or `partition:broker` pairs (Kafka's `ThrottledReplicaListValidator`).
    ThrottledReplicas,
}

/// Kafka's `ConfigDef.Importance`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Importance {
    /// Review before production.
    High,
    /// Review when tuning.
    Medium,
    /// Rarely touched.
    Low,
}

impl Importance {
    /// Kafka's name for the level.
    pub const fn name(self) -> &'static str {
        match self {
            Self::High => "high",
            Self::Medium => "medium",
            Self::Low => "low",
        }
    }
}

/// KIP-226: whether a running broker's value can be altered.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum UpdateMode {
    /// Only by a restart.
    ReadOnly,
    /// For one broker.
    PerBroker,
    /// For one broker, or as the default of all brokers.
    ClusterWide,
}

impl UpdateMode {
    /// The name in Kafka's `dynamicConfigUpdateModes`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::ReadOnly => "read-only",
            Self::PerBroker => "per-broker",
            Self::ClusterWide => "cluster-wide",
        }
    }
}

/// The effect of a key in Thalweg.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Use {
    /// Implemented as documented.
    Used,
    /// Stored and described, but ignored. The reason is logged once when the key is set.
    NoEffect(&'static str),
    /// Not implemented, and unsafe to ignore. Only the default, an empty value or `false` is accepted.
    Refused(&'static str),
}

/// One row.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct ConfigKey {
    pub name: &'static str,
    pub kind: ValueKind,
    pub default: DefaultValue,
    pub check: Check,
    /// Kafka's importance.
    pub importance: Importance,
    /// Whether it can be altered at run time.
    pub mode: UpdateMode,
    pub usage: Use,
    /// Undocumented in Kafka: accepted, omitted from the reference page, and described to clients only if set.
    pub internal: bool,
    /// The help text.
    pub doc: &'static str,
}

impl ConfigKey {
    /// Whether the value must be kept out of responses and logs.
    pub const fn is_sensitive(&self) -> bool {
        matches!(self.kind, ValueKind::Password)
    }

    /// Whether a [`Use::Refused`] row accepts this value: the default, an empty value or `false`.
    pub fn is_harmless(&self, value: &str) -> bool {
        let value = value.trim();
        value.is_empty() || value.eq_ignore_ascii_case("false") || self.default.text() == Some(value)
    }

    /// Whether APPEND and SUBTRACT make sense.
    pub const fn is_list(&self) -> bool {
        matches!(self.kind, ValueKind::List)
    }
}

/// Defines table rows: `name: type = default, valid values, importance, update mode, use; help`.
#[macro_export]
macro_rules! config_keys {
    ($($name:literal: $kind:ident = $default:expr, $check:expr, $importance:ident, $mode:ident, $usage:expr; $doc:literal)*) => {
        $crate::config::schema::keys!(internal = false; $($name: $kind = $default, $check, $importance, $mode, $usage; $doc)*)
    };
    (internal = $internal:literal; $($name:literal: $kind:ident = $default:expr, $check:expr, $importance:ident, $mode:ident, $usage:expr; $doc:literal)*) => {
        &[$($crate::config::schema::ConfigKey {
            name: $name,
            kind: $crate::config::schema::ValueKind::$kind,
            default: $default,
            check: $check,
            importance: $crate::config::schema::Importance::$importance,
            mode: $crate::config::schema::UpdateMode::$mode,
            usage: $usage,
            internal: $internal,
            doc: $doc,
        }),*]
    };
}
pub use config_keys as keys;
