//! Divides a response among its blocks while it arrives, so that each byte is copied once. Sans-IO.

use std::ops::Range;

use thalweg_raft_types::remote::Span;

/// Ascending spans of an object. Each gets an allocation of its own, because the cores cache them separately.
pub struct Parts {
    parts: Vec<(Span, Vec<u8>)>,
    /// Of the next byte of the response.
    position: u64,
}

impl Parts {
    pub(crate) fn new(spans: &[Span]) -> Self {
        let position = spans.first().map_or(0, |first| first.range().start);
        Self { parts: spans.iter().map(|span| (*span, Vec::new())).collect(), position }
    }

    /// The bytes of the object that are still missing.
    pub(crate) fn range(&self) -> Range<u64> {
        self.position..self.parts.last().map_or(0, |(last, _)| last.range().end).max(self.position)
    }

    /// Takes the next bytes of the response.
    pub(crate) fn fill(&mut self, chunk: &[u8]) {
        let within = |position: u64| position.saturating_sub(self.position).min(chunk.len() as u64) as usize;
        for (span, bytes) in &mut self.parts {
            let own = chunk.get(within(span.range().start)..within(span.range().end)).unwrap_or_default();
            if !own.is_empty() {
                bytes.reserve_exact(span.len as usize - bytes.len());
                bytes.extend_from_slice(own);
            }
        }
        self.position += chunk.len() as u64;
    }

    /// After a short response, some have fewer bytes than their span.
    pub(crate) fn finish(self) -> Vec<(Span, Vec<u8>)> {
        self.parts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_chunks_of_a_response_give_the_same_parts() {
        let spans = [(10, 3), (13, 1), (14, 4)].map(|(position, len)| Span { position, len, crc: 0 });
        for (response, expected) in
            [("abcdefgh", ["abc", "d", "efgh"]), ("abcdefghij", ["abc", "d", "efgh"]), ("ab", ["ab", "", ""])]
        {
            for size in 1..=response.len() {
                let mut parts = Parts::new(&spans);
                assert_eq!(parts.range(), 10..18);
                response.as_bytes().chunks(size).for_each(|chunk| parts.fill(chunk));
                let found: Vec<_> = parts.finish().into_iter().map(|(_, bytes)| bytes).collect();
                assert_eq!(found, expected.map(str::as_bytes), "chunks of {size}");
            }
        }
    }
}
