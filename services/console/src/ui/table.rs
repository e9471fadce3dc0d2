//! A table that the server searches, sorts and pages. The address holds its state: `q`, `sort` and `page`.

use askama::Template;

use super::{Cell, Html, Link, format, prose};
use crate::limits::PAGE_ROWS;
use crate::problem::ASK_FOR_RIGHTS;
use crate::visit::Visit;

pub(crate) struct Table<'a, T> {
    rows: &'a [T],
    layout: Layout<'a>,
}

/// The part that does not depend on the type of the rows.
#[derive(Default)]
struct Layout<'a> {
    title: &'a str,
    count: usize,
    columns: Vec<Column<'a>>,
    /// Before the names of its parameters, for all but a page's main table.
    prefix: String,
    has_heading: bool,
    has_search: bool,
    /// A column's key. With `-` before it, the order is descending.
    sort: &'a str,
    /// Shows only so many rows, and no controls.
    top: Option<usize>,
    link: Option<Link>,
    may_lack_rows: bool,
    is_filtered: bool,
    empty: Option<(&'a str, &'a str)>,
}

struct Column<'a> {
    title: &'a str,
    kind: Kind,
    cell: Box<dyn Fn(usize) -> Cell + 'a>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// Searched and sorted.
    Text,
    Sortable,
    /// Sorted, at first descending.
    Number,
    /// Known only for the rows that are shown.
    Extra,
    Actions,
}

impl<'a, T> Table<'a, T> {
    /// The title is a plural noun.
    pub(crate) fn new(title: &'a str, rows: &'a [T]) -> Self {
        Self { rows, layout: Layout { title, count: rows.len(), ..Layout::default() } }
    }

    pub(crate) fn text(self, title: &'a str, cell: impl Fn(&T) -> Cell + 'a) -> Self {
        self.column(title, Kind::Text, Box::new(cell))
    }

    pub(crate) fn sortable(self, title: &'a str, cell: impl Fn(&T) -> Cell + 'a) -> Self {
        self.column(title, Kind::Sortable, Box::new(cell))
    }

    pub(crate) fn number(self, title: &'a str, cell: impl Fn(&T) -> Cell + 'a) -> Self {
        self.column(title, Kind::Number, Box::new(cell))
    }

    pub(crate) fn extra(self, title: &'a str, cell: impl Fn(&T) -> Cell + 'a) -> Self {
        self.column(title, Kind::Extra, Box::new(cell))
    }

    pub(crate) fn actions<const N: usize>(self, links: impl Fn(&T) -> [Option<Link>; N] + 'a) -> Self {
        self.column("Actions", Kind::Actions, Box::new(move |row| Cell::actions(links(row))))
    }

    /// One of several on its page, under a heading.
    pub(crate) fn section(mut self) -> Self {
        (self.layout.has_heading, self.layout.prefix) = (true, key(self.layout.title) + ".");
        self
    }

    pub(crate) const fn searchable(mut self) -> Self {
        self.layout.has_search = true;
        self
    }

    pub(crate) const fn sorted(mut self, sort: &'a str) -> Self {
        self.layout.sort = sort;
        self
    }

    pub(crate) fn top(mut self, rows: usize) -> Self {
        self.layout.top = Some(rows);
        self.section()
    }

    /// Beside the heading.
    pub(crate) fn link(mut self, link: Option<Link>) -> Self {
        self.layout.link = link;
        self
    }

    /// A table that may lack rows says so.
    pub(crate) const fn whole(mut self, is_whole: bool) -> Self {
        self.layout.may_lack_rows = !is_whole;
        self
    }

    /// The visitor's rights may hide rows, so an empty table does not claim that there are none.
    pub(crate) const fn filtered(mut self, is_filtered: bool) -> Self {
        self.layout.is_filtered = is_filtered;
        self
    }

    /// What stands there without rows, and what to do next.
    pub(crate) const fn empty(mut self, title: &'a str, advice: &'a str) -> Self {
        self.layout.empty = Some((title, advice));
        self
    }

    /// The rows of the page that the visitor asks for.
    pub(crate) fn shown(&self, visit: &Visit) -> Vec<&'a T> {
        self.layout.select(visit).shown.into_iter().filter_map(|row| self.rows.get(row)).collect()
    }

    pub(crate) fn html(&self, visit: &Visit) -> Html {
        self.layout.html(visit)
    }

    /// With `cell` in a box, this is compiled for each type of row instead of each column.
    fn column(mut self, title: &'a str, kind: Kind, cell: Box<dyn Fn(&T) -> Cell + 'a>) -> Self {
        let rows = self.rows;
        let cell = Box::new(move |row| rows.get(row).map_or_else(Cell::none, &cell));
        self.layout.columns.push(Column { title, kind, cell });
        self
    }
}

fn key(title: &str) -> String {
    title
        .to_lowercase()
        .split(|it: char| !it.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty())
        .collect::<Vec<_>>()
        .join("-")
}

struct Selection {
    matching: usize,
    /// From 0.
    page: usize,
    shown: Vec<usize>,
}

struct Heading<'a> {
    title: &'a str,
    href: Option<String>,
    /// The value of `aria-sort`.
    order: Option<&'static str>,
    class: &'static str,
}

#[derive(Template)]
#[template(path = "table.html")]
struct View<'a> {
    layout: &'a Layout<'a>,
    path: &'a str,
    /// The search's parameter and text, and the parameters that it keeps.
    search: (String, &'a str),
    kept: crate::params::Params,
    headings: Vec<Heading<'a>>,
    rows: Vec<Vec<(&'static str, Html)>>,
    range: String,
    /// A review shows only the first rows.
    is_cut: bool,
    previous: Option<String>,
    next: Option<String>,
    empty: (String, Html),
}

impl Layout<'_> {
    fn name(&self, parameter: &str) -> String {
        format!("{}{parameter}", self.prefix)
    }

    /// The column's key, and whether the order is descending.
    fn order<'v>(&'v self, visit: &'v Visit) -> (&'v str, bool) {
        let sort = visit.query.get(&self.name("sort")).unwrap_or(self.sort);
        (sort.trim_start_matches('-'), sort.starts_with('-'))
    }

    fn select(&self, visit: &Visit) -> Selection {
        let mut rows: Vec<usize> = (0..self.count).collect();
        if let Some(wanted) = visit.query.get(&self.name("q")).map(str::to_lowercase) {
            let searched = || self.columns.iter().filter(|column| column.kind == Kind::Text);
            rows.retain(|row| searched().any(|column| (column.cell)(*row).contains(&wanted)));
        }
        let (sort, is_descending) = self.order(visit);
        if let Some(column) = self.columns.iter().find(|column| column.is_sortable() && key(column.title) == sort) {
            let mut cells: Vec<_> = rows.iter().map(|row| (Box::new((column.cell)(*row)), *row)).collect();
            cells.sort_by(|(a, _), (b, _)| if is_descending { b.order(a) } else { a.order(b) });
            rows = cells.into_iter().map(|(_, row)| row).collect();
        }
        let asked = visit.query.number::<usize>(&self.name("page")).ok().flatten().unwrap_or(1);
        let page = asked.saturating_sub(1).min(rows.len().saturating_sub(1) / PAGE_ROWS);
        let shown = rows.iter().copied().skip(page * PAGE_ROWS).take(self.top.unwrap_or(PAGE_ROWS)).collect();
        Selection { matching: rows.len(), page, shown }
    }

    fn html(&self, visit: &Visit) -> Html {
        let Selection { matching, page, shown } = self.select(visit);
        let (first, last) = (page * PAGE_ROWS + 1, page * PAGE_ROWS + shown.len());
        let to_page = |page: usize| visit.query.with(&[(&self.name("page"), &page.to_string())]).at(&visit.path);
        let (wanted, noun) = (visit.query.get(&self.name("q")).unwrap_or_default(), self.title.to_lowercase());
        let empty = match self.empty {
            _ if self.count > 0 => (format!("No {noun} match"), prose(&format!("None of them contains `{wanted}`."))),
            _ if self.may_lack_rows => ("Unknown".to_owned(), prose("A part of the cluster has not answered.")),
            _ if self.is_filtered => (format!("No {noun} that you may see"), prose(ASK_FOR_RIGHTS)),
            Some((title, advice)) => (title.to_owned(), prose(advice)),
            None => (format!("No {noun}"), prose("")),
        };
        let cells = |row| self.columns.iter().map(|column| (column.class(), (column.cell)(row).html())).collect();
        Html::of(&View {
            layout: self,
            path: &visit.path,
            search: (self.name("q"), wanted),
            kept: visit.query.with(&[(&self.name("q"), ""), (&self.name("page"), "")]),
            headings: self.columns.iter().map(|column| self.heading(column, visit)).collect(),
            rows: shown.into_iter().map(cells).collect(),
            range: format!(
                "{}–{} of {}",
                format::number(first as u64),
                format::number(last as u64),
                format::number(matching as u64)
            ),
            is_cut: last < matching && self.top.is_some_and(|rows| rows >= PAGE_ROWS),
            previous: (page > 0).then(|| to_page(page)),
            next: (last < matching && self.top.is_none()).then(|| to_page(page + 2)),
            empty,
        })
    }

    fn heading<'c>(&self, column: &'c Column<'_>, visit: &Visit) -> Heading<'c> {
        let (own, (sort, is_descending)) = (key(column.title), self.order(visit));
        let is_active = own == sort;
        let descends = if is_active { !is_descending } else { column.kind == Kind::Number };
        let sort = format!("{}{own}", if descends { "-" } else { "" });
        let href = visit.query.with(&[(&self.name("sort"), &sort), (&self.name("page"), "")]).at(&visit.path);
        // A review is the response to a form, so it has no address.
        let has_controls = column.is_sortable() && self.top.is_none() && !visit.is_post;
        Heading {
            title: column.title,
            href: has_controls.then_some(href),
            order: (has_controls && is_active).then_some(if is_descending { "descending" } else { "ascending" }),
            class: column.class(),
        }
    }
}

impl Column<'_> {
    const fn is_sortable(&self) -> bool {
        matches!(self.kind, Kind::Text | Kind::Sortable | Kind::Number)
    }

    const fn class(&self) -> &'static str {
        match self.kind {
            Kind::Text | Kind::Sortable | Kind::Extra => "",
            Kind::Number => "number",
            Kind::Actions => "links",
        }
    }
}
