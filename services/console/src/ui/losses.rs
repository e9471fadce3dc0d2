//! The losses of a plan, and the checkboxes by which a visitor accepts each kind.

use thalweg_messages::loss::{Consent, LossKind, Losses};

use super::{Cell, Field, Figure, Html, Table, Tone};
use crate::params::Params;
use crate::problem::{Problem, Result};
use crate::visit::Visit;

const ROWS_MAX: usize = 100;

/// `None` without losses.
pub(crate) fn table(visit: &Visit, losses: &Losses) -> Option<Html> {
    if losses.is_empty() {
        return None;
    }
    let rows: Vec<_> = losses.iter().collect();
    let table = Table::new("Losses", &rows)
        .text("Loss", |loss| Cell::badge(loss.kind.name(), Tone::Bad))
        .text("Of", |loss| Cell::text(&loss.subject))
        .number("Records", |loss| Cell::count(loss.records.map_or(Figure::Unknown, Figure::count)))
        .text("Reason", |loss| Cell::text(&loss.detail))
        .top(ROWS_MAX);
    Some(table.html(visit))
}

/// One for each kind. None is ticked beforehand.
pub(super) fn checkboxes(losses: &Losses) -> impl Iterator<Item = Field> {
    let checkbox = |kind: LossKind| Field::check(kind.name(), &format!("I accept the loss {kind}")).required();
    losses.kinds().into_iter().map(checkbox)
}

/// Fails unless the form has the checkbox of each kind.
pub(super) fn check(form: &Params, losses: &Losses) -> Result<()> {
    let consent: Consent = LossKind::ALL.into_iter().filter(|kind| form.get(kind.name()).is_some()).collect();
    losses.check(&consent).map_err(|_| Problem::invalid("Accept each kind of loss below. Nothing was changed."))
}

#[cfg(test)]
mod tests {
    use thalweg_messages::loss::Loss;

    use super::*;

    #[test]
    fn each_kind_needs_its_own_checkbox() {
        let kinds = [LossKind::ExpiredRecords, LossKind::ExpiredRecords, LossKind::MissingOffsets];
        let losses: Losses = kinds.into_iter().map(|kind| Loss::new(kind, "topic orders", "it is so")).collect();
        assert_eq!(checkboxes(&losses).count(), 2);

        let one = Params::default().with(&[("expired-records", "1")]);
        assert!(check(&one, &losses).is_err());
        assert!(check(&one.with(&[("missing-offsets", "1")]), &losses).is_ok());
    }
}
