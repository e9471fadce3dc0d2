//! The number of large transfers that share the link: one more after a smooth one, and half after congestion. Sans-IO.

use super::progress::Flow;

pub(super) struct Window {
    width: usize,
    in_flight: usize,
}

impl Window {
    /// The memory for transfers is usually the lower limit.
    pub(super) const WIDTH_MAX: usize = 256;

    pub(super) const fn new(width: usize) -> Self {
        Self { width, in_flight: 0 }
    }

    pub(super) fn try_enter(&mut self) -> bool {
        let has_room = self.in_flight < self.width;
        self.in_flight += usize::from(has_room);
        has_room
    }

    /// Learns from a transfer that has ended, and has not yet left.
    pub(super) fn adapt(&mut self, flow: Flow) {
        match flow {
            // A width that was not used is not proven.
            Flow::Smooth if 2 * self.in_flight >= self.width => self.width = (self.width + 1).min(Self::WIDTH_MAX),
            // While more are in flight, the last halving has not taken effect.
            Flow::Congested if self.in_flight <= self.width => self.width = self.in_flight.div_ceil(2),
            Flow::Smooth | Flow::Halting | Flow::Congested => {}
        }
        assert!(self.width > 0, "a closed window would never open again");
    }

    pub(super) fn leave(&mut self) {
        assert!(self.in_flight > 0, "a transfer leaves once");
        self.in_flight -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The width after a backlog, on a link that bears this many transfers.
    fn settle(window: &mut Window, capacity: usize) -> usize {
        for _ in 0..1000 {
            while window.try_enter() {}
            window.adapt(if window.in_flight <= capacity { Flow::Smooth } else { Flow::Congested });
            window.leave();
        }
        window.width
    }

    #[test]
    fn the_width_follows_the_link() {
        let mut window = Window::new(2);
        assert_eq!(settle(&mut window, usize::MAX), Window::WIDTH_MAX);
        assert!((4..=9).contains(&settle(&mut window, 8)));
        assert_eq!(settle(&mut window, 0), 1);
        assert!((20..=41).contains(&settle(&mut window, 40)));
    }

    #[test]
    fn lone_transfers_do_not_open_the_window() {
        let mut window = Window::new(2);
        for _ in 0..100 {
            assert!(window.try_enter());
            window.adapt(Flow::Smooth);
            window.leave();
        }
        assert_eq!(window.width, 3);
    }
}
