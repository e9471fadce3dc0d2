//! Encoded bytes in parts. Large values are shared instead of copied, and no buffer grows with the total.

use bytes::{BufMut as _, Bytes, BytesMut};

/// The size of the buffers that take copied values.
const CHUNK_BYTES: usize = 64 << 10;
/// A smaller value is copied, because a part of its own would save little.
const SHARED_MIN_BYTES: usize = 256;

pub(crate) struct Rope {
    parts: Vec<Bytes>,
    parts_bytes: usize,
    /// The bytes after the last part.
    end: BytesMut,
}

impl Rope {
    pub(crate) fn new() -> Self {
        Self { parts: Vec::new(), parts_bytes: 0, end: BytesMut::with_capacity(CHUNK_BYTES) }
    }

    pub(crate) fn len(&self) -> usize {
        self.parts_bytes + self.end.len()
    }

    /// The buffer for the next values. It may hold earlier ones.
    pub(crate) fn end(&mut self) -> &mut BytesMut {
        if self.end.len() >= CHUNK_BYTES / 2 {
            self.cut();
        }
        &mut self.end
    }

    pub(crate) fn put_shared(&mut self, bytes: &Bytes) {
        if bytes.len() < SHARED_MIN_BYTES {
            return self.end().put_slice(bytes);
        }
        self.cut();
        self.parts_bytes += bytes.len();
        self.parts.push(bytes.clone());
    }

    pub(crate) fn into_parts(mut self) -> Vec<Bytes> {
        self.cut();
        self.parts
    }

    /// Copies all parts into one buffer.
    pub(crate) fn into_bytes(self) -> Bytes {
        self.into_parts().concat().into()
    }

    fn cut(&mut self) {
        if !self.end.is_empty() {
            self.parts_bytes += self.end.len();
            self.parts.push(self.end.split().freeze());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_keep_their_order_and_no_buffer_outgrows_a_chunk() {
        let (mut rope, mut expected) = (Rope::new(), Vec::new());
        // A long run of small values, and then all sizes around the limit for copies.
        for (number, len) in (0_u32..).zip([100; 5000].into_iter().chain(0..2 * SHARED_MIN_BYTES)) {
            let value = Bytes::from(vec![number as u8; len]);
            rope.end().put_u32_le(number);
            rope.put_shared(&value);
            expected.put_u32_le(number);
            expected.put_slice(&value);
        }
        assert_eq!(rope.len(), expected.len());
        let parts = rope.into_parts();
        assert!(parts.iter().all(|part| (1..=CHUNK_BYTES).contains(&part.len())));
        assert_eq!(parts.concat(), expected);
    }
}
