//! Finds the commit. `THALWEG_COMMIT` names it for a build outside a Git checkout.

use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-env-changed=THALWEG_COMMIT");
    let commit = std::env::var("THALWEG_COMMIT").ok().filter(|commit| !commit.is_empty()).or_else(checked_out);
    println!("cargo::rustc-env=COMMIT={}", commit.as_deref().unwrap_or("unknown"));
}

fn checked_out() -> Option<String> {
    // Git would otherwise report a repository that merely encloses the sources.
    if !Path::new("../../.git").exists() {
        return None;
    }
    // The reflog changes with every commit, wherever Git keeps the branch.
    let files = git(&["rev-parse", "--git-path", "HEAD", "--git-path", "logs/HEAD", "--git-path", "reftable"])?;
    for file in files.lines().filter(|file| Path::new(file).exists()) {
        println!("cargo::rerun-if-changed={file}");
    }
    git(&["rev-parse", "--short=7", "HEAD"])
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim().to_owned())
}
