//! Any bytes as an address of the console, with its form and an uploaded file.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| thalweg_console::fuzzing::forms(data));
