//! Any bytes as a record of a masked topic, and as the wrapping of a masked field.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| thalweg_console::fuzzing::masks(data));
