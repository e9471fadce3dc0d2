//! Schema resolution, with the verdicts of Java's `SchemaCompatibility`. Namespaces and logical types do not count.

use std::collections::HashMap;
use std::fmt::Display;
use std::mem::discriminant;

use indexmap::IndexMap;

use super::{Avro, Field, Kind, Type, TypeId};
use crate::Result;
use crate::limits::Walk;
use crate::reason::{Reasons, Verdict};

pub(crate) fn compare(reader: &Avro, writer: &Avro, reasons: &mut Reasons) -> Result<()> {
    Comparison { reader, writer, reasons, verdicts: HashMap::new(), walk: Walk::of_schema() }
        .types(reader.root, writer.root)
}

struct Comparison<'a> {
    reader: &'a Avro,
    writer: &'a Avro,
    reasons: &'a mut Reasons,
    /// For pairs of records.
    verdicts: HashMap<(TypeId, TypeId), Verdict>,
    walk: Walk,
}

impl Comparison<'_> {
    fn below(&mut self, step: impl Display, reader: TypeId, writer: TypeId) -> Result<()> {
        self.reasons.descend(step);
        self.types(reader, writer)?;
        self.reasons.ascend();
        Ok(())
    }

    fn types(&mut self, reader_id: TypeId, writer_id: TypeId) -> Result<()> {
        self.walk.enter()?;
        let (reader, writer) = (&self.reader[reader_id], &self.writer[writer_id]);
        match (&reader.kind, &writer.kind) {
            (_, Kind::Union(branches)) => {
                for (index, &branch) in branches.iter().enumerate() {
                    self.below(index, reader_id, branch)?;
                }
            }
            (Kind::Union(branches), _) => self.branch(branches, writer_id)?,
            (Kind::Array(reader), Kind::Array(writer)) => self.below("items", *reader, *writer)?,
            (Kind::Map(reader), Kind::Map(writer)) => self.below("values", *reader, *writer)?,
            (Kind::Record { fields: read, .. }, Kind::Record { fields: written, .. }) => {
                let pair = (reader_id, writer_id);
                // In a union, the name alone rules out most pairs.
                if (self.names(reader, writer) || !self.reasons.is_muted())
                    && !self.verdicts.get(&pair).is_some_and(|verdict| verdict.settles(self.reasons))
                {
                    let mark = self.reasons.count();
                    self.verdicts.insert(pair, Verdict::Fits);
                    self.fields(read, written)?;
                    self.verdicts.insert(pair, Verdict::since(mark, self.reasons));
                }
            }
            _ => self.leaves(reader, writer)?,
        }
        self.walk.leave();
        Ok(())
    }

    fn leaves(&mut self, reader: &Type, writer: &Type) -> Result<()> {
        match (&reader.kind, &writer.kind) {
            (Kind::Fixed(read), Kind::Fixed(written)) => {
                self.names(reader, writer);
                if read != written {
                    let problem = format_args!("has {read} bytes where there are {written} in");
                    self.reasons.add_at("size", "FIXED_SIZE_MISMATCH", problem);
                }
            }
            (Kind::Enum { symbols: read, default }, Kind::Enum { symbols: written, .. }) => {
                self.names(reader, writer);
                self.walk.spend(written.len())?;
                let missing: Vec<_> = written.difference(read).map(String::as_str).take(20).collect();
                if !missing.is_empty() && default.is_none() {
                    let problem = format!("has no default, and lacks the symbols [{}] of", missing.join(", "));
                    self.reasons.add_at("symbols", "MISSING_ENUM_SYMBOLS", problem);
                }
            }
            (Kind::Long, Kind::Int)
            | (Kind::Float, Kind::Int | Kind::Long)
            | (Kind::Double, Kind::Int | Kind::Long | Kind::Float)
            | (Kind::String, Kind::Bytes)
            | (Kind::Bytes, Kind::String) => {}
            (read, written) if discriminant(read) == discriminant(written) => {}
            _ => {
                let problem = format_args!("has {}, which cannot read the {} of", reader.label(), writer.label());
                self.reasons.add("TYPE_MISMATCH", problem);
            }
        }
        Ok(())
    }

    fn branch(&mut self, branches: &[TypeId], writer: TypeId) -> Result<()> {
        for &branch in branches {
            let mark = self.reasons.mute();
            self.types(branch, writer)?;
            if self.reasons.unmute(mark) {
                return Ok(());
            }
        }
        let label = self.writer[writer].label();
        self.reasons.add("MISSING_UNION_BRANCH", format_args!("has no branch in its union that reads the {label} of"));
        // The branch of the same name says what is wrong with it.
        match branches.iter().find(|&&branch| self.reader[branch].label() == label) {
            Some(&namesake) if !self.reasons.is_muted() => self.types(namesake, writer),
            _ => Ok(()),
        }
    }

    fn names(&mut self, reader: &Type, writer: &Type) -> bool {
        let (Some(read), Some(written)) = (&reader.naming, &writer.naming) else { return true };
        // In a namespace, Java spells an alias that has none with a leading dot, so it equals no name.
        let may_alias = written.name.namespace().is_some() || read.name.namespace().is_none();
        let agree = read.name.simple() == written.name.simple() || (may_alias && read.aliases.contains(&written.name));
        if !agree {
            let problem = format_args!("is named {}, and has no alias for the {} of", read.name.0, written.name.0);
            self.reasons.add_at("name", "NAME_MISMATCH", problem);
        }
        agree
    }

    fn fields(&mut self, read: &IndexMap<String, Field>, written: &IndexMap<String, Field>) -> Result<()> {
        for (index, (name, field)) in read.iter().enumerate() {
            self.walk.spend(1 + field.aliases.len())?;
            self.reasons.descend(format_args!("fields/{index}"));
            let mut sources = [name].into_iter().chain(&field.aliases).filter_map(|name| written.get(name));
            match (sources.next(), sources.next()) {
                (Some(source), None) => self.below(format_args!("type ({name})"), field.kind, source.kind)?,
                (Some(_), Some(_)) => {
                    let problem = format_args!("has the field '{name}', whose name and aliases fit several fields of");
                    self.reasons.add("AMBIGUOUS_ALIAS", problem);
                }
                (None, _) if field.default.is_some() => {}
                (None, _) => {
                    let problem = format_args!("has no default for the field '{name}', which is missing in");
                    // Java compares an enum that has a default with the writer's whole record.
                    let kind = match self.reader[field.kind].kind {
                        Kind::Enum { default: Some(_), .. } => "TYPE_MISMATCH",
                        _ => "READER_FIELD_MISSING_DEFAULT_VALUE",
                    };
                    self.reasons.add(kind, problem);
                }
            }
            self.reasons.ascend();
        }
        Ok(())
    }
}
