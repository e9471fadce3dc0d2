//! Reads values from the metrics of some nodes.

use thalweg_testkit::Broker;
pub(crate) use thalweg_testkit::eventually;

pub(super) struct Page(pub(super) String);

impl Page {
    pub(super) fn of(nodes: &[Broker], query: &str) -> Self {
        Self(nodes.iter().map(|node| node.admin_get(&format!("/metrics{query}")).unwrap().1).collect())
    }

    /// The sum of some series, or NaN if there are none. `selector` is a name without `thalweg_`, then label values.
    pub(super) fn sum(&self, selector: &str) -> f64 {
        let words: Vec<_> = selector.split(' ').collect();
        let series = self.0.lines().filter_map(|line| line.strip_prefix("thalweg_")?.rsplit_once(' '));
        let selected = series.filter(|(series, _)| {
            series.split('{').next() == Some(words[0])
                && words[1..].iter().all(|it| series.contains(&format!("\"{it}\"")))
        });
        selected.map(|(_, value)| value.parse().unwrap()).reduce(|sum: f64, value| sum + value).unwrap_or(f64::NAN)
    }
}

pub(super) fn await_values(nodes: &[Broker], expected: &[(impl AsRef<str>, u64)]) -> Page {
    eventually(|| {
        let page = Page::of(nodes, "");
        for (selector, value) in expected {
            let (selector, found) = (selector.as_ref(), page.sum(selector.as_ref()));
            if found != *value as f64 {
                return Err(format!("{selector} is {found} instead of {value}"));
            }
        }
        Ok(page)
    })
}
