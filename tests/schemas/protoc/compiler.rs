//! `protoc` at work on one file, and the meaning of its descriptors.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::process::Command;

use prost::Message as _;
use prost_reflect::prost_types::{FileDescriptorProto, FileDescriptorSet};
use prost_reflect::{DescriptorPool, DynamicMessage, EnumDescriptor, FileDescriptor, MessageDescriptor};
use thalweg_schema::Import;
use thalweg_testkit::scratch_dir;

use crate::run;

/// The name that a serialized schema has.
const PATH: &str = "default";

pub(super) struct Compiled {
    folder: tempfile::TempDir,
    /// The file after its imports.
    set: Vec<u8>,
    pub(super) file: FileDescriptor,
}

fn protoc(folder: &tempfile::TempDir, arguments: &[&str], input: &[u8]) -> Result<Vec<u8>, String> {
    let path = folder.path().join("input");
    fs::write(&path, input).unwrap();
    run(Command::new("protoc").current_dir(folder).args(arguments).arg(PATH).stdin(File::open(path).unwrap()))
}

impl Compiled {
    pub(super) fn of_text(text: &str, imports: &[Import<'_>]) -> Result<Self, String> {
        let folder = scratch_dir();
        for Import { name, text } in imports.iter().chain([&Import { name: PATH, text }]) {
            fs::write(folder.path().join(name), text).unwrap();
        }
        Self::in_folder(folder, &[], &[])
    }

    /// `protoc` checks a descriptor of the same file, and resolves its names.
    pub(super) fn relinked(&self, descriptor: &[u8]) -> Result<Self, String> {
        let mut set = FileDescriptorSet::decode(self.set.as_slice()).unwrap();
        *set.file.last_mut().unwrap() = FileDescriptorProto::decode(descriptor).unwrap();
        Self::in_folder(scratch_dir(), &["--descriptor_set_in=input"], &set.encode_to_vec())
    }

    fn in_folder(folder: tempfile::TempDir, source: &[&str], input: &[u8]) -> Result<Self, String> {
        protoc(&folder, &[source, &["--include_imports", "--descriptor_set_out=set"]].concat(), input)?;
        let set = fs::read(folder.path().join("set")).unwrap();
        let pool = DescriptorPool::decode(set.as_slice()).map_err(|error| error.to_string())?;
        let file = pool.get_file_by_name(PATH).unwrap();
        Ok(Self { folder, set, file })
    }

    /// From the text format to a payload.
    pub(super) fn encode(&self, message: &str, text: &str) -> Vec<u8> {
        protoc(&self.folder, &[&format!("--encode={message}")], text.as_bytes()).unwrap()
    }

    pub(super) fn decode(&self, message: &str, payload: &[u8]) -> Result<String, String> {
        protoc(&self.folder, &[&format!("--decode={message}")], payload).map(|text| String::from_utf8(text).unwrap())
    }

    /// A line for each declaration and each option. Of all orders only that of the file's messages counts.
    pub(super) fn facts(&self) -> BTreeSet<String> {
        let (file, proto) = (&self.file, self.file.file_descriptor_proto());
        let mut facts = Facts::default();
        facts.add("file", (proto.package(), proto.syntax()), file.options());
        facts.list("file", "import", &proto.dependency);
        facts.list("file", "public import", file.public_dependencies().map(|import| import.name().to_owned()));
        facts.list("file", "message", proto.message_type.iter().map(|message| message.name()).enumerate());
        file.messages().for_each(|message| facts.message(&message));
        file.enums().for_each(|one| facts.enumeration(&one));
        for one in file.parent_pool().all_extensions().filter(|one| one.parent_file() == *file) {
            let proto = one.field_descriptor_proto();
            let fact = (proto.extendee(), one.number(), proto.label(), proto.r#type(), proto.type_name());
            facts.add(one.full_name(), (fact, &proto.default_value), one.options());
        }
        for service in file.services() {
            facts.add(service.full_name(), "service", service.options());
            for one in service.methods() {
                let proto = one.method_descriptor_proto();
                let fact =
                    (proto.client_streaming(), proto.input_type(), proto.server_streaming(), proto.output_type());
                facts.add(one.full_name(), fact, one.options());
            }
        }
        facts.0
    }
}

#[derive(Default)]
struct Facts(BTreeSet<String>);

impl Facts {
    /// An extension's name stands in brackets.
    fn add(&mut self, name: &str, fact: impl std::fmt::Debug, options: DynamicMessage) {
        self.0.insert(format!("{name}: {fact:?}"));
        let options = serde_json::to_value(options).unwrap();
        self.0
            .extend(options.as_object().unwrap().iter().map(|(key, value)| format!("{name}: option {key} = {value}")));
    }

    fn list(&mut self, name: &str, kind: &str, items: impl IntoIterator<Item: std::fmt::Debug>) {
        self.0.extend(items.into_iter().map(|item| format!("{name}: {kind} {item:?}")));
    }

    fn message(&mut self, message: &MessageDescriptor) {
        let name = message.full_name();
        self.add(name, "message", message.options());
        self.list(name, "reserved", message.reserved_ranges());
        self.list(name, "reserved", message.reserved_names());
        self.list(name, "extensions", message.extension_ranges());
        message.oneofs().for_each(|oneof| self.add(oneof.full_name(), "oneof", oneof.options()));
        for field in message.fields() {
            let proto = field.field_descriptor_proto();
            let oneof = field.containing_oneof().map(|oneof| oneof.name().to_owned());
            let kind = (proto.label(), proto.proto3_optional(), proto.r#type(), proto.type_name());
            let fact = (field.number(), kind, oneof, proto.json_name(), &proto.default_value);
            self.add(field.full_name(), fact, field.options());
        }
        message.child_messages().for_each(|inner| self.message(&inner));
        message.child_enums().for_each(|inner| self.enumeration(&inner));
    }

    fn enumeration(&mut self, one: &EnumDescriptor) {
        self.add(one.full_name(), "enum", one.options());
        self.list(one.full_name(), "reserved", one.reserved_ranges());
        self.list(one.full_name(), "reserved", one.reserved_names());
        one.values().for_each(|value| self.add(value.full_name(), value.number(), value.options()));
    }
}
