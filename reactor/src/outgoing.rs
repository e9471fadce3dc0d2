//! Bytes on their way into a socket.

use bytes::Bytes;

/// Most responses are one piece.
type Pieces = smallvec::SmallVec<Bytes, 1>;

const JOINED_MAX_BYTES: usize = 4096;

/// Pieces to be sent back to back, and the position reached. The pieces stay whole, so their owner can take them back.
#[derive(Default)]
pub struct Outgoing {
    pieces: Pieces,
    /// The first piece with unsent bytes.
    next: usize,
    /// The sent bytes of that piece.
    skip_bytes: usize,
    sent_bytes: usize,
}

impl Outgoing {
    pub fn new(pieces: impl Into<Pieces>) -> Self {
        let mut outgoing = Self { pieces: pieces.into(), ..Self::default() };
        outgoing.advance(0);
        outgoing
    }

    pub fn is_sent(&self) -> bool {
        self.next == self.pieces.len()
    }

    pub fn sent_bytes(&self) -> usize {
        self.sent_bytes
    }

    /// All pieces, including the sent ones.
    pub fn into_pieces(self) -> Vec<Bytes> {
        self.pieces.into_vec()
    }

    /// The last piece, if nothing else is left and it fits.
    pub(crate) fn only_piece(&mut self, room_bytes: usize) -> Option<&mut Bytes> {
        match self.pieces.get_mut(self.next..)? {
            [only] if self.skip_bytes == 0 && only.len() <= room_bytes => Some(only),
            _ => None,
        }
    }

    /// A copy of the unsent bytes, if they are so few that it costs less than a vectored send.
    pub(crate) fn joined(&self) -> Option<Bytes> {
        let unsent = self.pieces.get(self.next..)?;
        (self.skip_bytes == 0 && are_few_bytes(unsent)).then(|| unsent.concat().into())
    }

    /// The next unsent bytes, within both limits.
    pub fn portion(&self, mut room_bytes: usize, pieces_max: usize) -> Vec<Bytes> {
        let unsent = self.pieces.get(self.next..).unwrap_or_default();
        let mut portion = Vec::with_capacity(unsent.len().min(pieces_max));
        let mut start = self.skip_bytes;
        for piece in unsent.iter().filter(|piece| !piece.is_empty()).take(pieces_max) {
            let len = (piece.len() - start).min(room_bytes);
            portion.push(piece.slice(start..start + len));
            start = 0;
            room_bytes -= len;
            if room_bytes == 0 {
                break;
            }
        }
        portion
    }

    /// Counts the next `bytes` as sent.
    pub fn advance(&mut self, bytes: usize) {
        self.sent_bytes += bytes;
        self.skip_bytes += bytes;
        while let Some(piece) = self.pieces.get(self.next)
            && piece.len() <= self.skip_bytes
        {
            self.skip_bytes -= piece.len();
            self.next += 1;
        }
        assert!(!self.is_sent() || self.skip_bytes == 0, "more bytes were sent than exist");
    }
}

fn are_few_bytes(pieces: &[Bytes]) -> bool {
    pieces.iter().try_fold(JOINED_MAX_BYTES, |left, piece| left.checked_sub(piece.len())).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_is_offered_until_it_is_sent() {
        let pieces = ["", "abcde", "", "f", "gh", "ijklmnop", ""].map(Bytes::from);
        for step in 1..8 {
            let mut outgoing = Outgoing::new(pieces.to_vec());
            let mut sent = Vec::new();
            while !outgoing.is_sent() {
                let portion = outgoing.portion(6, 2);
                assert!(portion.len() <= 2 && (1..=6).contains(&portion.concat().len()));
                sent.extend(portion.concat().into_iter().take(step));
                outgoing.advance(sent.len() - outgoing.sent_bytes());
            }
            assert_eq!(sent, pieces.concat());
        }
    }
}
