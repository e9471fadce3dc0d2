//! The errors of opening a store, and the meaning of `object_store`'s errors.

use std::io::ErrorKind;
use std::path::PathBuf;

use crate::Error;

const ERROR_CHARACTERS_MAX: usize = 400;

/// A wrong setting, variable or file. No message has a secret.
#[derive(Debug, thiserror::Error)]
pub(super) enum SetupError {
    #[error("thalweg.remote.url is not set")]
    NoUrl,
    #[error("cannot read {named_by} {}: {cause}", path.display())]
    Unreadable { named_by: &'static str, path: PathBuf, cause: std::io::Error },
    #[error(transparent)]
    Undecodable(#[from] thalweg_client::aws::UndecodableFile),
    #[error("cannot use {} as the remote store: {cause}", path.display())]
    Directory { path: PathBuf, cause: std::io::Error },
    #[error("thalweg.remote.ca.file {} has no certificate", .0.display())]
    NoCertificate(PathBuf),
    #[error("the remote store has no credentials: set {0}, or thalweg.remote.credentials.source=cloud")]
    NoCredentials(&'static str),
    #[error(
        "the profile `{profile}` in {} is missing, or lacks aws_access_key_id or aws_secret_access_key: complete it, \
         or name another in thalweg.remote.credentials.profile",
        path.display()
    )]
    NoKeys { profile: String, path: PathBuf },
    #[error(
        "the profile `{profile}` has {key}, which a node cannot follow: name a profile with keys in \
         thalweg.remote.credentials.profile, or set thalweg.remote.credentials.source=cloud"
    )]
    IndirectProfile { profile: String, key: &'static str },
    #[error("the remote store's connection string needs AccountName, and AccountKey or SharedAccessSignature")]
    ConnectionString,
    #[error("the remote store's {0} is malformed: look for spaces and other stray characters")]
    Malformed(&'static str),
    #[error("cannot use the remote store: {0}")]
    Library(#[from] object_store::Error),
}

/// The text of an element in the store's answer.
fn element<'a>(answer: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = answer.split_once(&format!("<{name}>"))?;
    rest.split('<').next()
}

/// Whether the store may accept the upload without its checksum. A wrong checksum has other codes.
pub(super) fn may_refuse_checksums(error: &object_store::Error) -> bool {
    let text = error.to_string();
    let has_code = matches!(element(&text, "Code"), Some("NotImplemented" | "InvalidArgument" | "InvalidRequest"));
    has_code || text.contains("501 Not Implemented")
}

/// Whether the store itself says that it lacks the object. A gateway without a route also answers with 404.
pub(super) fn is_absent(error: &object_store::Error) -> bool {
    let object_store::Error::NotFound { source, .. } = error else { return false };
    let is_no_file = source.downcast_ref::<std::io::Error>().is_some_and(|cause| cause.kind() == ErrorKind::NotFound);

    // Google's XML API uses S3's code.
    is_no_file || matches!(element(&error.to_string(), "Code"), Some("NoSuchKey" | "BlobNotFound"))
}

/// The message is one line, with the store's own words or else the innermost cause.
pub(super) fn interpret(path: &str, error: &object_store::Error) -> Error {
    let mut cause: &(dyn std::error::Error + 'static) = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    let io_kind = cause.downcast_ref::<std::io::Error>().map(std::io::Error::kind);

    let text = error.to_string();
    let code = element(&text, "Code");
    let words = match code {
        Some(code) => format!("the store answers {code}: {}", element(&text, "Message").unwrap_or_default()),
        None => format!("the store fails: {cause}"),
    };
    let message: String = words.replace(char::is_control, " ").chars().take(ERROR_CHARACTERS_MAX).collect();

    // The library does not export its error for a range after a file's end.
    let is_too_short = code == Some("InvalidRange") || words.contains("Wanted range starting");
    let is_archived = matches!(code, Some("InvalidObjectState" | "BlobArchived"));
    let is_read_only = matches!(io_kind, Some(ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem));
    let denied = || Error::Denied(if path.is_empty() { message.clone() } else { format!("{message} ({path})") });
    match error {
        _ if is_too_short || is_archived => Error::Unreadable { path: path.to_owned(), problem: message },
        _ if is_absent(error) => Error::Missing(path.to_owned()),
        object_store::Error::PermissionDenied { .. } | object_store::Error::Unauthenticated { .. } => denied(),
        _ if is_read_only || code == Some("AccessDenied") => denied(),
        _ => Error::Unavailable(message),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_stores_own_code_makes_an_object_missing() {
        let is_missing = |source| {
            let error = interpret("a", &object_store::Error::NotFound { path: String::new(), source });
            assert!(matches!(error, Error::Missing(_) | Error::Unavailable(_)));
            matches!(error, Error::Missing(_))
        };
        let with_code = |code| is_missing(format!("<Error><Code>{code}</Code></Error>").into());

        assert_eq!(["NoSuchKey", "BlobNotFound"].map(with_code), [true; 2]);
        assert_eq!(["NoSuchBucket", "ContainerNotFound", "NotFound"].map(with_code), [false; 3]);
        assert!(is_missing(std::io::Error::from(ErrorKind::NotFound).into()));
        assert!(!is_missing("404 page not found".into()));
    }

    #[test]
    fn an_archived_object_is_unreadable_and_a_denied_one_is_named() {
        let refusal = |code| {
            let source = format!("<Error><Code>{code}</Code></Error>").into();
            interpret("a/b", &object_store::Error::PermissionDenied { path: String::new(), source })
        };
        assert!(matches!(refusal("InvalidObjectState"), Error::Unreadable { .. }));
        assert!(matches!(refusal("AccessDenied"), Error::Denied(message) if message.ends_with("(a/b)")));
    }

    #[test]
    fn a_read_only_directory_denies() {
        let source = std::io::Error::from(ErrorKind::ReadOnlyFilesystem).into();
        assert!(matches!(interpret("a", &object_store::Error::Generic { store: "", source }), Error::Denied(_)));
    }
}
