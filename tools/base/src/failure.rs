//! Errors for the user: a message and a hint.

use std::fmt;
use std::io::{self, Write};
use std::process::ExitCode;

use serde::Serialize;
use thalweg_client::{Error, io_reason};
use thalweg_protocol::error::ErrorCode;
use thalweg_text::files::Flaw;

use crate::escape::printable;
use crate::output::json_line;

/// The exit code of a command that failed.
const EXIT_FAILURE: u8 = 1;
/// The exit code of an invalid command line, as in clap.
const EXIT_USAGE: u8 = 2;
/// The exit code of a dry run that has found a difference.
const EXIT_DRIFT: u8 = 3;

const LOGIN_HINT: &str =
    "check the name, the password and the mechanism; `thalweg user list` shows each user's mechanisms";

/// A command's failure. `Display` is the message alone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    kind: Kind,
    message: String,
    /// Kafka's name for the error, when a broker answered with one.
    code: Option<ErrorCode>,
    hint: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Failed,
    /// The change is made, but its effect was not seen in time.
    Late,
    Usage,
    /// The output has said all.
    Drift,
    /// The reader of stdout has closed it, as `head` does. The exit code is 0.
    OutputClosed,
}

#[derive(Serialize)]
struct Report<'a> {
    error: ReportError<'a>,
}

#[derive(Serialize)]
struct ReportError<'a> {
    message: &'a str,
    code: Option<&'static str>,
    hint: Option<&'a str>,
}

impl Failure {
    pub fn new(message: impl Into<String>) -> Self {
        Self { kind: Kind::Failed, message: message.into(), code: None, hint: None }
    }

    /// An invalid command line.
    pub fn usage(message: impl Into<String>) -> Self {
        Self { kind: Kind::Usage, ..Self::new(message) }
    }

    pub fn drift() -> Self {
        Self { kind: Kind::Drift, ..Self::new("the cluster differs from the file") }
    }

    /// A broker's refusal, with its message or else the name of its code.
    pub fn refused(what: impl fmt::Display, code: i16, message: Option<&str>) -> Self {
        let known = ErrorCode::from_code(code);
        let name = known.map_or_else(|| format!("error code {code}"), |code| code.name().to_owned());
        let message = match message.filter(|text| !text.is_empty()) {
            Some(text) => format!("{what}: {text} ({name})"),
            None => format!("{what}: {name}"),
        };
        Self { code: known, hint: known.and_then(hint_for).map(str::to_owned), ..Self::new(message) }
    }

    /// Turns a response's error code into a result.
    pub fn check(what: impl fmt::Display, code: i16, message: Option<&str>) -> Result<(), Self> {
        if code == 0 { Ok(()) } else { Err(Self::refused(what, code, message)) }
    }

    /// Puts the operation or the place before the message, and keeps the code and the hint.
    #[must_use]
    pub fn context(self, context: impl fmt::Display) -> Self {
        Self { message: format!("{context}: {}", self.message), ..self }
    }

    /// Adds a consequence to the message.
    #[must_use]
    pub fn also(self, consequence: impl fmt::Display) -> Self {
        Self { message: format!("{}; {consequence}", self.message), ..self }
    }

    /// Adds a step to the hint.
    #[must_use]
    pub fn and_hint(self, step: &str) -> Self {
        Self { hint: Some(self.hint.map_or_else(|| step.to_owned(), |hint| format!("{hint}; {step}"))), ..self }
    }

    /// Sets the hint, unless there is one.
    #[must_use]
    pub fn or_hint(self, hint: impl Into<String>) -> Self {
        Self { hint: self.hint.or_else(|| Some(hint.into())), ..self }
    }

    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    #[must_use]
    pub fn with_code(mut self, code: ErrorCode) -> Self {
        self.code = Some(code);
        self.hint = self.hint.or_else(|| hint_for(code).map(str::to_owned));
        self
    }

    /// The same with exit code 1.
    #[must_use]
    pub fn into_failed(self) -> Self {
        Self { kind: Kind::Failed, ..self }
    }

    /// For a change that is made, but whose effect was not seen in time.
    #[must_use]
    pub fn into_late(self) -> Self {
        Self { kind: Kind::Late, ..self }
    }

    pub fn is_late(&self) -> bool {
        self.kind == Kind::Late
    }

    pub fn code(&self) -> Option<ErrorCode> {
        self.code
    }

    /// Writing to stdout failed.
    pub fn output(error: &io::Error) -> Self {
        let kind = if error.kind() == io::ErrorKind::BrokenPipe { Kind::OutputClosed } else { Kind::Failed };
        Self { kind, ..Self::new(format!("cannot write the output: {error}")) }
    }

    /// Prints the failure on stderr, and returns the exit code.
    pub fn report(&self, json: bool) -> ExitCode {
        match self.kind {
            Kind::OutputClosed => return ExitCode::SUCCESS,
            Kind::Drift => return ExitCode::from(EXIT_DRIFT),
            Kind::Failed | Kind::Late | Kind::Usage => {}
        }
        // Nothing is left to do when stderr is closed too.
        let _ = io::stderr().write_all(self.text(json).as_bytes());
        ExitCode::from(if self.kind == Kind::Usage { EXIT_USAGE } else { EXIT_FAILURE })
    }

    pub fn text(&self, json: bool) -> String {
        if json {
            let error = ReportError {
                message: &self.message,
                code: self.code.map(ErrorCode::name),
                hint: self.hint.as_deref(),
            };
            return json_line(&Report { error }).unwrap_or_default() + "\n";
        }
        let hint = self.hint.as_ref().map_or_else(String::new, |hint| format!("  hint: {}\n", printable(hint)));
        format!("error: {}\n{hint}", printable(&self.message))
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl From<Flaw> for Failure {
    fn from(flaw: Flaw) -> Self {
        Self { hint: flaw.hint, ..Self::new(flaw.problem) }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let plain = error.to_string();
        match error {
            Error::UnreadableFile { .. } => Self::usage(plain).hint("--command-config FILE"),
            Error::InvalidProperty { hint, .. } => Self { hint: hint.map(str::to_owned), ..Self::usage(plain) },
            Error::NoBootstrap => Self::usage(plain).hint("-b HOST:PORT"),
            Error::Connect { peer, error } => unreachable(&peer, &error),
            Error::Tls { .. } => Self::new(plain).hint(
                "check that the listener uses TLS and that ssl.truststore.location holds the CA of its certificate",
            ),
            Error::NoResponse { peer, request, error } => broken(&peer, &request, &error),
            Error::Unsupported { peer, request, .. } => {
                Self::new(format!("the broker at {peer} offers no compatible version of {request}"))
                    .hint("`thalweg cluster info --apis` lists the supported versions")
            }
            Error::Decode { .. } => Self::new(plain).hint("check that `thalweg` and the broker have the same version"),
            Error::Refused { context, code, message } => Self::refused(context, code, message.as_deref()),
            Error::UnknownBroker { known, .. } => {
                let known: Vec<_> = known.iter().map(i32::to_string).collect();
                Self::new(plain).hint(format!("the cluster has {}", known.join(", ")))
            }
            Error::NoController => Self::new(plain).hint("try again in a moment"),
            Error::Scram { .. } => Self::new(plain).hint(LOGIN_HINT),
            Error::UnknownPartition { .. } => Self::new(plain).hint("`thalweg topic describe` lists the partitions"),
            _ => Self::new(plain),
        }
    }
}

fn unreachable(peer: &str, error: &io::Error) -> Failure {
    Failure::new(format!("cannot reach a broker at {peer}: {}", io_reason(error)))
        .hint("is thalwegd running there? Set another address with -b HOST:PORT or THALWEG_BOOTSTRAP")
}

fn broken(peer: &str, what: &str, error: &io::Error) -> Failure {
    let failure = Failure::new(format!("{peer} did not respond to {what}: {}", io_reason(error)));
    match error.kind() {
        io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => failure.hint("wait longer with --timeout SECONDS"),
        _ => failure.hint(
            "is that the Kafka listener? TLS and SASL need --profile NAME or --command-config FILE; the broker's log may have details",
        ),
    }
}

/// The hint for an error in any command.
fn hint_for(code: ErrorCode) -> Option<&'static str> {
    match code {
        ErrorCode::TopicAlreadyExists => {
            Some("`thalweg topic describe` shows it; `--if-not-exists` ignores existing topics")
        }
        ErrorCode::InvalidReplicationFactor => {
            Some("a topic cannot have more replicas than there are brokers: see `thalweg cluster info`")
        }
        ErrorCode::InvalidPartitions => Some("the number of partitions is at least 1 and can only grow"),
        ErrorCode::InvalidTopicException => {
            Some("topic names have 1 to 249 of the characters a-z A-Z 0-9 . _ - and are neither `.` nor `..`")
        }
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => {
            Some("raise the topic's limit: thalweg config set topic TOPIC max.message.bytes=BYTES")
        }
        ErrorCode::NotController | ErrorCode::LeaderNotAvailable | ErrorCode::NotLeaderOrFollower => {
            Some("leadership is moving: try again in a moment")
        }
        ErrorCode::RequestTimedOut => {
            Some("the brokers are slow or too few are up; wait longer with --timeout SECONDS")
        }
        ErrorCode::NotCoordinator | ErrorCode::CoordinatorLoadInProgress | ErrorCode::CoordinatorNotAvailable => {
            Some("the group's coordinator is starting or moving: try again in a moment")
        }
        ErrorCode::NonEmptyGroup => Some("stop the group's members first: `thalweg group describe` lists them"),
        ErrorCode::UnsupportedVersion => Some("this command needs a newer broker"),
        ErrorCode::TopicDeletionDisabled => Some("the brokers run with delete.topic.enable=false"),
        ErrorCode::SaslAuthenticationFailed => Some(LOGIN_HINT),
        ErrorCode::UnsupportedSaslMechanism => Some("choose one of the broker's sasl.enabled.mechanisms"),
        ErrorCode::TopicAuthorizationFailed => Some(
            "an administrator can allow it: thalweg acl grant USER --topic TOPIC --produce, --consume or --operation …",
        ),
        ErrorCode::GroupAuthorizationFailed => {
            Some("an administrator can allow it: thalweg acl grant USER --group GROUP --consume")
        }
        ErrorCode::TransactionalIdAuthorizationFailed => {
            Some("an administrator can allow it: thalweg acl grant USER --transactional-id ID --produce")
        }
        ErrorCode::ClusterAuthorizationFailed => {
            Some("use an administrator's --profile, or: thalweg acl grant USER --cluster --operation OPERATION")
        }
        ErrorCode::SecurityDisabled => Some(
            "set authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer and super.users on all nodes",
        ),
        ErrorCode::DelegationTokenAuthDisabled => Some("set the same delegation.token.secret.key on all nodes"),
        ErrorCode::DelegationTokenRequestNotAllowed => {
            Some("tokens need a login with a password or a certificate, not with a token")
        }
        ErrorCode::DelegationTokenOwnerMismatch => Some("only the token's owner and its renewers may do this"),
        ErrorCode::DelegationTokenExpired => Some("create another with `thalweg token create`"),
        ErrorCode::DelegationTokenAuthorizationFailed => {
            Some("an administrator can allow it: thalweg acl grant USER --token-owner OWNER --operation create-tokens")
        }
        ErrorCode::NotEnoughReplicas | ErrorCode::NotEnoughReplicasAfterAppend | ErrorCode::KafkaStorageError => {
            Some("`thalweg cluster health` shows the failed nodes and drives")
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::Failure;

    #[test]
    fn a_refusal_has_the_brokers_words_and_kafkas_name() {
        let failure = Failure::refused("cannot create topic `a`", 36, Some("Topic 'a' already exists."));
        assert_eq!(failure.to_string(), "cannot create topic `a`: Topic 'a' already exists. (TOPIC_ALREADY_EXISTS)");
        assert!(failure.text(false).contains("\n  hint: `thalweg topic describe`"));
    }

    #[test]
    fn an_unknown_code_keeps_its_number() {
        assert_eq!(Failure::refused("x", 9999, None).to_string(), "x: error code 9999");
    }

    #[test]
    fn json_has_every_field_always() {
        assert_eq!(Failure::new("no").text(true), "{\"error\":{\"message\":\"no\",\"code\":null,\"hint\":null}}\n");
    }
}
