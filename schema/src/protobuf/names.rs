//! The types and extensions that a schema can name: its own, those of its references, and the built-in ones.

use std::collections::HashMap;
use std::sync::Arc;

use prost_reflect::DescriptorPool;

use super::syntax::{Field, FieldType, File, Message, Scope, is_scalar};
use crate::error::invalid;
use crate::limits::{NAME_BYTES_MAX, PROTOBUF_DEPTH_MAX};
use crate::{Error, Result};

pub(super) struct Names {
    types: HashMap<String, Type>,
    /// Whether each is repeated.
    extensions: HashMap<String, bool>,
    pub(super) built_in: DescriptorPool,
}

#[derive(Clone)]
pub(super) struct Type {
    pub(super) kind: Kind,
    /// The bytes of the full name that the package and its dot take.
    pub(super) package_bytes: usize,
    pub(super) is_imported: bool,
}

#[derive(Clone)]
pub(super) enum Kind {
    Message(Arc<Message>),
    /// With its key's and its value's type.
    MapEntry(String, String),
    BuiltInMessage,
    Enum,
}

pub(super) fn join(scope: &str, name: &str) -> String {
    if scope.is_empty() { name.to_owned() } else { format!("{scope}.{name}") }
}

/// The full names that `name` may stand for, from the innermost scope outwards.
fn candidates<'a>(scope: &'a str, name: &'a str) -> impl Iterator<Item = String> + 'a {
    let (scope, name) = name.strip_prefix('.').map_or((scope, name), |absolute| ("", absolute));
    let outer = |scope: &&'a str| (!scope.is_empty()).then(|| scope.rsplit_once('.').map_or("", |(outer, _)| outer));
    std::iter::successors(Some(scope), outer).map(move |scope| join(scope, name))
}

impl Names {
    pub(super) fn new(built_in: DescriptorPool) -> Self {
        Self { types: HashMap::new(), extensions: HashMap::new(), built_in }
    }

    pub(super) fn add(&mut self, file: &File, is_imported: bool) -> Result<()> {
        if file.package().matches('.').count() >= PROTOBUF_DEPTH_MAX {
            return Err(Error::TooDeep(PROTOBUF_DEPTH_MAX));
        }
        let model = Type { kind: Kind::Enum, package_bytes: join(file.package(), "").len(), is_imported };
        self.add_scope(&file.scope, file.package(), &model)
    }

    fn add_scope(&mut self, scope: &Scope, name: &str, model: &Type) -> Result<()> {
        if name.len() > NAME_BYTES_MAX {
            return Err(invalid!("the name {name:.60}… is longer than {NAME_BYTES_MAX} bytes"));
        }
        for field in scope.extends.iter().flat_map(|extend| &extend.fields) {
            self.extensions.insert(join(name, &field.name), field.label == Some(super::syntax::Label::Repeated));
        }
        self.types.extend(scope.enums.iter().map(|one| (join(name, &one.name), model.clone())));
        for message in &scope.messages {
            let kind = match message.as_map_entry() {
                Some((key, value)) => Kind::MapEntry(key.to_owned(), value.to_owned()),
                None => Kind::Message(Arc::clone(message)),
            };
            let name = join(name, &message.name);
            self.add_scope(&message.scope, &name, model)?;
            self.types.insert(name, Type { kind, ..model.clone() });
        }
        Ok(())
    }

    /// The full name and the type that `name` means in `scope`.
    pub(super) fn find(&self, scope: &str, name: &str) -> Option<(String, Type)> {
        candidates(scope, name).find_map(|full| {
            let found = self.types.get(&full).cloned().or_else(|| self.find_built_in(&full));
            found.map(|found| (full, found))
        })
    }

    fn find_built_in(&self, full: &str) -> Option<Type> {
        let (kind, file) = match self.built_in.get_message_by_name(full) {
            Some(message) => (Kind::BuiltInMessage, message.parent_file()),
            None => (Kind::Enum, self.built_in.get_enum_by_name(full)?.parent_file()),
        };
        Some(Type { kind, package_bytes: file.package_name().len() + 1, is_imported: true })
    }

    pub(super) fn need(&self, scope: &str, name: &str) -> Result<(String, Type)> {
        self.find(scope, name)
            .ok_or_else(|| invalid!("the type {name} is not defined: define it, or add a reference to its file"))
    }

    /// Fails if the file names a type that is not defined. A map's value is not looked up, as in Confluent's registry.
    pub(super) fn check(&self, file: &File) -> Result<()> {
        self.check_scope(&file.scope, file.package())?;
        let methods = file.services.iter().flat_map(|service| &service.methods);
        let mut arguments = methods.flat_map(|method| [&method.request, &method.response]);
        arguments.try_for_each(|argument| self.need(file.package(), &argument.message).map(drop))
    }

    fn check_scope(&self, scope: &Scope, name: &str) -> Result<()> {
        for message in scope.messages.iter().filter(|message| message.as_map_entry().is_none()) {
            let name = join(name, &message.name);
            self.check_fields(&message.fields, &name)?;
            message.oneofs.iter().try_for_each(|oneof| self.check_fields(&oneof.fields, &name))?;
            let mut groups = message.groups.iter().chain(message.oneofs.iter().flat_map(|oneof| &oneof.groups));
            groups.try_for_each(|group| self.check_fields(&group.fields, &name))?;
            self.check_scope(&message.scope, &name)?;
        }
        let mut extends = scope.extends.iter().filter(|extend| !extend.fields.is_empty());
        extends.try_for_each(|one| self.need(name, &one.extended).and_then(|_| self.check_fields(&one.fields, name)))
    }

    fn check_fields(&self, fields: &[Field], scope: &str) -> Result<()> {
        fields.iter().try_for_each(|field| match &field.kind {
            FieldType::Named(name) if !is_scalar(name) => self.need(scope, name).map(drop),
            _ => Ok(()),
        })
    }

    /// An extension's full name, and whether it is repeated.
    pub(super) fn extension(&self, scope: &str, name: &str) -> Option<(String, bool)> {
        candidates(scope, name).find_map(|full| {
            let built_in = || self.built_in.get_extension_by_name(&full).map(|one| one.is_list());
            self.extensions.get(&full).copied().or_else(built_in).map(|is_repeated| (full, is_repeated))
        })
    }
}
