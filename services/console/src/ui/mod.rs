//! The parts that pages are made of. Each has a template in `templates/`.

mod cell;
mod chart;
mod code;
mod command;
mod figure;
mod flow;
mod form;
pub(crate) mod format;
pub(crate) mod losses;
mod notice;
mod page;
mod review;
mod table;

use std::fmt;

use askama::Template;
use thalweg_text::escape::printable;

pub(crate) use self::cell::{Cell, Link};
pub(crate) use self::chart::{Chart, Line, Unit};
pub(crate) use self::code::{Code, Syntax};
pub(crate) use self::command::Command;
pub(crate) use self::figure::Figure;
pub(crate) use self::flow::{Flow, Stop};
pub(crate) use self::form::{Done, Field, Form, Plan, query_form};
pub(crate) use self::notice::Notice;
pub(crate) use self::page::{Page, facts};
pub(crate) use self::review::Review;
pub(crate) use self::table::Table;

/// Markup that a template has made.
#[derive(Clone, Hash)]
pub(crate) struct Html(String);

impl Html {
    pub(crate) fn of(template: &impl Template) -> Self {
        Self(template.render().expect("no value of a template fails to format"))
    }

    pub(crate) fn joined(blocks: impl IntoIterator<Item = Self>) -> Self {
        Self(blocks.into_iter().map(String::from).collect())
    }

    /// In a box of a class that the stylesheet or a script knows.
    pub(crate) fn named(class: &'static str, blocks: impl IntoIterator<Item = Self>) -> Self {
        Self::of(&Named { class, blocks: Self::joined(blocks) })
    }
}

#[derive(Template)]
#[template(ext = "html", source = r#"<div class="{{ class }}">{{ blocks }}</div>"#)]
struct Named {
    class: &'static str,
    blocks: Html,
}

/// Blocks in two columns, where there is room.
pub(crate) fn side_by_side(blocks: impl IntoIterator<Item = Html>) -> Html {
    Html::named("pair", blocks)
}

impl askama::filters::HtmlSafe for Html {}

impl fmt::Display for Html {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl From<Html> for String {
    fn from(html: Html) -> Self {
        html.0
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Tone {
    Good,
    Plain,
    Warn,
    Bad,
}

/// Its class in the stylesheet.
impl fmt::Display for Tone {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Good => "good",
            Self::Plain => "plain",
            Self::Warn => "warn",
            Self::Bad => "bad",
        })
    }
}

#[derive(Template)]
#[template(
    ext = "html",
    source = "{% for part in text.split('`') %}\
              {% if loop.index % 2 == 0 %}<code>{{ part }}</code>{% else %}{{ part }}{% endif %}{% endfor %}"
)]
struct Prose {
    text: String,
}

/// Sentences in which backticks enclose code.
pub(crate) fn prose(text: &str) -> Html {
    Html::of(&Prose { text: clipped(text, 4000) })
}

/// One line of a client's text. Control and direction characters become visible escapes.
pub(crate) fn clipped(text: &str, characters_max: usize) -> String {
    match text.char_indices().nth(characters_max) {
        Some((end, _)) => printable(text.split_at(end).0) + "…",
        None => printable(text),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn prose_has_no_markup_but_its_code() {
        let html = super::prose("<b> `<i>\u{202e}` &").to_string();
        assert_eq!(html, "&#60;b&#62; <code>&#60;i&#62;\\u{202e}</code> &#38;");
    }
}
