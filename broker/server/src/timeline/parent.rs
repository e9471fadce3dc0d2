//! W3C Trace Context in record headers. Kafka's request header has no place for it.

use bytes::Bytes;
use thalweg_protocol::records::{BatchView, RecordRefs};
use thalweg_service::hooks::GlanceTime;

/// One request joins this many traces at most.
const PARENTS_MAX: usize = 8;

/// The search ends after this many bytes of a request's decompressed records.
const SEARCHED_MAX_BYTES: usize = 1 << 20;

/// A producer's span.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Parent {
    pub(crate) trace_id: u128,
    pub(crate) span_id: u64,
}

impl Parent {
    /// Parses a `traceparent`. `None` if it is invalid or not sampled.
    fn parse(header: &[u8]) -> Option<Self> {
        let mut fields = str::from_utf8(header).ok()?.split('-');
        let mut hex = |digits: usize| {
            let field = fields.next().filter(|field| field.len() == digits && !field.starts_with('+'))?;
            u128::from_str_radix(field, 16).ok()
        };
        let (version, trace_id, span_id, flags) = (hex(2)?, hex(32)?, hex(16)? as u64, hex(2)?);
        (version != 0xff && trace_id != 0 && span_id != 0 && flags & 1 == 1).then_some(Self { trace_id, span_id })
    }
}

/// The first sampled parent of each trace in these batches, which need not be valid.
pub(crate) fn find_parents<'a>(batches: impl Iterator<Item = &'a Bytes>) -> Vec<Parent> {
    let (mut parents, mut left_bytes) = (Vec::<Parent>::new(), SEARCHED_MAX_BYTES);
    let glance = GlanceTime::begin();
    for batch in batches.filter_map(|bytes| BatchView::first(bytes).ok()) {
        let Some(body) = batch.glance(left_bytes, Some(&|| glance.is_over())) else { break };
        left_bytes -= body.len();
        let records = RecordRefs::new(&batch.header, &body).flatten();
        for parent in records.filter_map(|record| Parent::parse(record.header(b"traceparent")?)) {
            if parents.iter().all(|known| known.trace_id != parent.trace_id) {
                parents.push(parent);
            }
            if parents.len() == PARENTS_MAX {
                return parents;
            }
        }
    }
    parents
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_valid_sampled_header_is_a_parent() {
        let header = |version, trace: u128, span: u64, flags| format!("{version}-{trace:032x}-{span:016x}-{flags}");
        for good in [header("00", 0xab, 7, "01"), header("00", 0xab, 7, "03"), header("01", 0xab, 7, "01-more")] {
            assert_eq!(Parent::parse(good.as_bytes()), Some(Parent { trace_id: 0xab, span_id: 7 }), "{good}");
        }
        let bad = [("00", 1, 1, "00"), ("ff", 1, 1, "01"), ("00", 0, 1, "01"), ("00", 1, 0, "01"), ("00", 1, 1, "+1")];
        for (version, trace, span, flags) in bad {
            assert_eq!(Parent::parse(header(version, trace, span, flags).as_bytes()), None);
        }
        assert_eq!(Parent::parse(b"00-1-1-01"), None);
    }
}
