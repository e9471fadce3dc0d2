//! The suite on the back end that a process chooses by itself: io_uring, unless this host denies it.

mod suite;

use thalweg_reactor::{Backend, choose_backend, try_rings};

const DEMAND: Option<Backend> = None;

#[test]
fn io_uring_is_chosen_wherever_it_works() {
    let expected = if try_rings(1).is_ok() { Backend::IoUring } else { Backend::Epoll };
    assert!(choose_backend(DEMAND).is_ok_and(|choice| choice.backend == expected));
}
