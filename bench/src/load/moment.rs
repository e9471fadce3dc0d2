//! The header of each value: the run id and the scheduled send time, from which end-to-end latency counts.
//!
//! The layout is `TWB1`, the run id (u32) and the due time in Unix nanoseconds (u64), big-endian. Shorter values have
//! no header.

/// The header's size in bytes.
pub(crate) const LEN: usize = 16;

const MAGIC: [u8; 4] = *b"TWB1";

pub(crate) fn stamp(run_id: u32, due_unix_ns: u64) -> [u8; LEN] {
    let head = u128::from(u32::from_be_bytes(MAGIC)) << 96 | u128::from(run_id) << 64 | u128::from(due_unix_ns);
    head.to_be_bytes()
}

/// The due time of a record of this run, in Unix nanoseconds; `None` for any other value.
pub(crate) fn due_unix_ns(value: &[u8], run_id: u32) -> Option<u64> {
    let head = u128::from_be_bytes(*value.first_chunk::<LEN>()?);
    let due = u64::try_from(head & u128::from(u64::MAX)).ok()?;
    (value.starts_with(&MAGIC) && head == u128::from_be_bytes(stamp(run_id, due))).then_some(due)
}

#[cfg(test)]
mod tests {
    #![expect(clippy::indexing_slicing, reason = "tests")]

    use super::*;

    #[test]
    fn only_values_of_the_same_run_have_a_due_time() {
        let mut value = stamp(0x0102_0304, 0x1122_3344_5566_7788).to_vec();
        assert_eq!(value, *b"TWB1\x01\x02\x03\x04\x11\x22\x33\x44\x55\x66\x77\x88");
        value.extend_from_slice(b"payload");
        assert_eq!(due_unix_ns(&value, 0x0102_0304), Some(0x1122_3344_5566_7788));
        assert_eq!(due_unix_ns(&value, 0x0102_0305), None);
        assert_eq!(due_unix_ns(&value[..15], 0x0102_0304), None);
        value[0] = b't';
        assert_eq!(due_unix_ns(&value, 0x0102_0304), None);
    }
}
