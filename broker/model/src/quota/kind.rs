//! The kinds of client quotas. A kind is one row of the table and one arm of [`Kind::cost`].

use std::time::Duration;

use thalweg_protocol::messages::ApiKey;

macro_rules! kinds {
    ($($kind:ident = $key:literal, $unit:ident;)*) => {
        /// A kind of quota for users and client ids.
        #[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
        pub enum Kind {
            $(#[doc = $key] $kind,)*
        }

        impl Kind {
            pub const COUNT: usize = [$($key),*].len();
            pub const ALL: [Self; Self::COUNT] = [$(Self::$kind),*];

            /// The quota's name in Kafka's API and in metrics.
            pub const fn key(self) -> &'static str {
                match self {
                    $(Self::$kind => $key,)*
                }
            }

            pub const fn unit(self) -> Unit {
                match self {
                    $(Self::$kind => Unit::$unit,)*
                }
            }
        }
    };
}

kinds! {
    Produce = "producer_byte_rate", Bytes;
    Fetch = "consumer_byte_rate", Bytes;
    Request = "request_percentage", CorePercent;
    ControllerMutation = "controller_mutation_rate", Events;
}

/// The unit of a quota's value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Unit {
    /// Per second; a whole number.
    Bytes,
    /// Per second.
    Events,
    /// Percent of one core's time. Costs are in nanoseconds.
    CorePercent,
}

/// One use of the broker by a request. Every kind of quota sees each of them.
#[derive(Clone, Copy, Debug)]
pub enum Usage {
    Received {
        api: ApiKey,
        bytes: usize,
    },
    Fetched {
        bytes: usize,
    },
    Busy(Duration),
    /// Partitions created or deleted. A token bucket limits them instead of a rate (KIP-599).
    Mutated {
        partitions: usize,
    },
}

impl Kind {
    pub fn parse(key: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.key() == key)
    }

    /// The amount that `usage` counts against this quota, if any.
    pub fn cost(self, usage: Usage) -> Option<u64> {
        match (self, usage) {
            (Self::Produce, Usage::Received { api: ApiKey::Produce, bytes }) => Some(bytes as u64),
            (Self::Fetch, Usage::Fetched { bytes }) => Some(bytes as u64),
            (Self::Request, Usage::Busy(time)) => Some(u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)),
            (Self::ControllerMutation, Usage::Mutated { partitions }) => Some(partitions as u64),
            // No wildcard for the kind: another one must not compile without its cost.
            (Self::Produce | Self::Fetch | Self::Request | Self::ControllerMutation, _) => None,
        }
    }
}
