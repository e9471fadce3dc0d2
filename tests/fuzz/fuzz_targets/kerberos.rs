//! Any bytes as each of Kerberos's messages and files.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| thalweg_kerberos::fuzzing::parse_all(data));
