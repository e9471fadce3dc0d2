//! The option `--accept`, and the display of a plan's losses. Every command that has a plan uses both.

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use thalweg_messages::loss::{Consent, LossKind, Losses, Unaccepted};

use crate::failure::Failure;
use crate::output::{Table, or_dash};

#[derive(Debug, Clone, Default, Args)]
pub struct Accept {
    /// Go on despite losses of this kind; a refusal names the kinds
    #[arg(long = "accept", value_name = "LOSS", value_delimiter = ',', value_parser = kinds())]
    accepted_losses: Vec<LossKind>,
}

fn kinds() -> impl TypedValueParser<Value = LossKind> {
    PossibleValuesParser::new(LossKind::ALL.map(LossKind::name)).try_map(|name| name.parse::<LossKind>())
}

impl Accept {
    pub fn consent(&self) -> Consent {
        self.accepted_losses.iter().copied().collect()
    }
}

/// A table of the losses, or nothing if there are none.
pub fn render(losses: &Losses) -> String {
    if losses.is_empty() {
        return String::new();
    }
    let mut table = Table::new(["loss", "of", "records", "reason"]);
    for loss in losses.iter() {
        table.row([loss.kind.to_string(), loss.subject.clone(), or_dash(loss.records), loss.detail.clone()]);
    }
    table.render()
}

impl From<Unaccepted> for Failure {
    fn from(unaccepted: Unaccepted) -> Self {
        Self::new(unaccepted.to_string())
    }
}
