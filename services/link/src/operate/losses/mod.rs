//! Finds what a switch would lose besides its purpose. Each loss refuses it, unless the operator has accepted its kind.

pub(super) mod cuts;
pub(super) mod groups;
pub(super) mod live_source;
pub(super) mod log_start;
pub(super) mod retention;
pub(super) mod rules;
pub(super) mod transactions;

use thalweg_messages::loss::{Consent, Loss, LossKind, Losses};

use super::Refusal;

/// The losses of one switch.
#[derive(Default)]
pub(super) struct Findings {
    /// The command's `--force` accepts these too.
    pub(super) forcible: Losses,
    pub(super) others: Losses,
}

impl Findings {
    pub(super) fn all(&self) -> Losses {
        self.forcible.iter().chain(self.others.iter()).cloned().collect()
    }

    pub(super) fn check(&self, consent: &Consent, is_forced: bool) -> Result<(), Refusal> {
        let checked = if is_forced { self.others.check(consent) } else { self.all().check(consent) };
        Ok(checked?)
    }
}

pub(super) fn of_topic(kind: LossKind, topic: &str, detail: impl Into<String>) -> Loss {
    Loss::new(kind, format!("topic `{topic}`"), detail)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn force_accepts_no_further_loss_of_the_same_kind() {
        let split = |topic| of_topic(LossKind::SplitTransactions, topic, "it is split");
        let mut findings = Findings::default();
        findings.forcible.push(split("uncut"));
        assert!(findings.check(&Consent::default(), false).is_err());
        assert!(findings.check(&Consent::default(), true).is_ok());

        findings.others.push(split("tied"));
        assert!(findings.check(&Consent::default(), true).is_err());
        assert!(findings.check(&Consent::default().with(LossKind::SplitTransactions), false).is_ok());
    }
}
