//! The messages of `google/protobuf/descriptor.proto`. Options stay encoded, since `prost-types` drops extensions.

pub(super) const TYPE_GROUP: i32 = 10;
pub(super) const TYPE_MESSAGE: i32 = 11;
pub(super) const TYPE_ENUM: i32 = 14;

#[derive(prost::Message)]
pub(super) struct FileProto {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    #[prost(string, tag = "2")]
    pub(super) package: String,
    #[prost(string, repeated, tag = "3")]
    pub(super) dependencies: Vec<String>,
    #[prost(message, repeated, tag = "4")]
    pub(super) messages: Vec<MessageProto>,
    #[prost(message, repeated, tag = "5")]
    pub(super) enums: Vec<EnumProto>,
    #[prost(message, repeated, tag = "6")]
    pub(super) services: Vec<ServiceProto>,
    #[prost(message, repeated, tag = "7")]
    pub(super) extensions: Vec<FieldProto>,
    #[prost(bytes, tag = "8")]
    pub(super) options: Vec<u8>,
    #[prost(int32, repeated, packed = "false", tag = "10")]
    pub(super) public_dependencies: Vec<i32>,
    #[prost(int32, repeated, packed = "false", tag = "11")]
    pub(super) weak_dependencies: Vec<i32>,
    #[prost(string, tag = "12")]
    pub(super) syntax: String,
}

#[derive(prost::Message)]
pub(super) struct MessageProto {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    #[prost(message, repeated, tag = "2")]
    pub(super) fields: Vec<FieldProto>,
    #[prost(message, repeated, tag = "3")]
    pub(super) messages: Vec<MessageProto>,
    #[prost(message, repeated, tag = "4")]
    pub(super) enums: Vec<EnumProto>,
    #[prost(message, repeated, tag = "5")]
    pub(super) extension_ranges: Vec<RangeProto>,
    #[prost(message, repeated, tag = "6")]
    pub(super) extensions: Vec<FieldProto>,
    #[prost(bytes, tag = "7")]
    pub(super) options: Vec<u8>,
    #[prost(message, repeated, tag = "8")]
    pub(super) oneofs: Vec<OneofProto>,
    #[prost(message, repeated, tag = "9")]
    pub(super) reserved_ranges: Vec<RangeProto>,
    #[prost(string, repeated, tag = "10")]
    pub(super) reserved_names: Vec<String>,
}

/// The end is exclusive in a message, and inclusive in an enum.
#[derive(prost::Message)]
pub(super) struct RangeProto {
    #[prost(int32, required, tag = "1")]
    pub(super) start: i32,
    #[prost(int32, required, tag = "2")]
    pub(super) end: i32,
}

#[derive(prost::Message)]
pub(super) struct FieldProto {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    #[prost(string, tag = "2")]
    pub(super) extended: String,
    #[prost(int32, required, tag = "3")]
    pub(super) number: i32,
    #[prost(int32, tag = "4")]
    pub(super) label: i32,
    #[prost(int32, tag = "5")]
    pub(super) kind: i32,
    #[prost(string, tag = "6")]
    pub(super) type_name: String,
    #[prost(string, optional, tag = "7")]
    pub(super) default_text: Option<String>,
    #[prost(bytes, tag = "8")]
    pub(super) options: Vec<u8>,
    #[prost(int32, optional, tag = "9")]
    pub(super) oneof: Option<i32>,
    #[prost(string, optional, tag = "10")]
    pub(super) json_name: Option<String>,
    #[prost(bool, tag = "17")]
    pub(super) is_proto3_optional: bool,
}

#[derive(prost::Message)]
pub(super) struct OneofProto {
    #[prost(string, tag = "1")]
    pub(super) name: String,
}

#[derive(prost::Message)]
pub(super) struct EnumProto {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    #[prost(message, repeated, tag = "2")]
    pub(super) constants: Vec<ConstantProto>,
    #[prost(bytes, tag = "3")]
    pub(super) options: Vec<u8>,
    #[prost(message, repeated, tag = "4")]
    pub(super) reserved_ranges: Vec<RangeProto>,
    #[prost(string, repeated, tag = "5")]
    pub(super) reserved_names: Vec<String>,
}

#[derive(prost::Message)]
pub(super) struct ConstantProto {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    #[prost(int32, required, tag = "2")]
    pub(super) number: i32,
    #[prost(bytes, tag = "3")]
    pub(super) options: Vec<u8>,
}

#[derive(prost::Message)]
pub(super) struct ServiceProto {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    #[prost(message, repeated, tag = "2")]
    pub(super) methods: Vec<MethodProto>,
    #[prost(bytes, tag = "3")]
    pub(super) options: Vec<u8>,
}

#[derive(prost::Message)]
pub(super) struct MethodProto {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    #[prost(string, tag = "2")]
    pub(super) request: String,
    #[prost(string, tag = "3")]
    pub(super) response: String,
    #[prost(bytes, tag = "4")]
    pub(super) options: Vec<u8>,
    #[prost(bool, tag = "5")]
    pub(super) streams_requests: bool,
    #[prost(bool, tag = "6")]
    pub(super) streams_responses: bool,
}
