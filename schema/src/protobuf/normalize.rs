//! The normal form: type names in full, and whatever has no order sorted.

use std::collections::HashSet;
use std::sync::Arc;

use indexmap::IndexMap;
use indexmap::map::Entry;

use super::names::{Kind, Names, join};
use super::print;
use super::syntax::{
    Enum, Extend, Extensions, Field, FieldType, File, Group, Message, Scope, Setting, Span, Value, is_scalar,
};
use crate::Result;

/// Fails if a type is not defined.
pub(super) fn normalize(file: &File, names: &Names) -> Result<File> {
    let mut file = file.clone();
    let package = file.package().to_owned();
    let name_scope = NameScope { names, scope: &package };
    file.syntax = file.syntax.filter(|syntax| *syntax == "proto3");
    for imports in [&mut file.imports, &mut file.public_imports] {
        imports.sort();
        imports.dedup();
    }
    name_scope.options(&mut file.options);
    name_scope.scope(&mut file.scope)?;
    for service in &mut file.services {
        name_scope.options(&mut service.options);
        for method in &mut service.methods {
            name_scope.options(&mut method.options);
            method.request.message = name_scope.qualified(&method.request.message)?;
            method.response.message = name_scope.qualified(&method.response.message)?;
        }
    }
    Ok(file)
}

/// The file for `format=ignore_extensions`: without extensions, and with no custom options but Confluent's.
pub(super) fn without_extensions(file: &File) -> File {
    fn strip(options: &mut Vec<Setting>) {
        options.retain(|option| !option.is_extension || option.name.starts_with("confluent."));
    }
    fn strip_scope(scope: &mut Scope) {
        scope.extends.clear();
        for one in &mut scope.enums {
            strip(&mut one.options);
            one.constants.iter_mut().for_each(|constant| strip(&mut constant.options));
        }
        for message in scope.messages.iter_mut().map(Arc::make_mut) {
            message.extensions.clear();
            strip(&mut message.options);
            message.oneofs.iter_mut().for_each(|oneof| strip(&mut oneof.options));
            let in_oneofs = message.oneofs.iter_mut().flat_map(|oneof| &mut oneof.fields);
            let in_groups = message.groups.iter_mut().flat_map(|group| &mut group.fields);
            message.fields.iter_mut().chain(in_oneofs).chain(in_groups).for_each(|field| strip(&mut field.options));
            strip_scope(&mut message.scope);
        }
    }
    let mut file = file.clone();
    strip(&mut file.options);
    strip_scope(&mut file.scope);
    for service in &mut file.services {
        strip(&mut service.options);
        service.methods.iter_mut().for_each(|method| strip(&mut method.options));
    }
    file
}

#[derive(Clone, Copy)]
struct NameScope<'a> {
    names: &'a Names,
    scope: &'a str,
}

impl NameScope<'_> {
    fn qualified(self, name: &str) -> Result<String> {
        self.names.need(self.scope, name).map(|(full, _)| format!(".{full}"))
    }

    fn scope(self, scope: &mut Scope) -> Result<()> {
        scope.messages.retain(|message| message.as_map_entry().is_none());
        for message in scope.messages.iter_mut().map(Arc::make_mut) {
            NameScope { scope: &join(self.scope, &message.name), ..self }.message(message)?;
        }
        scope
            .enums
            .iter_mut()
            .for_each(|one| NameScope { scope: &join(self.scope, &one.name), ..self }.enumeration(one));
        let mut extends = IndexMap::<String, Vec<Field>>::new();
        for extend in scope.extends.drain(..).filter(|extend| !extend.fields.is_empty()) {
            extends.entry(self.qualified(&extend.extended)?).or_default().extend(extend.fields);
        }
        scope.extends.extend(extends.into_iter().map(|(extended, fields)| Extend { extended, fields }));
        scope.extends.iter_mut().try_for_each(|extend| self.fields(&mut extend.fields))
    }

    fn message(self, message: &mut Message) -> Result<()> {
        reserved(&mut message.reserved);
        self.options(&mut message.options);
        self.fields(&mut message.fields)?;
        self.groups(&mut message.groups)?;
        message.oneofs.retain(|oneof| !oneof.fields.is_empty());
        for oneof in &mut message.oneofs {
            self.options(&mut oneof.options);
            self.fields(&mut oneof.fields)?;
            self.groups(&mut oneof.groups)?;
        }
        message.oneofs.sort_by_key(|oneof| oneof.fields.first().map(|field| field.number));
        for mut statement in std::mem::take(&mut message.extensions) {
            self.options(&mut statement.options);
            // Each range would repeat the options, so a statement that has both in numbers stays whole.
            let size = if statement.options.is_empty() || statement.spans.len() <= 8 { 1 } else { usize::MAX };
            message.extensions.extend(statement.spans.chunks(size).map(|spans| Extensions {
                spans: spans.iter().cloned().map(shortest).collect(),
                options: statement.options.clone(),
            }));
        }
        message.extensions.sort_by_key(|one| one.spans.first().map(rank));
        self.scope(&mut message.scope)
    }

    fn enumeration(self, one: &mut Enum) {
        reserved(&mut one.reserved);
        self.options(&mut one.options);
        one.constants.sort_by(|one, other| (one.number, &one.name).cmp(&(other.number, &other.name)));
        one.constants.iter_mut().for_each(|constant| self.options(&mut constant.options));
    }

    fn groups(self, groups: &mut [Group]) -> Result<()> {
        groups.sort_by_key(|group| group.number);
        groups.iter_mut().try_for_each(|group| self.fields(&mut group.fields))
    }

    fn fields(self, fields: &mut [Field]) -> Result<()> {
        fields.sort_by_key(|field| field.number);
        for field in fields {
            self.options(&mut field.options);
            if let FieldType::Named(name) = &field.kind
                && !is_scalar(name)
            {
                let (full, found) = self.names.need(self.scope, name)?;
                field.kind = match found.kind {
                    Kind::MapEntry(key, value) => FieldType::Map { key, value },
                    _ => FieldType::Named(format!(".{full}")),
                };
            }
            if let FieldType::Map { value, .. } = &mut field.kind {
                field.label = None;
                *value = self.qualified(value).unwrap_or_else(|_| value.clone());
            }
        }
        Ok(())
    }

    /// Sorts options, and joins those that set parts of one extension.
    fn options(self, options: &mut Vec<Setting>) {
        let mut joined = IndexMap::<(String, usize), Setting>::new();
        for (index, mut option) in options.drain(..).enumerate() {
            let known = self.names.extension(self.scope, &option.name).filter(|_| option.is_extension);
            let is_single = known.as_ref().is_some_and(|(_, is_repeated)| !is_repeated);
            if let Some((full, _)) = known {
                option.name = full;
                option.value = option.path.drain(..).rev().fold(option.value, |value, part| {
                    Value::Map([(part.replace('(', "[").replace(')', "]"), value)].into())
                });
            }
            match joined.entry((option.name.clone(), if is_single { 0 } else { index + 1 })) {
                Entry::Occupied(mut entry) => merge(&mut entry.get_mut().value, option.value),
                Entry::Vacant(entry) => drop(entry.insert(option)),
            }
        }
        joined.sort_keys();
        for mut option in joined.into_values() {
            match &mut option.value {
                Value::List(items) => items.iter_mut().for_each(|item| self.value(item)),
                other => self.value(other),
            }
            options.push(option);
        }
    }

    fn value(self, value: &mut Value) {
        match value {
            Value::Text(_) => {}
            Value::Word(word) => *word = number(word).unwrap_or_else(|| word.clone()),
            Value::List(items) => {
                items.iter_mut().for_each(|item| self.value(item));
                if let [only] = items.as_slice() {
                    *value = only.clone();
                }
            }
            Value::Map(entries) => {
                for (key, mut inner) in std::mem::take(entries) {
                    let extension = key.strip_prefix('[').and_then(|key| key.strip_suffix(']'));
                    let full = extension.and_then(|name| self.names.extension(self.scope, name));
                    self.value(&mut inner);
                    if !inner.items().is_empty() {
                        entries.entry(full.map_or(key, |(full, _)| format!("[{full}]"))).or_insert(inner);
                    }
                }
                entries.sort_keys();
            }
        }
    }
}

fn merge(earlier: &mut Value, later: Value) {
    match (earlier, later) {
        (Value::Map(entries), Value::Map(more)) => {
            for (key, value) in more {
                match entries.entry(key) {
                    Entry::Vacant(entry) => drop(entry.insert(value)),
                    Entry::Occupied(mut entry) => {
                        entry.get_mut().append(value);
                        // Repeats are dropped, in lists that are short enough to be searched again each time.
                        if let Value::List(items) = entry.get_mut()
                            && items.len() <= 64
                        {
                            let mut seen = HashSet::new();
                            items.retain(|item| seen.insert(print::value(item)));
                        }
                    }
                }
            }
        }
        (earlier, later) => *earlier = later,
    }
}

/// In decimal, with at most three places, as Java's `DecimalFormat` has it.
fn number(word: &str) -> Option<String> {
    let (sign, digits) = word.strip_prefix('-').map_or(("", word), |digits| ("-", digits));
    let whole = match digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X")) {
        Some(hexadecimal) => u128::from_str_radix(hexadecimal, 16),
        None => u128::from_str_radix(digits, if digits.starts_with('0') { 8 } else { 10 }),
    };
    if let Ok(whole) = whole {
        return Some(format!("{}{whole}", if whole == 0 { "" } else { sign }));
    }
    let fraction = word.parse::<f64>().ok().filter(|number| number.is_finite())?;
    Some(format!("{fraction:.3}").trim_end_matches('0').trim_end_matches('.').to_owned())
}

fn reserved(statements: &mut Vec<Vec<Span>>) {
    let mut spans: Vec<_> = statements.drain(..).flatten().map(shortest).collect();
    spans.sort_by_cached_key(rank);
    statements.extend(spans.into_iter().map(|span| vec![span]));
}

fn shortest(span: Span) -> Span {
    match span {
        Span::Range(start, end) if start == end => Span::One(start),
        other => other,
    }
}

fn rank(span: &Span) -> (i32, String) {
    match span {
        Span::One(start) | Span::Range(start, _) => (*start, String::new()),
        Span::Name(name) => (i32::MAX, name.clone()),
    }
}
