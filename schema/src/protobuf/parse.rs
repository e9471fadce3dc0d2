//! From text to syntax. Like Confluent's parser, it leaves unknown options and repeated numbers to `protoc`.

use std::sync::Arc;

use indexmap::IndexMap;
use indexmap::map::Entry;

use super::syntax::{
    Argument, Constant, Enum, Extend, Extensions, Field, FieldType, File, Group, Label, Message, Method, NUMBER_MAX,
    Oneof, Scope, Service, Setting, Span, Value, is_map_key,
};
use super::tokens::{Tokens, is_in_word};
use crate::limits::PROTOBUF_DEPTH_MAX;
use crate::{Error, Result};

pub(super) const NO_EDITIONS: &str = "editions are not supported: use syntax \"proto2\" or \"proto3\"";

pub(super) fn parse(text: &str) -> Result<File> {
    // Scripts paste a whole file into a request, with its byte-order mark.
    let text = thalweg_protocol::unicode::decode_lossy(text.as_bytes());
    let mut parser = Parser { tokens: Tokens::new(&text), is_proto3: false, depth: 0 };
    let mut file = File { syntax: parser.syntax()?, ..File::default() };
    parser.is_proto3 = file.is_proto3();
    while parser.tokens.peek().is_some() {
        parser.declaration(&mut file)?;
    }
    Ok(file)
}

struct Parser<'a> {
    tokens: Tokens<'a>,
    is_proto3: bool,
    depth: usize,
}

impl Parser<'_> {
    fn syntax(&mut self) -> Result<Option<&'static str>> {
        if self.tokens.keyword("edition") {
            return Err(self.tokens.error(NO_EDITIONS));
        }
        if !self.tokens.keyword("syntax") {
            return Ok(None);
        }
        self.tokens.need('=')?;
        let named = self.tokens.string()?;
        let known = ["proto2", "proto3"].into_iter().find(|known| *known == named);
        let syntax = known.ok_or_else(|| self.tokens.error("the syntax is \"proto2\" or \"proto3\""))?;
        self.tokens.need(';').map(|()| Some(syntax))
    }

    fn declaration(&mut self, file: &mut File) -> Result<()> {
        if self.tokens.take(';') || self.scoped(&mut file.scope)? || self.option(&mut file.options)? {
            Ok(())
        } else if file.package.is_none() && self.tokens.keyword("package") {
            file.package = Some(self.tokens.word("a package")?);
            self.tokens.need(';')
        } else if self.tokens.keyword("import") {
            let (is_public, is_weak) = (self.tokens.keyword("public"), self.tokens.keyword("weak"));
            let path = self.plain_string()?;
            let imports = if is_public { &mut file.public_imports } else { &mut file.imports };
            // The stored text has no weak imports.
            imports.extend((!is_weak).then_some(path));
            self.tokens.need(';')
        } else if self.tokens.keyword("service") {
            self.service().map(|service| file.services.push(service))
        } else {
            Err(self.tokens.expected("a message, enum, service, extend, import, option or one package"))
        }
    }

    /// A string that is printed without escapes.
    fn plain_string(&mut self) -> Result<String> {
        let text = self.tokens.string()?;
        let is_plain = !text.contains(['"', '\\', '\n']);
        is_plain.then_some(text).ok_or_else(|| self.tokens.error("a path or name holds a quote, backslash or line end"))
    }

    fn nested<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if self.depth == PROTOBUF_DEPTH_MAX {
            return Err(Error::TooDeep(PROTOBUF_DEPTH_MAX));
        }
        self.depth += 1;
        let outcome = read(self);
        self.depth -= 1;
        outcome
    }

    fn body(&mut self, mut statement: impl FnMut(&mut Self) -> Result<()>) -> Result<()> {
        self.tokens.need('{')?;
        self.nested(|parser| {
            while !parser.tokens.take('}') {
                if !parser.tokens.take(';') {
                    statement(parser)?;
                }
            }
            Ok(())
        })
    }

    /// Reads a message, enum or extend, if one comes.
    fn scoped(&mut self, scope: &mut Scope) -> Result<bool> {
        if self.tokens.keyword("message") {
            scope.messages.push(Arc::new(self.message()?));
        } else if self.tokens.keyword("enum") {
            scope.enums.push(self.enumeration()?);
        } else if self.tokens.keyword("extend") {
            scope.extends.push(self.extend()?);
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    fn message(&mut self) -> Result<Message> {
        let mut message = Message { name: self.tokens.word("a name")?, ..Message::default() };
        self.body(|parser| {
            if parser.scoped(&mut message.scope)?
                || parser.option(&mut message.options)?
                || parser.reserved(&mut message.reserved)?
            {
                Ok(())
            } else if parser.tokens.keyword("oneof") {
                parser.oneof().map(|oneof| message.oneofs.push(oneof))
            } else if parser.tokens.keyword("extensions") {
                message.extensions.push(Extensions { spans: parser.spans(false)?, options: parser.bracketed()? });
                parser.tokens.need(';')
            } else {
                let label = parser.label()?;
                parser.member(label, &mut message.fields, &mut message.groups)
            }
        })?;
        Ok(message)
    }

    /// Groups are read and dropped, as in Confluent's registry.
    fn extend(&mut self) -> Result<Extend> {
        let mut extend = Extend { extended: self.tokens.word("a message")?, fields: Vec::new() };
        self.body(|parser| {
            let label = parser.label()?;
            parser.member(label, &mut extend.fields, &mut Vec::new())
        })?;
        Ok(extend)
    }

    fn oneof(&mut self) -> Result<Oneof> {
        let mut oneof = Oneof { name: self.tokens.word("a name")?, ..Oneof::default() };
        self.body(|parser| match parser.option(&mut oneof.options)? {
            true => Ok(()),
            false => parser.member(None, &mut oneof.fields, &mut oneof.groups),
        })?;
        Ok(oneof)
    }

    fn fields(&mut self) -> Result<Vec<Field>> {
        let mut fields = Vec::new();
        self.body(|parser| {
            let label = parser.label()?;
            parser.field(label).map(|field| fields.push(field))
        })?;
        Ok(fields)
    }

    fn label(&mut self) -> Result<Option<Label>> {
        match Label::ALL.into_iter().find(|label| self.tokens.keyword(label.word())) {
            Some(Label::Required) if self.is_proto3 => Err(self.tokens.error("proto3 has no required fields")),
            None if !self.is_proto3 && self.tokens.peek_word() != "map" => {
                Err(self.tokens.expected("optional, required or repeated (or syntax = \"proto3\" in the first line)"))
            }
            label => Ok(label),
        }
    }

    fn member(&mut self, label: Option<Label>, fields: &mut Vec<Field>, groups: &mut Vec<Group>) -> Result<()> {
        if !self.tokens.keyword("group") {
            return self.field(label).map(|field| fields.push(field));
        }
        let (name, number) = self.numbered()?;
        groups.push(Group { label, name, number, fields: self.fields()? });
        Ok(())
    }

    fn numbered(&mut self) -> Result<(String, i32)> {
        let name = self.tokens.word("a name")?;
        self.tokens.need('=')?;
        Ok((name, self.tokens.integer()?))
    }

    fn field(&mut self, label: Option<Label>) -> Result<Field> {
        let kind = match self.tokens.word("a field or '}'")? {
            word if word == "map" && self.tokens.take('<') => self.map(label)?,
            word => FieldType::Named(word),
        };
        let (name, number) = self.numbered()?;
        let mut options = self.bracketed()?;
        self.tokens.need(';')?;
        options.sort_by_key(|option| (option.is("json_name"), option.is("default")));
        options.iter_mut().filter(|option| option.is("default")).for_each(|default| respell(&mut default.value, &kind));
        Ok(Field { label, kind, name, number, options })
    }

    fn map(&mut self, label: Option<Label>) -> Result<FieldType> {
        let key = self.tokens.word("the key's type")?;
        self.tokens.need(',')?;
        let value = self.tokens.word("the value's type")?;
        self.tokens.need('>')?;
        if label.is_some() || !is_map_key(&key) {
            return Err(self.tokens.error("a map has no label, and its key is an integer, a bool or a string"));
        }
        Ok(FieldType::Map { key, value })
    }

    fn enumeration(&mut self) -> Result<Enum> {
        let mut found = Enum { name: self.tokens.word("a name")?, ..Enum::default() };
        self.body(|parser| {
            if parser.option(&mut found.options)? || parser.reserved(&mut found.reserved)? {
                return Ok(());
            }
            let (name, number) = parser.numbered()?;
            found.constants.push(Constant { name, number, options: parser.bracketed()? });
            parser.tokens.need(';')
        })?;
        Ok(found)
    }

    fn reserved(&mut self, reserved: &mut Vec<Vec<Span>>) -> Result<bool> {
        if !self.tokens.keyword("reserved") {
            return Ok(false);
        }
        reserved.push(self.spans(true)?);
        self.tokens.need(';').map(|()| true)
    }

    fn spans(&mut self, with_names: bool) -> Result<Vec<Span>> {
        let mut spans = Vec::new();
        while spans.is_empty() || self.tokens.take(',') {
            if with_names && self.tokens.is_at_string() {
                spans.push(Span::Name(self.plain_string()?));
                continue;
            }
            let start = self.tokens.integer()?;
            spans.push(match self.tokens.keyword("to") {
                true if self.tokens.keyword("max") => Span::Range(start, NUMBER_MAX),
                true => Span::Range(start, self.tokens.integer()?),
                false => Span::One(start),
            });
        }
        Ok(spans)
    }

    fn service(&mut self) -> Result<Service> {
        let mut service = Service { name: self.tokens.word("a name")?, ..Service::default() };
        self.body(|parser| match parser.option(&mut service.options)? {
            true => Ok(()),
            false => parser.method().map(|method| service.methods.push(method)),
        })?;
        Ok(service)
    }

    fn method(&mut self) -> Result<Method> {
        if !self.tokens.keyword("rpc") {
            return Err(self.tokens.expected("rpc, option or '}'"));
        }
        let (name, request) = (self.tokens.word("a name")?, self.argument()?);
        if !self.tokens.keyword("returns") {
            return Err(self.tokens.expected("returns"));
        }
        let mut method = Method { name, request, response: self.argument()?, options: Vec::new() };
        if !self.tokens.take(';') {
            self.body(|parser| match parser.option(&mut method.options)? {
                true => Ok(()),
                false => Err(parser.tokens.expected("option or '}'")),
            })?;
        }
        Ok(method)
    }

    fn argument(&mut self) -> Result<Argument> {
        self.tokens.need('(')?;
        let argument = Argument { is_stream: self.tokens.keyword("stream"), message: self.tokens.word("a message")? };
        self.tokens.need(')').map(|()| argument)
    }

    /// Reads an `option` statement, if one comes.
    fn option(&mut self, options: &mut Vec<Setting>) -> Result<bool> {
        if !self.tokens.keyword("option") {
            return Ok(false);
        }
        options.push(self.setting()?);
        self.tokens.need(';').map(|()| true)
    }

    fn bracketed(&mut self) -> Result<Vec<Setting>> {
        let mut options = Vec::new();
        if self.tokens.take('[') {
            while options.is_empty() || self.tokens.take(',') {
                options.push(self.setting()?);
            }
            self.tokens.need(']')?;
        }
        Ok(options)
    }

    fn enclosed(&mut self, closing: char) -> Result<String> {
        let name = self.tokens.word("an option")?;
        self.tokens.need(closing).map(|()| name)
    }

    fn setting(&mut self) -> Result<Setting> {
        let is_extension = self.tokens.take('(');
        let name = if is_extension { self.enclosed(')')? } else { self.tokens.word("an option")? };
        let mut path = Vec::new();
        while !self.tokens.take('=') {
            if self.tokens.take('(') {
                path.push(format!("({})", self.enclosed(')')?));
            } else if self.tokens.peek() == Some('.') {
                path.extend(
                    self.tokens.word("an option")?.split('.').filter(|part| !part.is_empty()).map(String::from),
                );
            } else {
                return Err(self.tokens.expected("'='"));
            }
            if self.depth + path.len() > PROTOBUF_DEPTH_MAX {
                return Err(Error::TooDeep(PROTOBUF_DEPTH_MAX));
            }
        }
        Ok(Setting { name: name.trim_end_matches('.').to_owned(), is_extension, path, value: self.value()? })
    }

    fn value(&mut self) -> Result<Value> {
        if self.tokens.is_at_string() {
            self.tokens.string().map(Value::Text)
        } else if self.tokens.take('{') {
            self.nested(Self::entries).map(Value::Map)
        } else if self.tokens.take('[') {
            let mut items = Vec::new();
            while !self.tokens.take(']') {
                items.push(self.nested(Self::value)?);
                self.tokens.take(',');
            }
            Ok(Value::List(items))
        } else {
            self.tokens.word("a value").map(Value::Word)
        }
    }

    fn entries(&mut self) -> Result<IndexMap<String, Value>> {
        let mut entries = IndexMap::<String, Value>::new();
        while !self.tokens.take('}') {
            let key = match self.tokens.take('[') {
                true => format!("[{}]", self.enclosed(']')?),
                false => self.tokens.word("a field or '}'")?,
            };
            if self.tokens.peek() != Some('{') {
                self.tokens.need(':')?;
            }
            match (entries.entry(key), self.value()?) {
                (Entry::Occupied(mut entry), value) => entry.get_mut().append(value),
                (Entry::Vacant(entry), value) => drop(entry.insert(value)),
            }
            let _ = self.tokens.take(',') || self.tokens.take(';');
        }
        Ok(entries)
    }
}

/// Confluent quotes the default of a string only. Other defaults keep their quotes where they need them to be read.
fn respell(default: &mut Value, kind: &FieldType) {
    let Some(text) = default.as_str().map(str::to_owned) else { return };
    let is_word = (1..64).contains(&text.len()) && text.chars().all(is_in_word);
    let is_string = matches!(kind, FieldType::Named(name) if name == "string");
    *default = if is_word && !is_string { Value::Word(text) } else { Value::Text(text) };
}
