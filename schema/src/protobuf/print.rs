//! From syntax to text, in Confluent's layout. GUIDs depend on every byte of it.

use super::syntax::{
    Argument, Enum, Extend, Field, File, Group, Label, Message, Method, NUMBER_MAX, Oneof, Scope, Service, Setting,
    Span, Value,
};
use super::tokens::ESCAPES;

pub(super) fn print(file: &File) -> String {
    let mut text = String::new();
    text.extend(file.syntax.map(|syntax| format!("syntax = \"{syntax}\";\n")));
    text.extend(file.package.as_ref().map(|package| format!("package {package};\n")));
    let public = file.public_imports.iter().map(|path| format!("import public \"{path}\";\n"));
    let sections = [
        file.imports.iter().map(|path| format!("import \"{path}\";\n")).chain(public).collect(),
        all(&file.options, statement),
        types(&file.scope),
        all(&file.scope.extends, extend),
        all(&file.services, service),
    ];
    text.extend(sections.iter().filter(|section| !section.is_empty()).map(|section| format!("\n{section}")));
    text
}

fn all<T>(items: &[T], print: impl Fn(&T) -> String) -> String {
    items.iter().map(print).collect()
}

fn indented(text: &str) -> String {
    text.split_terminator('\n').flat_map(|line| ["  ", line, "\n"]).collect()
}

/// Each section that is not empty begins with a line end. Empty lines are indented with the rest.
fn block(head: &str, sections: &[String]) -> String {
    let sections = sections.iter().filter(|section| !section.is_empty());
    format!("{head} {{{}}}\n", sections.map(|section| format!("\n{}", indented(section))).collect::<String>())
}

fn types(scope: &Scope) -> String {
    all(&scope.messages, |one| message(one)) + &all(&scope.enums, enumeration)
}

fn message(message: &Message) -> String {
    let sections = [
        reserved(&message.reserved),
        all(&message.options, statement),
        all(&message.fields, field),
        all(&message.oneofs, oneof),
        all(&message.groups, group),
        all(&message.extensions, |one| format!("extensions {}{};\n", spans(&one.spans), bracketed(&one.options))),
        all(&message.scope.extends, extend),
        types(&message.scope),
    ];
    block(&format!("message {}", message.name), &sections)
}

fn enumeration(one: &Enum) -> String {
    let constants = all(&one.constants, |one| format!("{} = {}{};\n", one.name, one.number, bracketed(&one.options)));
    block(&format!("enum {}", one.name), &[reserved(&one.reserved) + &all(&one.options, statement) + &constants])
}

fn oneof(one: &Oneof) -> String {
    let sections = [all(&one.options, statement), all(&one.fields, field), all(&one.groups, group)];
    block(&format!("oneof {}", one.name), &sections)
}

fn label(label: Option<Label>) -> String {
    label.map(|label| format!("{} ", label.word())).unwrap_or_default()
}

fn field(one: &Field) -> String {
    format!("{}{} {} = {}{};\n", label(one.label), one.kind, one.name, one.number, bracketed(&one.options))
}

fn group(one: &Group) -> String {
    block(&format!("{}group {} = {}", label(one.label), one.name, one.number), &[all(&one.fields, field)])
}

fn extend(one: &Extend) -> String {
    block(&format!("extend {}", one.extended), &[all(&one.fields, field)])
}

fn service(one: &Service) -> String {
    block(&format!("service {}", one.name), &[all(&one.options, statement), all(&one.methods, method)])
}

fn method(one: &Method) -> String {
    let argument = |one: &Argument| format!("({}{})", if one.is_stream { "stream " } else { "" }, one.message);
    let head = format!("rpc {} {} returns {}", one.name, argument(&one.request), argument(&one.response));
    if one.options.is_empty() {
        format!("{head};\n")
    } else {
        format!("{};\n", block(&head, &[all(&one.options, statement)]).trim_end())
    }
}

fn reserved(statements: &[Vec<Span>]) -> String {
    all(statements, |one| format!("reserved {};\n", spans(one)))
}

fn spans(spans: &[Span]) -> String {
    let printed = spans.iter().map(|span| match span {
        Span::One(number) => number.to_string(),
        Span::Range(start, NUMBER_MAX..) => format!("{start} to max"),
        Span::Range(start, end) => format!("{start} to {end}"),
        Span::Name(name) => format!("\"{name}\""),
    });
    printed.collect::<Vec<_>>().join(", ")
}

fn statement(option: &Setting) -> String {
    format!("option {};\n", setting(option))
}

fn bracketed(options: &[Setting]) -> String {
    if options.is_empty() { String::new() } else { format!(" {}", short_list(options.iter().map(setting).collect())) }
}

fn setting(option: &Setting) -> String {
    let name = if option.is_extension { format!("({})", option.name) } else { option.name.clone() };
    let printed = match &option.value {
        Value::List(items) => short_list(items.iter().map(value).collect()),
        other => value(other),
    };
    format!("{name}{} = {printed}", all(&option.path, |part| format!(".{part}")))
}

/// A single item stays on its line.
fn short_list(items: Vec<String>) -> String {
    if let [only] = items.as_slice() { format!("[{only}]") } else { format!("[\n{}]", lines(&items)) }
}

fn lines(items: &[String]) -> String {
    indented(&items.join(",\n"))
}

pub(super) fn value(one: &Value) -> String {
    match one {
        Value::Word(word) => word.clone(),
        Value::Text(text) => {
            let escaped = text.chars().flat_map(|character| {
                let letter = ESCAPES.iter().find(|(_, meant)| *meant == character).map(|(letter, _)| *letter);
                letter.map(|_| '\\').into_iter().chain([letter.unwrap_or(character)])
            });
            format!("\"{}\"", escaped.collect::<String>())
        }
        Value::List(items) => format!("[\n{}]", lines(&items.iter().map(value).collect::<Vec<_>>())),
        Value::Map(entries) => {
            let entries = entries.iter().map(|(key, inner)| format!("{key}: {}", value(inner)));
            format!("{{\n{}}}", lines(&entries.collect::<Vec<_>>()))
        }
    }
}
