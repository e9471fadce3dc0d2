//! Some metrics of all nodes, as one row for each set of labels.

use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use thalweg_admin::metrics::{self, PREFIX};
use thalweg_admin::nodes;
use thalweg_client::driver::Client;
use thalweg_client::{Brokers as _, To};
use thalweg_coordinator::group::OFFSETS_TOPIC;
use thalweg_messages::admin::{AdminReply, AdminRequest};

use super::reach;
use crate::problem::Result;
use crate::ui::{Figure, Notice, Tone, format};

/// Stands for the node that was asked.
pub(super) const NODE: &str = "";
const DROPPED_SERIES: &str = "metrics_dropped_series";
/// Twice the longest pause between two surveys.
const STALE_AFTER: Duration = Duration::from_secs(30);

/// How the series of a row become one value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Fold {
    Sum,
    Max,
    /// The sum of the changes per second.
    Rate,
}

pub(super) struct Survey {
    /// A value of `thalweg.metrics.detail`.
    pub(super) detail: &'static str,
    /// Only the last one can hold a NUL.
    pub(super) labels: &'static [&'static str],
    pub(super) metrics: &'static [(&'static str, Fold)],
}

/// By the labels, with NUL between them. A value that no node has reported is NaN.
type Rows = HashMap<Box<str>, Box<[f64]>>;

struct Scrape {
    at: Instant,
    rows: Rows,
    is_cut: bool,
}

pub(crate) struct Sheet {
    survey: &'static Survey,
    rows: Rows,
    pub(crate) has_rates: bool,
    /// For the next rates.
    scrapes: Arc<BTreeMap<i32, Scrape>>,
    /// The running nodes that did not respond.
    silent: Vec<i32>,
    /// A node has dropped series.
    is_cut: bool,
    nodes_down: Vec<i32>,
    /// Without a controller, the nodes that seem down may be the ones that serve.
    has_controller: bool,
    taken: Instant,
    /// The survey has metrics of groups, and some groups have no coordinator.
    lacks_groups: bool,
}

#[derive(Clone, Copy)]
pub(crate) struct Row<'a> {
    sheet: Option<&'a Sheet>,
    is_pending: bool,
    key: &'a str,
    values: &'a [f64],
}

impl Survey {
    pub(super) async fn take(
        &'static self,
        mut client: Client,
        last: Option<Rc<Sheet>>,
        has_controller: bool,
    ) -> Result<Sheet> {
        let names = self.metrics.iter().map(|(name, _)| name.trim_end_matches("_bucket")).chain([DROPPED_SERIES]);
        let prefixes = names.map(|name| format!("{PREFIX}{name}")).collect();
        let request = &AdminRequest::Metrics { prefixes, detail: Some(self.detail.to_owned()) };
        let is_of_groups = self.metrics.iter().any(|(name, _)| name.starts_with("group"));
        let lacks_groups = is_of_groups && !reach::has_coordinators(&mut client, OFFSETS_TOPIC).await?;
        let (_, all) = nodes::all(&mut client).await?;
        let ids = |is_down| all.iter().filter(move |node| node.is_fenced == is_down).map(|node| node.broker_id.0);

        let asked = ids(false).map(|node| {
            let mut client = client.clone();
            async move {
                let Ok(Some(AdminReply::Metrics(text))) = client.call_admin(To::Node(node), request).await else {
                    return (node, None);
                };
                (node, Some((text, Instant::now())))
            }
        });
        let (answers, earlier) =
            (join_all(asked).await, last.map(|last| Arc::clone(&last.scrapes)).unwrap_or_default());
        let sheet = tokio::task::spawn_blocking(move || self.sheet(answers, &earlier)).await;
        let sheet = sheet.expect("a panic ends the process, and the runtime never stops");
        Ok(Sheet { nodes_down: ids(true).collect(), has_controller, lacks_groups, ..sheet })
    }

    fn sheet(&'static self, answers: Vec<(i32, Option<(String, Instant)>)>, earlier: &BTreeMap<i32, Scrape>) -> Sheet {
        let silent = answers.iter().filter(|(_, answer)| answer.is_none()).map(|(node, _)| *node).collect();
        let scrapes = answers
            .into_iter()
            .filter_map(|(node, answer)| answer.map(|(text, at)| (node, self.read(node, &text, at))));
        let (scrapes, mut rows): (BTreeMap<_, _>, _) = (scrapes.collect(), Rows::new());
        for (node, scrape) in &scrapes {
            for (key, values) in &scrape.rows {
                let before =
                    earlier.get(node).map(|before| (before.rows.get(key), (scrape.at - before.at).as_secs_f64()));
                for (column, value) in values.iter().enumerate() {
                    let value = match (self.metrics.get(column), before) {
                        (Some((_, Fold::Rate)), None) => f64::NAN,
                        (Some((_, Fold::Rate)), Some((row, seconds))) => {
                            rate(*value, row.and_then(|it| it.get(column)), seconds)
                        }
                        _ => *value,
                    };
                    self.add(&mut rows, key, column, value);
                }
            }
        }
        let is_cut = scrapes.values().any(|scrape| scrape.is_cut);
        Sheet {
            survey: self,
            rows,
            is_cut,
            has_rates: !earlier.is_empty(),
            scrapes: Arc::new(scrapes),
            silent,
            nodes_down: Vec::new(),
            has_controller: true,
            taken: Instant::now(),
            lacks_groups: false,
        }
    }

    fn read(&self, node: i32, text: &str, at: Instant) -> Scrape {
        let (mut scrape, node) = (Scrape { at, rows: Rows::new(), is_cut: false }, node.to_string());
        for series in metrics::parse(text).flatten() {
            scrape.is_cut |= series.name == DROPPED_SERIES && series.value > 0.0;
            if let Some(column) = self.metrics.iter().position(|(name, _)| *name == series.name) {
                let labels = self.labels.iter().map(|label| if *label == NODE { &node } else { series.label(label) });
                self.add(&mut scrape.rows, &labels.collect::<Vec<_>>().join("\0"), column, series.value);
            }
        }
        scrape
    }

    fn add(&self, rows: &mut Rows, key: &str, column: usize, value: f64) {
        if value.is_nan() {
            return;
        }
        if !rows.contains_key(key) {
            rows.insert(key.into(), vec![f64::NAN; self.metrics.len()].into());
        }
        if let Some((known, (_, fold))) =
            rows.get_mut(key).and_then(|row| row.get_mut(column)).zip(self.metrics.get(column))
        {
            *known = if known.is_nan() || *fold == Fold::Max { known.max(value) } else { *known + value };
        }
    }
}

/// A counter appears at its first use, and falls when its node restarts.
fn rate(value: f64, before: Option<&f64>, seconds: f64) -> f64 {
    let before = before.copied().filter(|before| !before.is_nan()).unwrap_or(0.0);
    if value >= before { (value - before) / seconds } else { f64::NAN }
}

impl Sheet {
    pub(crate) fn rows(&self) -> impl Iterator<Item = Row<'_>> {
        self.rows.iter().map(|(key, values)| Row { sheet: Some(self), is_pending: false, key, values })
    }

    /// Whether every running node has sent all its series.
    pub(super) fn has_all_nodes(&self) -> bool {
        self.silent.is_empty() && !self.is_cut && self.has_controller
    }

    /// Whether something that it lacks does not exist.
    pub(super) fn is_whole(&self) -> bool {
        self.has_all_nodes() && !self.lacks_groups
    }

    /// Says why figures are missing.
    pub(crate) fn gaps(&self) -> Option<Notice> {
        if !self.silent.is_empty() {
            return Some(Notice::new(
                Tone::Warn,
                &format!("The figures lack node {}, which does not respond.", format::some(&self.silent)),
            ));
        }
        if self.lacks_groups {
            return Some(missing_groups());
        }
        self.is_cut
            .then(|| Notice::new(Tone::Warn, "Some figures are missing.").says("Raise `thalweg.metrics.series.max`."))
    }
}

pub(crate) fn missing_groups() -> Notice {
    Notice::new(Tone::Warn, "Groups may be missing here.")
        .says("Some partitions of `__consumer_offsets` have no leader, so their groups have no coordinator.")
}

impl super::Latest<Sheet> {
    pub(crate) fn is_whole(&self) -> bool {
        self.value.as_ref().is_some_and(|sheet| sheet.is_whole())
    }

    /// Whether sizes include every replica.
    pub(crate) fn has_all_replicas(&self) -> bool {
        self.value.as_ref().is_some_and(|sheet| sheet.is_whole() && sheet.nodes_down.is_empty())
    }

    /// A row that no node has reported has no values.
    pub(crate) fn row(&self, labels: &[&str]) -> Row<'_> {
        let sheet = self.value.as_deref();
        let found = sheet.and_then(|sheet| sheet.rows.get_key_value(labels.join("\0").as_str()));
        let unreported = Row { sheet, is_pending: self.is_pending(), key: "", values: &[] };
        found.map_or(unreported, |(key, values)| Row { key, values, ..unreported })
    }

    /// A figure that the sheet should have, and lacks.
    pub(crate) const fn missing(&self) -> Figure {
        if self.is_pending() { Figure::Pending } else { Figure::Unknown }
    }

    pub(crate) fn rows(&self) -> impl Iterator<Item = Row<'_>> {
        self.value.iter().flat_map(|sheet| sheet.rows())
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.problem.is_some() || self.value.as_ref().is_some_and(|sheet| sheet.has_rates)
    }

    pub(crate) fn gaps(&self) -> Option<Notice> {
        let failed = self
            .problem
            .as_ref()
            .map(|problem| Notice::new(Tone::Warn, "The figures are missing.").says(&problem.message));
        failed.or_else(|| self.value.as_ref()?.gaps())
    }
}

impl<'a> Row<'a> {
    /// The value for decisions. Pages print the [`Self::figure`].
    pub(crate) fn get(&self, metric: &str) -> Option<f64> {
        self.figure(metric).value()
    }

    pub(crate) fn figure(&self, metric: &str) -> Figure {
        let Some(sheet) = self.sheet else { return if self.is_pending { Figure::Pending } else { Figure::Unknown } };
        let found = sheet.survey.metrics.iter().enumerate().find(|(_, (name, _))| *name == metric);
        let (column, (_, fold)) = found.expect("the survey has the metric");
        let is_of_one_node = !self.node().is_empty();

        let figure = match self.values.get(column).copied().filter(|value| !value.is_nan()) {
            Some(value) => Figure::Known(value).at_least_unless(is_of_one_node || sheet.has_all_nodes()),
            None if *fold == Fold::Rate && !sheet.has_rates => Figure::Pending,
            None if !is_of_one_node && !sheet.is_whole() => Figure::Unknown,
            // A counter appears at its first use.
            None if *fold == Fold::Rate => Figure::Known(0.0),
            None => Figure::Absent,
        };
        match (figure, sheet.taken.elapsed()) {
            (Figure::Known(value), age) if age > STALE_AFTER => Figure::Stale(value, age),
            _ => figure,
        }
    }

    pub(crate) fn label(&self, label: &str) -> &'a str {
        let labels = self.sheet.map_or(&[][..], |sheet| sheet.survey.labels);
        let mut values = labels.iter().zip(self.key.splitn(labels.len(), '\0'));
        values.find(|(name, _)| **name == label).map_or("", |(_, value)| value)
    }

    pub(crate) fn node(&self) -> &'a str {
        self.label(NODE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SURVEY: Survey = Survey {
        detail: "",
        labels: &["topic"],
        metrics: &[("a_total", Fold::Rate), ("b", Fold::Sum), ("c", Fold::Max)],
    };

    #[test]
    fn rates_are_by_node_and_survive_a_restart_and_a_silence() {
        let start = Instant::now();
        let answer = |node, seconds, [a, b, c]: [u32; 3]| {
            let text = format!("a_total{{topic=\"t\"}} {a}\nb{{topic=\"t\"}} {b}\nc{{topic=\"t\"}} {c}\nother 1");
            (node, Some((text, start + Duration::from_secs(seconds))))
        };
        let values =
            |sheet: &Sheet| sheet.rows().map(|row| ["a_total", "b", "c"].map(|it| row.get(it))).collect::<Vec<_>>();
        let first =
            SURVEY.sheet(vec![answer(1, 0, [10, 1, 1]), answer(2, 0, [500, 2, 7]), (3, None)], &BTreeMap::new());
        assert_eq!((values(&first), &first.silent), (vec![[None, Some(3.0), Some(7.0)]], &vec![3]));
        let answers = vec![answer(1, 10, [30, 1, 1]), answer(2, 10, [5, 2, 0]), answer(3, 10, [9000, 4, 0])];
        assert_eq!(values(&SURVEY.sheet(answers, &first.scrapes)), [[Some(2.0), Some(7.0), Some(1.0)]]);
    }
}
