//! Parses `sasl.jaas.config`: one Java login module, whose options hold users and settings.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::Chars;

use thalweg_protocol::java_text::quoted;

use super::Secret;

/// `class required key="value" …;`
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LoginModule {
    pub class: String,
    pub options: BTreeMap<String, Secret>,
}

#[derive(PartialEq, Eq)]
enum Token {
    Text(String),
    Equals,
    Semicolon,
}

impl LoginModule {
    /// Errors follow Kafka's messages and never include an option's value.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut tokens = tokens(text)?.into_iter();
        let Some(Token::Text(class)) = tokens.next() else {
            return Err("JAAS config property does not contain any login modules".to_owned());
        };
        match tokens.next() {
            Some(Token::Text(flag))
                if ["required", "requisite", "sufficient", "optional"].contains(&flag.to_lowercase().as_str()) => {}
            _ => return Err("Login module control flag not specified in JAAS config".to_owned()),
        }
        let mut options = BTreeMap::new();
        loop {
            let key = match tokens.next() {
                Some(Token::Text(key)) => key,
                Some(Token::Semicolon) => break,
                _ => return Err("JAAS config entry not terminated by semi-colon".to_owned()),
            };
            let (Some(Token::Equals), Some(Token::Text(value))) = (tokens.next(), tokens.next()) else {
                return Err(format!("Value not specified for key '{key}' in JAAS config"));
            };
            options.insert(key, Secret::new(value));
        }
        match tokens.next() {
            None => Ok(Self { class, options }),
            Some(_) => Err("JAAS config property contains more than one login module, should be 1 module".to_owned()),
        }
    }

    pub fn option(&self, name: &str) -> Option<&str> {
        self.options.get(name).map(Secret::reveal)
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
                let mut word = String::from(first);
                while let Some(more) =
                    characters.next_if(|next| !next.is_whitespace() && !matches!(next, '=' | ';' | '"' | '\''))
                {
                    word.push(more);
                }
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
