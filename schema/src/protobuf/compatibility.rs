//! Confluent's rules for Protobuf: fields are matched by number, and messages by name.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::Protobuf;
use super::names::{Kind, Names, Type, join};
use super::syntax::{Field, FieldType, Label, Message, Scope, is_scalar};
use crate::Result;
use crate::limits::Walk;
use crate::reason::{Reasons, Verdict};

pub(crate) fn compare(reader: &Protobuf, writer: &Protobuf, reasons: &mut Reasons) -> Result<()> {
    let scopes = Scopes { reader: reader.file.package(), writer: writer.file.package() };
    if scopes.reader != scopes.writer {
        let problem = format_args!("has the package '{}', not the '{}' of", scopes.reader, scopes.writer);
        reasons.add("PACKAGE_CHANGED", problem);
    }
    let (verdicts, walk) = (HashMap::new(), Walk::of_schema());
    let mut comparison = Comparison { reader: &reader.names, writer: &writer.names, reasons, verdicts, walk };
    comparison.scope(scopes, &reader.file.scope, &writer.file.scope)
}

struct Comparison<'a> {
    reader: &'a Names,
    writer: &'a Names,
    reasons: &'a mut Reasons,
    /// For imported messages, by their full names.
    verdicts: HashMap<(String, String), Verdict>,
    walk: Walk,
}

/// The full names of the messages, or the packages, in which the comparison stands.
#[derive(Clone, Copy)]
struct Scopes<'a> {
    reader: &'a str,
    writer: &'a str,
}

/// The encoding of a field's type on the wire.
enum Meaning {
    /// Types of one class read each other's values.
    Scalar(&'static str),
    Map(String, String),
    /// The type is `None` if it is not defined.
    Message(String, Option<Type>),
}

fn meaning(names: &Names, scope: &str, kind: &FieldType) -> Meaning {
    let name = match kind {
        FieldType::Map { key, value } => return Meaning::Map(key.clone(), value.clone()),
        FieldType::Named(name) => name,
    };
    if is_scalar(name) {
        return Meaning::Scalar(match name.as_str() {
            "sint32" | "sint64" => "zigzag",
            "string" | "bytes" => "bytes",
            "fixed32" | "sfixed32" => "fixed32",
            "fixed64" | "sfixed64" => "fixed64",
            "float" => "float",
            "double" => "double",
            _ => "varint",
        });
    }
    match names.find(scope, name) {
        Some((_, Type { kind: Kind::Enum, .. })) => Meaning::Scalar("varint"),
        Some((_, Type { kind: Kind::MapEntry(key, value), .. })) => Meaning::Map(key, value),
        Some((full, found)) => Meaning::Message(full, Some(found)),
        None => Meaning::Message(name.clone(), None),
    }
}

fn by_number(fields: &[Field]) -> BTreeMap<i32, &Field> {
    fields.iter().map(|field| (field.number, field)).collect()
}

impl Comparison<'_> {
    fn scope(&mut self, scopes: Scopes<'_>, reader: &Scope, writer: &Scope) -> Result<()> {
        let readers: HashMap<_, _> = reader.messages.iter().map(|message| (&message.name, message)).collect();
        for written in &writer.messages {
            self.reasons.descend(&written.name);
            match readers.get(&written.name) {
                Some(read) => {
                    let (reader, writer) = (join(scopes.reader, &read.name), join(scopes.writer, &read.name));
                    self.message(Scopes { reader: &reader, writer: &writer }, read, written)?;
                }
                None if written.claims_map_entry() => {}
                None => self.reasons.add("MESSAGE_REMOVED", "lacks a message of"),
            }
            self.reasons.ascend();
        }
        Ok(())
    }

    fn message(&mut self, scopes: Scopes<'_>, reader: &Message, writer: &Message) -> Result<()> {
        self.walk.enter()?;
        self.walk.spend(reader.fields.len() + writer.fields.len() + reader.oneofs.len() + writer.oneofs.len())?;
        let (read, mut written) = (by_number(&reader.fields), by_number(&writer.fields));
        self.oneofs(scopes, reader, writer, &mut written)?;
        let is_required = |field: &&&Field| field.label == Some(Label::Required);
        for field in read.values().filter(is_required).filter(|field| !written.contains_key(&field.number)) {
            let problem = format_args!("requires the field '{}', which is missing in", field.name);
            self.reasons.add_at(field.number, "REQUIRED_FIELD_ADDED", problem);
        }
        for (number, field) in written {
            match read.get(&number) {
                Some(read) => self.field(scopes, read, field)?,
                None if field.label == Some(Label::Required) => {
                    let problem = format_args!("lacks the field '{}', which is required in", field.name);
                    self.reasons.add_at(number, "REQUIRED_FIELD_REMOVED", problem);
                }
                None => {}
            }
        }
        self.scope(scopes, &reader.scope, &writer.scope)?;
        self.walk.leave();
        Ok(())
    }

    /// Takes the fields that moved into a `oneof` out of `outside`.
    fn oneofs(
        &mut self,
        scopes: Scopes<'_>,
        reader: &Message,
        writer: &Message,
        outside: &mut BTreeMap<i32, &Field>,
    ) -> Result<()> {
        let inside: HashSet<_> =
            writer.oneofs.iter().flat_map(|oneof| &oneof.fields).map(|field| field.number).collect();
        let writers: HashMap<_, _> = writer.oneofs.iter().map(|oneof| (&oneof.name, oneof)).collect();
        for oneof in &reader.oneofs {
            self.reasons.descend(&oneof.name);
            let (moved, others): (Vec<_>, Vec<_>) =
                oneof.fields.iter().partition(|field| outside.remove(&field.number).is_some());
            if moved.len() > 1 {
                self.reasons.add("MULTIPLE_FIELDS_MOVED_TO_ONEOF", "has several fields in a oneof that are in none in");
            } else if moved.len() == 1 && others.iter().any(|field| inside.contains(&field.number)) {
                self.reasons.add("FIELD_MOVED_TO_EXISTING_ONEOF", "has a field in a oneof that is outside it in");
            }
            let read = by_number(&oneof.fields);
            for (number, field) in writers.get(&oneof.name).map(|oneof| by_number(&oneof.fields)).unwrap_or_default() {
                self.walk.spend(1)?;
                match read.get(&number) {
                    Some(read) => self.field(scopes, read, field)?,
                    None => {
                        let problem = format_args!("lacks the oneof member '{}' of", field.name);
                        self.reasons.add_at(number, "ONEOF_FIELD_REMOVED", problem);
                    }
                }
            }
            self.reasons.ascend();
        }
        Ok(())
    }

    fn field(&mut self, scopes: Scopes<'_>, reader: &Field, writer: &Field) -> Result<()> {
        self.reasons.descend(reader.number);
        let is_relabelled = reader.label.zip(writer.label).is_some_and(|(read, written)| read != written);
        self.types(scopes, &reader.name, (&reader.kind, &writer.kind), is_relabelled)?;
        self.reasons.ascend();
        Ok(())
    }

    fn types(
        &mut self,
        scopes: Scopes<'_>,
        field: &str,
        (reader, writer): (&FieldType, &FieldType),
        is_relabelled: bool,
    ) -> Result<()> {
        self.walk.enter()?;
        let kind = match (meaning(self.reader, scopes.reader, reader), meaning(self.writer, scopes.writer, writer)) {
            (Meaning::Scalar(read), Meaning::Scalar(written)) => {
                if read == written && is_relabelled && read != "bytes" {
                    let problem = format_args!("has another label on the numeric field '{field}' than");
                    self.reasons.add("FIELD_NUMERIC_LABEL_CHANGED", problem);
                }
                (read != written).then_some("FIELD_SCALAR_KIND_CHANGED")
            }
            (Meaning::Map(read_key, read), Meaning::Map(written_key, written)) => {
                for (read, written) in [(read_key, written_key), (read, written)] {
                    self.types(scopes, field, (&FieldType::Named(read), &FieldType::Named(written)), false)?;
                }
                None
            }
            (Meaning::Message(read_name, Some(read)), Meaning::Message(written_name, Some(written))) => {
                (!self.named((read_name, read), (written_name, written))?).then_some("FIELD_NAMED_TYPE_CHANGED")
            }
            (Meaning::Message(..), Meaning::Message(..)) => (reader != writer).then_some("FIELD_NAMED_TYPE_CHANGED"),
            _ => Some("FIELD_KIND_CHANGED"),
        };
        if let Some(kind) = kind {
            self.reasons
                .add(kind, format_args!("has {reader} for the field '{field}', which cannot read the {writer} of"));
        }
        self.walk.leave();
        Ok(())
    }

    /// Whether a field's message type fits. The package does not count, and a file's own messages are compared anyway.
    fn named(&mut self, (read_name, read): (String, Type), (written_name, written): (String, Type)) -> Result<bool> {
        if read_name.get(read.package_bytes..) != written_name.get(written.package_bytes..) {
            return Ok(false);
        }
        let (Kind::Message(reader), Kind::Message(writer)) = (&read.kind, &written.kind) else { return Ok(true) };
        let (pair, mark) = ((read_name, written_name), self.reasons.count());
        if (read.is_imported || written.is_imported)
            && !self.verdicts.get(&pair).is_some_and(|verdict| verdict.settles(self.reasons))
        {
            self.verdicts.insert(pair.clone(), Verdict::Fits);
            self.message(Scopes { reader: &pair.0, writer: &pair.1 }, reader, writer)?;
            self.verdicts.insert(pair, Verdict::since(mark, self.reasons));
        }
        Ok(self.reasons.count() == mark)
    }
}
