//! One value in a table or among a page's facts.

use std::cmp::Ordering;

use askama::Template;

use super::{Figure, Html, Tone, clipped, format};
use crate::limits::CELL_CHARACTERS_MAX;

#[derive(Clone)]
pub(crate) struct Link {
    pub(crate) label: String,
    pub(crate) href: String,
    /// Its class in the stylesheet.
    pub(super) class: &'static str,
}

impl Link {
    pub(crate) fn new(label: &str, href: impl Into<String>) -> Self {
        Self { label: clipped(label, CELL_CHARACTERS_MAX), href: href.into(), class: "" }
    }

    #[must_use]
    pub(crate) fn primary(self) -> Self {
        Self { class: "primary", ..self }
    }

    #[must_use]
    pub(crate) fn danger(self) -> Self {
        Self { class: "danger", ..self }
    }
}

#[derive(Default, Template)]
#[template(path = "cell.html")]
pub(crate) struct Cell {
    text: String,
    href: Option<String>,
    is_code: bool,
    is_faint: bool,
    badge: Option<Tone>,
    note: Option<String>,
    /// Between 0 and 1.
    share: Option<f64>,
    actions: Vec<Link>,
    /// Cells without it sort by their text, before all others.
    rank: Option<f64>,
}

impl Cell {
    pub(crate) fn text(text: impl Into<String>) -> Self {
        let text = text.into();
        if text.is_empty() { Self::none() } else { Self { text, ..Self::default() } }
    }

    pub(crate) fn none() -> Self {
        Self { text: "–".to_owned(), is_faint: true, ..Self::default() }
    }

    /// A figure that cannot be had now.
    pub(crate) fn unknown() -> Self {
        Self { rank: None, ..Self::badge("Unknown", Tone::Warn) }
    }

    pub(crate) fn code(text: impl Into<String>) -> Self {
        Self { is_code: true, ..Self::text(text) }
    }

    pub(crate) fn link(text: &str, href: String) -> Self {
        Self { text: if text.is_empty() { "(empty)" } else { text }.to_owned(), href: Some(href), ..Self::default() }
    }

    /// Sorts by its tone.
    pub(crate) fn badge(text: impl Into<String>, tone: Tone) -> Self {
        Self { badge: Some(tone), rank: Some(f64::from(tone as u8)), ..Self::text(text) }
    }

    /// An offset that exists, whether it is known or not.
    pub(crate) fn offset(offset: Option<i64>) -> Self {
        if offset.is_some() { Self::id(offset) } else { Self::unknown() }
    }

    /// An id or an offset, without separators.
    pub(crate) fn id(number: Option<impl Into<i64>>) -> Self {
        number
            .map(Into::into)
            .map_or_else(Self::none, |it| Self { rank: Some(it as f64), ..Self::text(it.to_string()) })
    }

    pub(crate) fn count(amount: Figure) -> Self {
        Self::measured(amount, format::amount)
    }

    pub(crate) fn bytes(size: Figure) -> Self {
        Self::measured(size, |size| format::bytes(size as u64))
    }

    pub(crate) fn byte_rate(rate: Figure) -> Self {
        Self::measured(rate, |rate| format!("{}/s", format::bytes(rate as u64)))
    }

    pub(crate) fn seconds(seconds: Figure) -> Self {
        Self::measured(seconds, format::duration)
    }

    pub(crate) fn share(share: Figure) -> Self {
        Self { share: share.value(), ..Self::measured(share, |share| format!("{:.0} %", share * 100.0)) }
    }

    pub(crate) fn time(unix_ms: i64) -> Self {
        Self { rank: Some(unix_ms as f64), ..Self::text(format::time(unix_ms)) }
    }

    pub(crate) fn actions(actions: impl IntoIterator<Item = Option<Link>>) -> Self {
        Self { actions: actions.into_iter().flatten().collect(), ..Self::default() }
    }

    /// A second line.
    #[must_use]
    pub(crate) fn note(self, note: impl AsRef<str>) -> Self {
        Self { note: Some(clipped(note.as_ref(), CELL_CHARACTERS_MAX)).filter(|note| !note.is_empty()), ..self }
    }

    #[must_use]
    pub(crate) fn linked(self, href: Option<String>) -> Self {
        Self { href, ..self }
    }

    #[must_use]
    pub(crate) fn ranked(self, rank: f64) -> Self {
        Self { rank: Some(rank), ..self }
    }

    fn measured(figure: Figure, text: impl FnOnce(f64) -> String) -> Self {
        let cell = match figure {
            Figure::Known(value) => Self { is_faint: value == 0.0, ..Self::text(text(value)) },
            Figure::AtLeast(bound) if bound > 0.0 => Self::text(format!("≥ {}", text(bound))),
            Figure::AtLeast(_) | Figure::Unknown => return Self::unknown(),
            Figure::Stale(value, age) => {
                Self::badge(format!("{}, {} ago", text(value), format::duration(age.as_secs() as f64)), Tone::Warn)
            }
            Figure::Pending => Self { text: "…".to_owned(), ..Self::none() },
            Figure::Forbidden => Self::badge("No right", Tone::Plain),
            Figure::Absent => Self::none(),
        };
        Self { rank: figure.value(), ..cell }
    }

    /// `wanted` is in lower case.
    pub(super) fn contains(&self, wanted: &str) -> bool {
        self.text.to_lowercase().contains(wanted)
    }

    pub(super) fn order(&self, other: &Self) -> Ordering {
        let rank = |cell: &Self| cell.rank.unwrap_or(f64::NEG_INFINITY);
        rank(self).total_cmp(&rank(other)).then_with(|| self.text.cmp(&other.text))
    }

    pub(super) fn html(self) -> Html {
        Html::of(&Self { text: clipped(&self.text, CELL_CHARACTERS_MAX), ..self })
    }
}
