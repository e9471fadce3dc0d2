//! The suite on epoll. A process has one back end, so this is a program of its own.

mod suite;

use thalweg_reactor::{Backend, choose_backend};

const DEMAND: Option<Backend> = Some(Backend::Epoll);

#[test]
fn the_choice_holds_for_the_whole_process() {
    assert!(choose_backend(DEMAND).is_ok());
    assert!(choose_backend(None).is_ok_and(|choice| choice.backend == Backend::Epoll));
    assert!(choose_backend(Some(Backend::IoUring)).is_err());
}
