//! From syntax to a `FileDescriptorProto`, for `format=serialized` and for reading payloads.

use std::collections::HashSet;

use super::descriptor::{
    ConstantProto, EnumProto, FieldProto, FileProto, MessageProto, MethodProto, OneofProto, RangeProto, ServiceProto,
    TYPE_ENUM, TYPE_GROUP, TYPE_MESSAGE,
};
use super::names::{Kind, Names, join};
use super::options;
use super::syntax::{
    Enum, Field, FieldType, File, Group, Label, Message, SCALARS, Scope, Service, Setting, Span, Value,
};
use crate::Result;
use crate::error::invalid;

/// Type names stay as they were written, so a client that sends the descriptor back gets the same schema.
pub(super) fn to_descriptor(
    file: &File,
    name: &str,
    names: &Names,
    is_known: impl Fn(&str) -> bool,
) -> Result<FileProto> {
    let descriptor_scope = DescriptorScope { names, scope: file.package(), is_proto3: file.is_proto3() };
    let known = |paths: &[String]| paths.iter().filter(|path| is_known(path)).cloned().collect::<Vec<_>>();
    let (plain, public) = (known(&file.imports), known(&file.public_imports));
    let scope = descriptor_scope.scope(&file.scope)?;
    Ok(FileProto {
        name: name.to_owned(),
        package: file.package().to_owned(),
        public_dependencies: (plain.len() as i32..).take(public.len()).collect(),
        dependencies: [plain, public].concat(),
        messages: scope.messages,
        enums: scope.enums,
        extensions: scope.extensions,
        services: file.services.iter().map(|service| descriptor_scope.service(service)).collect(),
        options: descriptor_scope.options("File", &file.options),
        weak_dependencies: Vec::new(),
        syntax: file.syntax.unwrap_or_default().to_owned(),
    })
}

#[derive(Clone, Copy)]
struct DescriptorScope<'a> {
    names: &'a Names,
    scope: &'a str,
    is_proto3: bool,
}

impl DescriptorScope<'_> {
    fn options(self, owner: &str, options: &[Setting]) -> Vec<u8> {
        if options.is_empty() { Vec::new() } else { options::encode(&self.names.built_in, owner, options) }
    }

    /// A message that holds just the scope's declarations.
    fn scope(self, scope: &Scope) -> Result<MessageProto> {
        let mut proto = MessageProto::default();
        for message in &scope.messages {
            proto.messages.push(DescriptorScope { scope: &join(self.scope, &message.name), ..self }.message(message)?);
        }
        proto.enums = scope.enums.iter().map(|one| self.enumeration(one)).collect();
        for extend in &scope.extends {
            for field in &extend.fields {
                let field = self.field(field, &mut proto.messages)?;
                proto.extensions.push(FieldProto { extended: extend.extended.clone(), ..field });
            }
        }
        Ok(proto)
    }

    fn message(self, message: &Message) -> Result<MessageProto> {
        // `prost-reflect` takes the shape of an entry for granted.
        let is_plain = message.fields.len() == 2 && message.fields.iter().all(|one| one.label != Some(Label::Repeated));
        if message.claims_map_entry() && !(is_plain && message.as_map_entry().is_some()) {
            return Err(invalid!("{} is no map entry, although its option says so", self.scope));
        }
        let mut proto = MessageProto {
            name: message.name.clone(),
            options: self.options("Message", &message.options),
            extension_ranges: ranges(message.extensions.iter().flat_map(|one| &one.spans), 1),
            reserved_ranges: ranges(message.reserved.iter().flatten(), 1),
            reserved_names: reserved_names(&message.reserved),
            oneofs: message.oneofs.iter().map(|oneof| OneofProto { name: oneof.name.clone() }).collect(),
            ..self.scope(&message.scope)?
        };
        self.members(&message.fields, &message.groups, None, &mut proto)?;
        for (index, oneof) in (0..).zip(&message.oneofs) {
            self.members(&oneof.fields, &oneof.groups, Some(index), &mut proto)?;
        }
        add_synthetic_oneofs(&mut proto);
        Ok(proto)
    }

    fn members(self, fields: &[Field], groups: &[Group], oneof: Option<i32>, owner: &mut MessageProto) -> Result<()> {
        for field in fields {
            let is_proto3_optional = self.is_proto3 && field.label == Some(Label::Optional);
            let proto = FieldProto { oneof, is_proto3_optional, ..self.field(field, &mut owner.messages)? };
            owner.fields.push(proto);
        }
        for group in groups {
            let message = Message { name: group.name.clone(), fields: group.fields.clone(), ..Message::default() };
            owner.messages.push(self.message(&message)?);
            owner.fields.push(FieldProto {
                name: group.name.to_ascii_lowercase(),
                number: group.number,
                label: group.label.unwrap_or(Label::Optional) as i32,
                kind: TYPE_GROUP,
                type_name: group.name.clone(),
                oneof,
                ..FieldProto::default()
            });
        }
        Ok(())
    }

    /// Adds a map's entry type to `nested`.
    fn field(self, field: &Field, nested: &mut Vec<MessageProto>) -> Result<FieldProto> {
        let option = |name| Some(field.options.iter().rfind(|option| option.is(name))?.value.as_str()?.to_owned());
        let typed = match &field.kind {
            FieldType::Named(kind) => self.typed(&field.name, field.number, kind)?,
            FieldType::Map { key, value } => {
                let type_name = entry_name(&field.name);
                nested.push(MessageProto {
                    name: type_name.clone(),
                    fields: vec![self.typed("key", 1, key)?, self.typed("value", 2, value)?],
                    options: self.options("Message", &[Setting::plain("map_entry", Value::Word("true".to_owned()))]),
                    ..MessageProto::default()
                });
                let plain = self.typed(&field.name, field.number, "bool")?;
                FieldProto { label: Label::Repeated as i32, kind: TYPE_MESSAGE, type_name, ..plain }
            }
        };
        Ok(FieldProto {
            label: field.label.map_or(typed.label, |label| label as i32),
            default_text: option("default"),
            json_name: option("json_name"),
            options: self.options("Field", &field.options),
            ..typed
        })
    }

    fn typed(self, name: &str, number: i32, kind: &str) -> Result<FieldProto> {
        let (kind, type_name) = match SCALARS.iter().position(|scalar| *scalar == kind) {
            Some(index) => (index as i32 + 1, String::new()),
            None if matches!(self.names.need(self.scope, kind)?.1.kind, Kind::Enum) => (TYPE_ENUM, kind.to_owned()),
            None => (TYPE_MESSAGE, kind.to_owned()),
        };
        let label = Label::Optional as i32;
        Ok(FieldProto { name: name.to_owned(), number, label, kind, type_name, ..FieldProto::default() })
    }

    fn enumeration(self, one: &Enum) -> EnumProto {
        let constants = one.constants.iter().map(|constant| ConstantProto {
            name: constant.name.clone(),
            number: constant.number,
            options: self.options("EnumValue", &constant.options),
        });
        EnumProto {
            name: one.name.clone(),
            constants: constants.collect(),
            options: self.options("Enum", &one.options),
            reserved_ranges: ranges(one.reserved.iter().flatten(), 0),
            reserved_names: reserved_names(&one.reserved),
        }
    }

    fn service(self, service: &Service) -> ServiceProto {
        let methods = service.methods.iter().map(|method| MethodProto {
            name: method.name.clone(),
            request: method.request.message.clone(),
            response: method.response.message.clone(),
            options: self.options("Method", &method.options),
            streams_requests: method.request.is_stream,
            streams_responses: method.response.is_stream,
        });
        let options = self.options("Service", &service.options);
        ServiceProto { name: service.name.clone(), methods: methods.collect(), options }
    }
}

/// Each `optional` field of proto3 has a oneof of its own. `protoc` puts an X before a name that is taken.
fn add_synthetic_oneofs(message: &mut MessageProto) {
    const ATTEMPTS_MAX: usize = 8;
    let names = message.fields.iter().map(|field| &field.name).chain(message.oneofs.iter().map(|oneof| &oneof.name));
    let mut taken: HashSet<_> = names.cloned().collect();
    for field in message.fields.iter_mut().filter(|field| field.is_proto3_optional) {
        let stem = field.name.strip_prefix('_').unwrap_or(&field.name);
        let mut names = (0..ATTEMPTS_MAX).map(|count| format!("{}_{stem}", "X".repeat(count)));
        field.oneof = Some(message.oneofs.len() as i32);
        message.oneofs.push(OneofProto { name: names.find(|name| taken.insert(name.clone())).unwrap_or_default() });
    }
}

/// `protoc`'s name for a map's entry type: `water_marks` has `WaterMarksEntry`.
fn entry_name(field: &str) -> String {
    let capitalised = |word: &str| word.split_at_checked(1).map(|(first, rest)| first.to_ascii_uppercase() + rest);
    field.split('_').filter_map(capitalised).collect::<String>() + "Entry"
}

/// `excess` is 1 if the ranges' ends are exclusive.
fn ranges<'a>(spans: impl Iterator<Item = &'a Span>, excess: i32) -> Vec<RangeProto> {
    let bounds = spans.filter_map(|span| match *span {
        Span::One(number) => Some((number, number)),
        Span::Range(start, last) => Some((start, last)),
        Span::Name(_) => None,
    });
    bounds.map(|(start, last)| RangeProto { start, end: last.saturating_add(excess) }).collect()
}

fn reserved_names(statements: &[Vec<Span>]) -> Vec<String> {
    let names = statements.iter().flatten().map(|span| if let Span::Name(name) = span { Some(name) } else { None });
    names.flatten().cloned().collect()
}
