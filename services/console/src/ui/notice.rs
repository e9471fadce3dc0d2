//! A message that stands out: a state, an explanation or an error.

use askama::Template;

use super::{Html, Link, Tone, prose};
use crate::problem::Problem;

#[derive(Template)]
#[template(path = "notice.html")]
pub(crate) struct Notice {
    tone: Tone,
    title: Html,
    paragraphs: Vec<Html>,
    link: Option<Link>,
    /// A summary, and labelled paragraphs that unfold below it.
    more: Option<(String, Vec<(&'static str, Html)>)>,
}

impl Notice {
    pub(crate) fn new(tone: Tone, title: &str) -> Self {
        Self { tone, title: prose(&sentence(title)), paragraphs: Vec::new(), link: None, more: None }
    }

    #[must_use]
    pub(crate) fn says(mut self, text: &str) -> Self {
        self.paragraphs.extend(text.lines().map(prose));
        self
    }

    #[must_use]
    pub(crate) fn link(self, link: Link) -> Self {
        Self { link: Some(link), ..self }
    }

    #[must_use]
    pub(crate) fn more(self, summary: String, parts: Vec<(&'static str, String)>) -> Self {
        Self { more: Some((summary, parts.into_iter().map(|(label, text)| (label, prose(&text))).collect())), ..self }
    }

    pub(crate) fn html(&self) -> Html {
        Html::of(self)
    }
}

impl From<&Problem> for Notice {
    fn from(problem: &Problem) -> Self {
        Self::new(Tone::Bad, &problem.message).says(&sentence(problem.hint.as_deref().unwrap_or_default()))
    }
}

/// The libraries' messages begin in lower case.
fn sentence(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or_else(String::new, |first| format!("{}{}", first.to_ascii_uppercase(), letters.as_str()))
}
