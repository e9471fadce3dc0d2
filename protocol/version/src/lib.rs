//! The release and the commit that the programs were built from.

pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Abbreviated, or `unknown`. It is a static, so that an incremental build after a commit has little to compile.
pub static COMMIT: &str = env!("COMMIT");

/// The text of `--version`, after the program's name.
pub static WITH_COMMIT: &str = concat!(env!("CARGO_PKG_VERSION"), " (", env!("COMMIT"), ")");
