//! Expands the generated tables into structs with the interface of the message crate's, so that they can replace those.
//!
//! A row is a field: its name, setter, type, default and versions, and whether it is ignorable. Encoding a field that
//! is not ignorable in a version that lacks it is an error, unless it has its default.

/// A message: `request KEY => its response, …` or `response, …`, then versions and fields.
macro_rules! message {
    (request $key:literal => $module:ident::$response:ident, $min:literal..=$max:literal, flexible $flexible:literal; $name:ident { $($rows:tt)* }) => {
        $crate::newer::macros::message_struct! { $name { $($rows)* } }
        $crate::newer::macros::message_impls! { $name, $min, $max, $flexible, 2, 1 }

        impl kafka_protocol::protocol::Request for $name {
            const KEY: i16 = $key;
            type Response = $module::$response;
        }
    };
    (response, $min:literal..=$max:literal, flexible $flexible:literal; $name:ident { $($rows:tt)* }) => {
        $crate::newer::macros::message_struct! { $name { $($rows)* } }
        $crate::newer::macros::message_impls! { $name, $min, $max, $flexible, 1, 0 }
    };
    (response, $min:literal..=$max:literal, flexible $flexible:literal, plain header; $name:ident { $($rows:tt)* }) => {
        $crate::newer::macros::message_struct! { $name { $($rows)* } }
        $crate::newer::macros::message_impls! { $name, $min, $max, $flexible, 0, 0 }
    };
}

/// The message crate's traits, for a top-level struct.
macro_rules! message_impls {
    ($name:ident, $min:literal, $max:literal, $flexible:literal, $flexible_header:literal, $plain_header:literal) => {
        impl $name {
            fn at(version: i16) -> anyhow::Result<$crate::newer::codec::At> {
                if !($min..=$max).contains(&version) {
                    anyhow::bail!("specified version not supported by this message type");
                }
                Ok($crate::newer::codec::At { version, flexible: version >= $flexible })
            }
        }

        impl kafka_protocol::protocol::Encodable for $name {
            fn encode<B: kafka_protocol::protocol::buf::ByteBufMut>(
                &self,
                buf: &mut B,
                version: i16,
            ) -> anyhow::Result<()> {
                $crate::newer::codec::Field::write(self, buf, Self::at(version)?)
            }

            fn compute_size(&self, version: i16) -> anyhow::Result<usize> {
                $crate::newer::codec::Field::size(self, Self::at(version)?)
            }
        }

        impl kafka_protocol::protocol::Decodable for $name {
            fn decode<B: kafka_protocol::protocol::buf::ByteBuf>(buf: &mut B, version: i16) -> anyhow::Result<Self> {
                $crate::newer::codec::Field::read(buf, Self::at(version)?)
            }
        }

        impl kafka_protocol::protocol::Message for $name {
            const VERSIONS: kafka_protocol::protocol::VersionRange =
                kafka_protocol::protocol::VersionRange { min: $min, max: $max };
            const DEPRECATED_VERSIONS: Option<kafka_protocol::protocol::VersionRange> = None;
        }

        impl kafka_protocol::protocol::HeaderVersion for $name {
            fn header_version(version: i16) -> i16 {
                if version >= $flexible { $flexible_header } else { $plain_header }
            }
        }
    };
}

/// A struct of a message, with its fields in wire order. Fields with a `#tag` come last, and are sent only if they
/// differ from their default.
macro_rules! message_struct {
    ($name:ident {
        $($field:ident, $with:ident: $type:ty = $default:expr, $min:literal..=$max:literal, $ignorable:literal;)*
        $(#$tag:literal $tagged:ident, $with_tagged:ident: $tagged_type:ty = $tagged_default:expr, $tagged_min:literal..=$tagged_max:literal, $tagged_ignorable:literal;)*
    }) => {
        #[derive(Debug, Clone, PartialEq)]
        pub struct $name {
            $(pub $field: $type,)*
            $(pub $tagged: $tagged_type,)*
            /// Tagged fields that this version does not know (KIP-482).
            pub unknown_tagged_fields: std::collections::BTreeMap<i32, bytes::Bytes>,
        }

        impl $name {
            $(
                #[must_use]
                pub fn $with(mut self, value: $type) -> Self {
                    self.$field = value;
                    self
                }
            )*
            $(
                #[must_use]
                pub fn $with_tagged(mut self, value: $tagged_type) -> Self {
                    self.$tagged = value;
                    self
                }
            )*

            /// The encoded tagged fields that differ from their defaults.
            fn tagged_fields(&self, at: $crate::newer::codec::At) -> anyhow::Result<$crate::newer::codec::Tagged<'_>> {
                let fields = $crate::newer::codec::Tagged::new(&self.unknown_tagged_fields, at);
                $(
                    let default: $tagged_type = $tagged_default;
                    let fields = if self.$tagged == default {
                        fields
                    } else if at.is_in($tagged_min, $tagged_max) {
                        fields.with($tag, &self.$tagged)?
                    } else {
                        $crate::newer::codec::check_absent($tagged_ignorable)?;
                        fields
                    };
                )*
                Ok(fields)
            }
        }

        impl Default for $name {
            fn default() -> Self {
                Self {
                    $($field: $default,)*
                    $($tagged: $tagged_default,)*
                    unknown_tagged_fields: std::collections::BTreeMap::new(),
                }
            }
        }

        impl $crate::newer::codec::Field for $name {
            fn write<B: kafka_protocol::protocol::buf::ByteBufMut>(
                &self,
                buf: &mut B,
                at: $crate::newer::codec::At,
            ) -> anyhow::Result<()> {
                $(
                    if at.is_in($min, $max) {
                        $crate::newer::codec::Field::write(&self.$field, buf, at)?;
                    } else {
                        let default: $type = $default;
                        $crate::newer::codec::check_absent($ignorable || self.$field == default)?;
                    }
                )*
                self.tagged_fields(at)?.write(buf)
            }

            fn size(&self, at: $crate::newer::codec::At) -> anyhow::Result<usize> {
                let mut size = 0;
                $(
                    if at.is_in($min, $max) {
                        size += $crate::newer::codec::Field::size(&self.$field, at)?;
                    } else {
                        let default: $type = $default;
                        $crate::newer::codec::check_absent($ignorable || self.$field == default)?;
                    }
                )*
                Ok(size + self.tagged_fields(at)?.size()?)
            }

            fn read<B: kafka_protocol::protocol::buf::ByteBuf>(
                buf: &mut B,
                at: $crate::newer::codec::At,
            ) -> anyhow::Result<Self> {
                $(
                    let $field = if at.is_in($min, $max) {
                        $crate::newer::codec::Field::read(buf, at)?
                    } else {
                        $default
                    };
                )*
                let unknown_tagged_fields = $crate::newer::codec::read_tagged(buf, at)?;
                $(
                    let (unknown_tagged_fields, found) =
                        $crate::newer::codec::take_tagged(unknown_tagged_fields, $tag, at.is_in($tagged_min, $tagged_max), at)?;
                    let $tagged = found.unwrap_or_else(|| $tagged_default);
                )*
                Ok(Self { $($field,)* $($tagged,)* unknown_tagged_fields })
            }
        }

        $crate::newer::codec::nullable_struct! { $name }
    };
}

pub(crate) use {message, message_impls, message_struct};
