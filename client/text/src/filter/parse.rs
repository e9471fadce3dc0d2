//! The parser of filters. Text that does not begin like a comparison is searched for as it is.

use super::field::{Field, Step};
use super::{Filter, Literal, Operator};
use crate::files::Flaw;

const CHARACTERS_MAX: usize = 1000;
const COMPARISONS_MAX: usize = 16;
const DEPTH_MAX: usize = 16;

/// Longer symbols come first. The last value negates.
const OPERATORS: [(&str, Operator, bool); 10] = [
    ("==", Operator::Equal, false),
    ("!=", Operator::Equal, true),
    ("<=", Operator::AtMost, false),
    (">=", Operator::AtLeast, false),
    ("=", Operator::Equal, false),
    ("<", Operator::Less, false),
    (">", Operator::Greater, false),
    ("contains", Operator::Contains, false),
    ("starts", Operator::Starts, false),
    ("ends", Operator::Ends, false),
];

const EXAMPLE: &str =
    "Write a filter like `key = k-17 and value.amount > 100`. To search for plain text, put it in quotes.";

struct Parser<'a> {
    rest: &'a str,
    comparisons: usize,
    /// The text has begun like a comparison, so a mistake in it is an error.
    is_comparison: bool,
    now_ms: i64,
}

impl Filter {
    pub fn parse(text: &str, now_ms: i64) -> Result<Self, Flaw> {
        if text.chars().count() > CHARACTERS_MAX {
            return Err(Flaw::new(format!("The search is longer than {CHARACTERS_MAX} characters.")));
        }
        let mut parser = Parser { rest: text, comparisons: 0, is_comparison: false, now_ms };
        match parser
            .any(0)
            .and_then(|filter| if parser.rest.trim().is_empty() { Ok(filter) } else { Err("`and` or `or`") })
        {
            Ok(filter) => Ok(filter),
            Err(_) if !parser.is_comparison => Ok(Self::Anywhere(Literal::new(text, true))),
            Err(expected) => {
                let place = Some(parser.rest.trim()).filter(|rest| !rest.is_empty());
                let place = place.map_or_else(|| "its end".to_owned(), |rest| format!("`{rest:.40}`"));
                Err(Flaw::new(format!("The filter needs {expected} at {place}.")).hint(EXAMPLE))
            }
        }
    }
}

impl Field {
    /// A column of the list. A bare name is a field of the value.
    pub fn parse(text: &str) -> Result<Self, Flaw> {
        let whole = |rest: &str| {
            let mut parser = Parser { rest, comparisons: 0, is_comparison: false, now_ms: 0 };
            parser.field().ok().filter(|_| parser.rest.is_empty())
        };
        whole(text).or_else(|| whole(&format!("value.{text}"))).ok_or_else(|| {
            Flaw::new(format!("`{text:.100}` is no field."))
                .hint("Write columns like `amount, key.id, header.trace-id`.")
        })
    }
}

/// The error is what was expected.
type Parsed<T> = Result<T, &'static str>;

fn is_name(character: char) -> bool {
    character.is_alphanumeric() || "_-$@".contains(character)
}

impl<'a> Parser<'a> {
    fn any(&mut self, depth: usize) -> Parsed<Filter> {
        self.list("or", Filter::Any, |parser| parser.list("and", Filter::All, |parser| parser.one(depth)))
    }

    fn list(
        &mut self,
        word: &str,
        join: fn(Vec<Filter>) -> Filter,
        item: impl Fn(&mut Self) -> Parsed<Filter>,
    ) -> Parsed<Filter> {
        let mut items = vec![item(self)?];
        while self.take(word) {
            items.push(item(self)?);
        }
        Ok(<[_; 1]>::try_from(items).map_or_else(join, |[only]| only))
    }

    fn one(&mut self, depth: usize) -> Parsed<Filter> {
        if depth > DEPTH_MAX {
            return Err("less nesting");
        }
        if self.take("not") {
            return Ok(Filter::Not(Box::new(self.one(depth + 1)?)));
        }
        if self.take("(") {
            let inner = self.any(depth + 1)?;
            return if self.take(")") { Ok(inner) } else { Err("`)`") };
        }
        self.comparisons += 1;
        if self.comparisons > COMPARISONS_MAX {
            return Err("at most 16 comparisons");
        }
        match self.quoted()? {
            Some(text) => Ok(Filter::Anywhere(Literal::new(&text, true))),
            None => self.comparison(),
        }
    }

    fn comparison(&mut self) -> Parsed<Filter> {
        let field = self.field()?;
        if self.take("exists") {
            self.is_comparison = true;
            return Ok(Filter::Exists(field));
        }
        let found = OPERATORS.into_iter().find(|(symbol, ..)| self.take(symbol));
        let (_, operator, is_negated) = found.ok_or("`=`, `!=`, `<`, `>`, `contains`, `starts`, `ends` or `exists`")?;
        self.is_comparison = true;
        let before = self.rest;
        let (text, is_quoted) = match self.quoted()? {
            Some(text) => (text, true),
            None => (self.run(|it| !it.is_whitespace() && it != ')').ok_or("a value")?.to_owned(), false),
        };
        let literal = match field {
            Field::Timestamp => crate::time::parse(&(text + self.clock()), self.now_ms)
                .map(|ms| Literal::new(&ms.to_string(), false))
                .ok_or("a time"),
            Field::Partition | Field::Offset => {
                Some(Literal::new(&text, false)).filter(|it| it.number.is_some()).ok_or("a number")
            }
            _ => Ok(Literal::new(&text, is_quoted)),
        };
        let filter = Filter::Compare(field, operator, literal.inspect_err(|_| self.rest = before)?);
        Ok(if is_negated { Filter::Not(Box::new(filter)) } else { filter })
    }

    /// The time of day after a date, with its space, as the list prints it.
    fn clock(&mut self) -> &'a str {
        let after = self.rest.strip_prefix(' ').filter(|after| after.starts_with(|it: char| it.is_ascii_digit()));
        let length = after.map_or(0, |after| 1 + after.find([' ', ')']).unwrap_or(after.len()));
        let (clock, rest) = self.rest.split_at(length);
        self.rest = rest;
        clock
    }

    fn field(&mut self) -> Parsed<Field> {
        Ok(match () {
            () if self.take("key") => Field::Key(self.path()?),
            () if self.take("value") => Field::Value(self.path()?),
            () if self.take("header") || self.take("headers") => Field::Header(self.header()?),
            () if self.take("partition") => Field::Partition,
            () if self.take("offset") => Field::Offset,
            () if self.take("timestamp") => Field::Timestamp,
            () => return Err("`key`, `value`, `header`, `partition`, `offset` or `timestamp`"),
        })
    }

    fn path(&mut self) -> Parsed<Vec<Step>> {
        let mut steps = Vec::new();
        while self.rest.starts_with(['.', '[']) {
            self.is_comparison = true;
            if steps.len() == DEPTH_MAX {
                return Err("a shorter path");
            }
            steps.push(if self.take(".") {
                Step::Member(self.run(is_name).ok_or("a name")?.to_owned())
            } else {
                self.index()?
            });
        }
        Ok(steps)
    }

    /// `[0]` or `["name"]`
    fn index(&mut self) -> Parsed<Step> {
        let expected = "`[0]` or `[\"name\"]`";
        self.take("[").then_some(()).ok_or(expected)?;
        let step = match self.quoted()? {
            Some(name) => Step::Member(name),
            None => {
                Step::Item(self.run(|it| it.is_ascii_digit()).and_then(|index| index.parse().ok()).ok_or(expected)?)
            }
        };
        if self.take("]") { Ok(step) } else { Err("`]`") }
    }

    /// Its name may have dots.
    fn header(&mut self) -> Parsed<String> {
        self.is_comparison |= self.rest.starts_with(['.', '[']);
        if self.take(".") {
            return self.run(|it| is_name(it) || it == '.').map(str::to_owned).ok_or("a name");
        }
        if let Step::Member(name) = self.index()? { Ok(name) } else { Err("a name in quotes") }
    }

    /// A symbol, or a whole word in any case.
    fn take(&mut self, token: &str) -> bool {
        let Some((start, rest)) = self.rest.trim_start().split_at_checked(token.len()) else { return false };
        let is_taken = start.eq_ignore_ascii_case(token) && !(token.starts_with(is_name) && rest.starts_with(is_name));
        if is_taken {
            self.rest = rest;
        }
        is_taken
    }

    fn run(&mut self, belongs: impl Fn(char) -> bool) -> Option<&'a str> {
        let text = self.rest.trim_start();
        let (run, rest) = text.split_at(text.find(|it| !belongs(it)).unwrap_or(text.len()));
        self.rest = rest;
        (!run.is_empty()).then_some(run)
    }

    fn quoted(&mut self) -> Parsed<Option<String>> {
        let (mut characters, mut text) = (self.rest.trim_start().chars(), String::new());
        let Some(quote) = characters.next().filter(|first| ['"', '\''].contains(first)) else { return Ok(None) };
        loop {
            match characters.next().ok_or("a closing quote")? {
                '\\' => text.extend(characters.next().map(|escaped| match escaped {
                    'n' => '\n',
                    't' => '\t',
                    other => other,
                })),
                character if character == quote => break,
                character => text.push(character),
            }
        }
        self.rest = characters.as_str();
        Ok(Some(text))
    }
}
