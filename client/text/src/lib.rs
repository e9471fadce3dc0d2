//! Text as people write and read it. The command line and the console share it, so both take the same times and files.

pub mod diff;
pub mod encoding;
pub mod escape;
pub mod files;
pub mod filter;
pub mod json_line;
pub mod near;
pub mod rate;
pub mod time;
pub mod units;
