//! A macro that names the commit from which a program is built.
//!
//! Only a program's `main` calls it. Cargo then watches Git's files for that target alone, so a commit compiles no
//! library. A build script would rebuild its whole package, and every package above it.

use std::path::{Path, PathBuf};
use std::process::Command;

use proc_macro::TokenStream;

/// The abbreviated commit as a `&'static str`, or `unknown`. `THALWEG_COMMIT` names it outside a Git checkout.
#[proc_macro]
pub fn commit(_: TokenStream) -> TokenStream {
    let named = std::env::var("THALWEG_COMMIT").ok().filter(|commit| !commit.is_empty());
    let commit = named.or_else(|| git(&["rev-parse", "--short=7", "HEAD"]));
    let commit = commit.as_deref().unwrap_or("unknown");

    // The compiler tells Cargo about each variable and file that the code names. Unused constants take no space.
    let mut inputs = String::from(r#"const _: Option<&str> = option_env!("THALWEG_COMMIT");"#);
    for file in files_that_follow_the_commit() {
        inputs += &format!("const _: &[u8] = include_bytes!({file:?});");
    }

    format!("{{ {inputs} {commit:?} }}").parse().expect("quoted text is valid Rust")
}

/// The reflog or the list of reftables changes with every commit, wherever Git keeps the branch.
fn files_that_follow_the_commit() -> Vec<PathBuf> {
    let paths = ["HEAD", "logs/HEAD", "reftable/tables.list"].map(|name| git(&["rev-parse", "--git-path", name]));
    paths.into_iter().flatten().map(|path| root().join(path)).filter(|path| path.is_file()).collect()
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn git(arguments: &[&str]) -> Option<String> {
    // Git would otherwise report a repository that merely encloses the sources.
    if !root().join(".git").exists() {
        return None;
    }

    let output = Command::new("git").current_dir(root()).args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
