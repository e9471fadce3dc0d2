//! The latest lines, kept for debug bundles.

use std::collections::VecDeque;
use std::sync::Arc;

use tracing::Level;

const RING_SIZE_BYTES: usize = 1 << 20;

/// Separate rings keep a flood of debug lines or of warnings about clients from evicting the rest.
#[derive(Clone, Default)]
pub(super) struct Recent {
    debug: Ring,
    warnings: Ring,
    others: Ring,
    sequence: u64,
}

#[derive(Clone, Default)]
struct Ring {
    lines: VecDeque<(u64, Arc<str>)>,
    size_bytes: usize,
}

impl Recent {
    pub(super) fn push(&mut self, level: Level, line: &str) {
        let ring = match level {
            Level::TRACE | Level::DEBUG => &mut self.debug,
            Level::WARN => &mut self.warnings,
            Level::INFO | Level::ERROR => &mut self.others,
        };
        self.sequence += 1;
        ring.lines.push_back((self.sequence, line.into()));
        ring.size_bytes += line.len();
        while ring.size_bytes > RING_SIZE_BYTES
            && let Some((_, oldest)) = ring.lines.pop_front()
        {
            ring.size_bytes -= oldest.len();
        }
    }

    pub(super) fn into_text(self) -> String {
        let mut lines: Vec<_> =
            [self.debug, self.warnings, self.others].into_iter().flat_map(|ring| ring.lines).collect();
        lines.sort_unstable();
        lines.iter().map(|(_, line)| &**line).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_is_bounded_and_evicts_no_error() {
        let mut recent = Recent::default();
        recent.push(Level::ERROR, "first\n");
        (0..3000).for_each(|number| recent.push(Level::WARN, &format!("{number:1023}\n")));
        recent.push(Level::DEBUG, "last\n");
        let text = recent.into_text();
        assert!(text.starts_with("first\n") && text.ends_with("2999\nlast\n"));
        assert_eq!(text.lines().count(), 1024 + 2);
    }
}
