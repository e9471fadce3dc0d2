//! This crate has no code. Its manifest keeps the features of shared dependencies the same for all programs.
