//! Share groups (KIP-932), with members that send exactly what a test wants.

mod ends;
mod progress;
