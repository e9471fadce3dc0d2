//! The handle that ends the wait of a fetch.

use std::cell::Cell;
use std::rc::Rc;

use thalweg_reactor::Signal;

/// A cancellable wait.
#[derive(Default)]
pub struct Watch {
    pub signal: Rc<Signal>,
    called_off: Cell<bool>,
}

impl Watch {
    pub fn is_called_off(&self) -> bool {
        self.called_off.get()
    }

    pub fn call_off(&self) {
        self.called_off.set(true);
        self.signal.raise();
    }
}
