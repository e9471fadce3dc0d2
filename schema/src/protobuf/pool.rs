//! Pools of descriptors: the built-in files, and a schema's files on top of them.

use std::collections::HashMap;
use std::sync::LazyLock;

use prost::Message as _;
use prost_reflect::DescriptorPool;

use super::descriptor::{EnumProto, FieldProto, MessageProto};
use super::names::{Names, join};
use super::parse::parse;
use super::syntax::File;
use super::to_descriptor::to_descriptor;
use crate::Result;
use crate::error::invalid;

const META_PATH: &str = "confluent/meta.proto";

/// `prost-reflect` brings `google/protobuf/*`.
pub(super) static BUILT_IN: LazyLock<DescriptorPool> = LazyLock::new(|| {
    let mut pool = DescriptorPool::global();
    for section in include_str!("built_in.proto").split("\n/// ").skip(1) {
        let (path, text) = section.split_once('\n').expect("a file has a first line");
        let file = parse(&format!("syntax = \"proto3\";\n{text}")).expect("the built-in files are valid");
        let mut names = Names::new(pool.clone());
        names
            .add(&file, false)
            .and_then(|()| add(&mut pool, path, &file, &names))
            .expect("the built-in files are valid");
    }
    pool
});

/// Whether an import needs no reference.
pub fn is_built_in(path: &str) -> bool {
    BUILT_IN.get_file_by_name(path).is_some()
}

/// The file sees all before it, as Confluent lets it do without an import.
pub(super) fn add(pool: &mut DescriptorPool, path: &str, file: &File, names: &Names) -> Result<()> {
    if pool.get_file_by_name(path).is_some() {
        return Ok(());
    }
    let mut proto = to_descriptor(file, path, names, |_| false)?;
    proto.dependencies = pool.files().map(|file| file.name().to_owned()).collect();
    proto.services.clear();
    let package = proto.package.clone();
    proto.messages.retain(|message| !is_copy(pool, &package, message));
    proto.enums.retain(|one| pool.get_enum_by_name(&join(&package, &one.name)).is_none());
    if path != META_PATH {
        simplify(&mut proto.messages, &mut proto.enums, &mut proto.extensions);
    }
    pool.decode_file_descriptor_proto(proto.encode_to_vec().as_slice())
        .map_err(|error| invalid!("the schema cannot read or write payloads: {:.300}", error.to_string()))
}

/// A serializer registers `google/protobuf/struct.proto` itself if a record's value is a `Struct`.
fn is_copy(pool: &DescriptorPool, package: &str, message: &MessageProto) -> bool {
    pool.get_message_by_name(&join(package, &message.name)).is_some_and(|known| {
        let number_of = |name| known.get_field_by_name(name).map(|field| field.number() as i32);
        message.fields.iter().all(|field| number_of(&field.name) == Some(field.number))
    })
}

/// Removes what `prost-reflect` could refuse and no payload depends on.
fn simplify(messages: &mut [MessageProto], enums: &mut [EnumProto], extensions: &mut Vec<FieldProto>) {
    // A custom option may have the name or the number of one of Confluent's.
    extensions.retain(|one| !(one.extended.contains("google.protobuf.") && one.extended.ends_with("Options")));
    extensions.iter_mut().for_each(|extension| extension.default_text = None);
    // The normal form puts negative constants first, and proto3 needs zero there.
    enums.iter_mut().for_each(|one| one.constants.sort_by_key(|constant| constant.number != 0));
    for message in messages {
        let mut spellings = HashMap::<_, usize>::new();
        let spelling = |field: &FieldProto| field.name.replace('_', "").to_ascii_lowercase();
        message.fields.iter().for_each(|field| *spellings.entry(spelling(field)).or_default() += 1);
        for field in &mut message.fields {
            field.default_text = None;
            // In proto2, `a_b` and `aB` may stand side by side, although both are `aB` in JSON.
            if spellings.get(&spelling(field)) > Some(&1) {
                field.json_name = Some(field.name.clone());
            }
        }
        simplify(&mut message.messages, &mut message.enums, &mut message.extensions);
    }
}
