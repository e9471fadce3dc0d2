//! The names of the topics that hold the records which a switch has removed from another topic.
//!
//! Such a topic has the masks and denials of its original. Only its name says which that is, so they also hold for a
//! topic that an earlier release has made, and for a restored one.

pub const SET_ASIDE_SUFFIX: &str = ".set-aside";
/// The part of a topic's name that fits before the suffix.
pub const STEM_BYTES_MAX: usize = 239;

/// The topic that takes the removed records of this one.
pub fn name_for(topic: &str) -> String {
    format!("{topic:.STEM_BYTES_MAX$}{SET_ASIDE_SUFFIX}")
}

/// A topic whose removed records another one holds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Original<'a> {
    pub stem: &'a str,
}

impl Original<'_> {
    /// Whether every name that begins with the stem may be the original's.
    pub const fn may_be_shortened(self) -> bool {
        self.stem.len() >= STEM_BYTES_MAX
    }
}

/// Empty for an ordinary topic. A restore may have added to the name, and a switch may have set that copy aside again.
pub fn originals(topic: &str) -> impl Iterator<Item = Original<'_>> {
    let stems = topic.match_indices(SET_ASIDE_SUFFIX).filter_map(|(at, _)| topic.get(..at));
    stems.map(|stem| Original { stem })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_leads_back_to_its_originals() {
        let stems = |topic: &str| originals(topic).map(|original| original.stem.to_owned()).collect::<Vec<_>>();
        assert!(stems("payments").is_empty());
        assert_eq!(stems(&name_for("payments")), ["payments"]);
        assert_eq!(stems(&name_for("payments.set-aside-copy")), ["payments", "payments.set-aside-copy"]);

        let shortened = name_for(&"x".repeat(249));
        assert_eq!(shortened.len(), 249);
        assert_eq!(originals(&shortened).map(Original::may_be_shortened).collect::<Vec<_>>(), [true]);
    }
}
