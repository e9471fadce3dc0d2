//! From a `FileDescriptorProto`, which serializers outside Java send in base64, to syntax.

use std::sync::Arc;

use indexmap::IndexMap;
use prost_reflect::DescriptorPool;

use super::descriptor::{EnumProto, FieldProto, FileProto, MessageProto, RangeProto, ServiceProto};
use super::options;
use super::syntax::{
    Argument, Constant, Enum, Extend, Extensions, Field, FieldType, File, Label, Message, Method, Oneof, SCALARS,
    Scope, Service, Setting, Span, Value,
};

/// The result may hold any characters in its names. The caller prints and parses it.
pub(super) fn from_descriptor(proto: FileProto, pool: &DescriptorPool) -> File {
    let reading = Reading { pool, is_proto3: proto.syntax == "proto3" };
    let mut file = File {
        syntax: ["proto2", "proto3"].into_iter().find(|known| *known == proto.syntax),
        package: Some(proto.package).filter(|package| !package.is_empty()),
        options: options::decode(pool, "File", &proto.options),
        scope: reading.scope(proto.messages, proto.enums, proto.extensions),
        services: proto.services.into_iter().map(|service| reading.service(service)).collect(),
        ..File::default()
    };
    let [public, weak] =
        [proto.public_dependencies, proto.weak_dependencies].map(std::collections::BTreeSet::from_iter);
    for (index, path) in (0..).zip(proto.dependencies).filter(|(index, _)| !weak.contains(index)) {
        if public.contains(&index) { &mut file.public_imports } else { &mut file.imports }.push(path);
    }
    file
}

struct Reading<'a> {
    pool: &'a DescriptorPool,
    is_proto3: bool,
}

impl Reading<'_> {
    fn scope(&self, messages: Vec<MessageProto>, enums: Vec<EnumProto>, extensions: Vec<FieldProto>) -> Scope {
        let mut extends = IndexMap::<String, Vec<Field>>::new();
        for extension in extensions {
            extends.entry(extension.extended.clone()).or_default().push(self.field(extension));
        }
        Scope {
            messages: messages.into_iter().map(|message| Arc::new(self.message(message))).collect(),
            enums: enums.into_iter().map(|one| self.enumeration(one)).collect(),
            extends: extends.into_iter().map(|(extended, fields)| Extend { extended, fields }).collect(),
        }
    }

    fn message(&self, proto: MessageProto) -> Message {
        let extensions = |range| Extensions { spans: vec![span(range, 1)], options: Vec::new() };
        let mut message = Message {
            name: proto.name,
            reserved: reserved(&proto.reserved_ranges, 1, proto.reserved_names),
            options: options::decode(self.pool, "Message", &proto.options),
            oneofs: proto.oneofs.into_iter().map(|oneof| Oneof { name: oneof.name, ..Oneof::default() }).collect(),
            extensions: proto.extension_ranges.iter().map(extensions).collect(),
            scope: self.scope(proto.messages, proto.enums, proto.extensions),
            ..Message::default()
        };
        for field in proto.fields {
            let index = field.oneof.filter(|_| !field.is_proto3_optional);
            match index.and_then(|index| message.oneofs.get_mut(index as usize)) {
                Some(oneof) => oneof.fields.push(Field { label: None, ..self.field(field) }),
                None => message.fields.push(self.field(field)),
            }
        }
        message.oneofs.retain(|oneof| !oneof.fields.is_empty());
        message
    }

    fn field(&self, proto: FieldProto) -> Field {
        let label = Label::ALL.into_iter().find(|label| *label as i32 == proto.label).unwrap_or(Label::Optional);
        let is_labelled = !self.is_proto3 || label == Label::Repeated || proto.is_proto3_optional;
        let scalar = SCALARS.get((proto.kind as usize).saturating_sub(1)).filter(|_| proto.type_name.is_empty());
        let mut options = options::decode(self.pool, "Field", &proto.options);
        let default = proto.default_text.filter(|_| !self.is_proto3);
        options.extend(default.map(|default| Setting::plain("default", Value::Text(default))));
        options.extend(proto.json_name.map(|name| Setting::plain("json_name", Value::Text(name))));
        let kind = FieldType::Named(scalar.map_or(proto.type_name, |scalar| (*scalar).to_owned()));
        Field { label: is_labelled.then_some(label), kind, name: proto.name, number: proto.number, options }
    }

    fn enumeration(&self, proto: EnumProto) -> Enum {
        let constants = proto.constants.into_iter().map(|constant| Constant {
            name: constant.name,
            number: constant.number,
            options: options::decode(self.pool, "EnumValue", &constant.options),
        });
        Enum {
            name: proto.name,
            reserved: reserved(&proto.reserved_ranges, 0, proto.reserved_names),
            options: options::decode(self.pool, "Enum", &proto.options),
            constants: constants.collect(),
        }
    }

    fn service(&self, proto: ServiceProto) -> Service {
        let methods = proto.methods.into_iter().map(|method| Method {
            name: method.name,
            request: Argument { is_stream: method.streams_requests, message: method.request },
            response: Argument { is_stream: method.streams_responses, message: method.response },
            options: options::decode(self.pool, "Method", &method.options),
        });
        let options = options::decode(self.pool, "Service", &proto.options);
        Service { name: proto.name, options, methods: methods.collect() }
    }
}

/// `excess` is 1 if the range's end is exclusive.
const fn span(range: &RangeProto, excess: i32) -> Span {
    let last = range.end.saturating_sub(excess);
    if last == range.start { Span::One(last) } else { Span::Range(range.start, last) }
}

fn reserved(ranges: &[RangeProto], excess: i32, names: Vec<String>) -> Vec<Vec<Span>> {
    let spans = ranges.iter().map(|range| span(range, excess)).chain(names.into_iter().map(Span::Name));
    spans.map(|span| vec![span]).collect()
}
