//! The tie between a change and its review. The review's page carries it in one hidden field.
//!
//! A change is planned again when it is confirmed, with the review's time and offsets. It is applied only if that plan
//! is the reviewed one. The field needs no signature: it lets a visitor do nothing that the form would not.

use std::cell::RefCell;
use std::hash::{Hash, Hasher};

use ring::digest::{Context, SHA256};
use thalweg_text::encoding::hex;

use crate::params::Params;

pub(crate) struct Review {
    now_ms: i64,
    /// `None` before the review, and for a program that skips it.
    confirmed: Option<Confirmed>,
    /// Of all that the plan depends on so far.
    digest: RefCell<Digest>,
    held: RefCell<ReviewedOffsets>,
}

#[derive(Default)]
struct Confirmed {
    digest: String,
    held: ReviewedOffsets,
}

/// Offsets that move while a person reads.
#[derive(Default)]
struct ReviewedOffsets {
    /// The digest of the topics and partitions that they belong to.
    of: String,
    offsets: Vec<i64>,
}

struct Digest(Context);

impl Hasher for Digest {
    fn write(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    fn finish(&self) -> u64 {
        self.0.clone().finish().as_ref().first_chunk().copied().map_or(0, u64::from_be_bytes)
    }
}

impl Review {
    pub(crate) fn of(form: &Params) -> Self {
        let field = if form.get("step") == Some("apply") { form.get("reviewed") } else { None };
        let (now_ms, confirmed) = match field.map(parse) {
            Some(Some((now_ms, confirmed))) => (now_ms, Some(confirmed)),
            // A damaged field confirms no plan.
            Some(None) => (crate::now_ms(), Some(Confirmed::default())),
            None => (crate::now_ms(), None),
        };
        Self { now_ms, confirmed, digest: RefCell::new(Digest(Context::new(&SHA256))), held: RefCell::default() }
    }

    /// The time of the review, from which `-1h` counts.
    pub(crate) const fn now_ms(&self) -> i64 {
        self.now_ms
    }

    /// With another value of this fact, the change is reviewed again.
    pub(crate) fn depends_on(&self, fact: &(impl Hash + ?Sized)) {
        fact.hash(&mut *self.digest.borrow_mut());
    }

    /// Replaces a plan's offsets with the reviewed ones. The plan must depend on their topics and partitions already.
    pub(crate) fn hold(&self, mut offsets: Vec<&mut i64>) {
        self.depends_on(&offsets.len());
        let of = self.digest();
        if let Some(Confirmed { held, .. }) = self.confirmed.as_ref().filter(|confirmed| confirmed.held.of == of) {
            offsets.iter_mut().zip(&held.offsets).for_each(|(offset, reviewed)| **offset = *reviewed);
        }

        self.depends_on(&offsets);
        let earlier =
            self.held.replace(ReviewedOffsets { of, offsets: offsets.into_iter().map(|offset| *offset).collect() });
        assert!(earlier.of.is_empty(), "a plan holds its offsets in one list");
    }

    pub(super) fn has_changed(&self) -> bool {
        self.confirmed.as_ref().is_some_and(|confirmed| confirmed.digest != self.digest())
    }

    pub(super) fn field(&self) -> String {
        let held = self.held.borrow();
        let offsets: Vec<_> = held.offsets.iter().map(i64::to_string).collect();
        format!("{}.{}.{}.{}", self.now_ms, self.digest(), held.of, offsets.join(","))
    }

    fn digest(&self) -> String {
        hex(&self.digest.borrow().finish().to_be_bytes())
    }
}

/// The inverse of [`Review::field`].
fn parse(field: &str) -> Option<(i64, Confirmed)> {
    let number = |text: &str| text.parse::<i64>().ok().filter(|number| *number >= 0);
    let mut parts = field.split('.');
    let now_ms = number(parts.next()?)?;
    let digest = parts.next()?.to_owned();
    let of = parts.next()?.to_owned();
    let offsets = parts.next()?.split_terminator(',').map(number).collect::<Option<_>>()?;
    Some((now_ms, Confirmed { digest, held: ReviewedOffsets { of, offsets } }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(form: &Params, topic_id: u8, mut end: i64) -> (Review, i64) {
        let review = Review::of(form);
        review.depends_on(&topic_id);
        review.hold(vec![&mut end]);
        (review, end)
    }

    #[test]
    fn a_confirmation_has_the_reviewed_offsets_of_the_same_topic_only() {
        let (reviewed, _) = plan(&Params::default(), 1, 10);
        let confirm = |field: &str, topic_id| {
            let (review, end) = plan(&Params::default().with(&[("step", "apply"), ("reviewed", field)]), topic_id, 99);
            (review.has_changed(), end)
        };
        assert_eq!(confirm(&reviewed.field(), 1), (false, 10));
        assert_eq!(confirm(&reviewed.field(), 2), (true, 99));
        assert_eq!(confirm("damaged", 1), (true, 99));
    }
}
