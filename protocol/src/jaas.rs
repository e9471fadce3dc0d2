//! Parses `sasl.jaas.config`: one Java login module, whose options hold users and settings.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::Chars;

use crate::java_text::quoted;

/// `class required key="value" …;` It holds passwords, so it has no `Debug`.
#[derive(Default)]
pub struct Entry {
    pub class: String,
    pub options: BTreeMap<String, String>,
}

#[derive(PartialEq, Eq)]
enum Token {
    Text(String),
    Equals,
    Semicolon,
}

const FLAGS: [&str; 4] = ["required", "requisite", "sufficient", "optional"];

impl Entry {
    /// Errors follow Kafka's messages and never include an option's value.
    pub fn parse(text: &str) -> Result<Self, String> {
        match Self::salvage(text) {
            (entry, None) => Ok(entry),
            (_, Some(flaw)) => Err(flaw),
        }
    }

    /// All that can be read, and the first flaw. A client does without the flag and the semicolon.
    pub fn salvage(text: &str) -> (Self, Option<String>) {
        let tokens = match tokens(text) {
            Ok(tokens) => tokens,
            Err(flaw) => return (Self::default(), Some(flaw)),
        };

        let mut entry = Self::default();
        let mut flaws = Vec::new();
        let mut rest = match tokens.as_slice() {
            [Token::Text(class), Token::Text(flag), rest @ ..] if FLAGS.contains(&flag.to_lowercase().as_str()) => {
                entry.class.clone_from(class);
                rest
            }
            [Token::Text(_), ..] => {
                flaws.push("Login module control flag not specified in JAAS config".to_owned());
                &tokens
            }
            _ => return (entry, Some("JAAS config property does not contain any login modules".to_owned())),
        };

        loop {
            rest = match rest {
                [Token::Text(key), Token::Equals, Token::Text(value), rest @ ..] => {
                    entry.options.insert(key.clone(), value.clone());
                    rest
                }
                [Token::Text(key), rest @ ..] => {
                    flaws.push(format!("Value not specified for key '{key}' in JAAS config"));
                    rest
                }
                [Token::Semicolon] => break,
                [Token::Semicolon, ..] => {
                    flaws.push(
                        "JAAS config property contains more than one login module, should be 1 module".to_owned(),
                    );
                    break;
                }
                [] | [Token::Equals, ..] => {
                    flaws.push("JAAS config entry not terminated by semi-colon".to_owned());
                    break;
                }
            };
        }
        (entry, flaws.into_iter().next())
    }
}

fn tokens(text: &str) -> Result<Vec<Token>, String> {
    let mut characters = text.chars().peekable();
    let mut tokens = Vec::new();
    while let Some(next) = characters.next() {
        match next {
            '=' => tokens.push(Token::Equals),
            ';' => tokens.push(Token::Semicolon),
            quote @ ('"' | '\'') => {
                let text = quoted(&mut characters, quote);
                tokens.push(Token::Text(text.ok_or("a quoted value in the JAAS config has no closing quote")?));
            }
            '/' if matches!(characters.peek(), Some('/' | '*')) => skip_comment(&mut characters),
            space if space.is_whitespace() => {}
            first => {
                // A value in base64 may end in `=`.
                let is_value = tokens.last() == Some(&Token::Equals);
                let is_part = |next: &char| match next {
                    '=' => is_value,
                    ';' | '"' | '\'' => false,
                    other => !other.is_whitespace(),
                };

                let mut word = String::from(first);
                word.extend(std::iter::from_fn(|| characters.next_if(is_part)));
                tokens.push(Token::Text(word));
            }
        }
    }
    Ok(tokens)
}

fn skip_comment(characters: &mut Peekable<Chars<'_>>) {
    if characters.next() == Some('/') {
        while characters.next().is_some_and(|next| next != '\n') {}
        return;
    }
    let mut before = ' ';
    for next in characters.by_ref() {
        if (before, next) == ('*', '/') {
            return;
        }
        before = next;
    }
}
