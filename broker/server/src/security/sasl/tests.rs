//! Complete SASL exchanges, without a network and with a manual clock.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::sync::Arc;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use thalweg_model::metadata::{DelegationToken, SecurityImage};
use thalweg_model::security::Principal;
use thalweg_model::security::sasl::{ListenerSasl, LoginModule, Mechanism, Refusal};
use thalweg_protocol::messages::ApiKey;
use thalweg_protocol::scram::{self, Credential};

use super::*;

const SHA256: scram::Mechanism = scram::Mechanism::Sha256;

struct Client {
    session: Session,
    listener: ListenerSasl,
    now: Now,
}

impl Client {
    /// Of a listener that takes everything, whose sessions last so long.
    fn new(session_secs: Option<u64>) -> Self {
        let mut listener = ListenerSasl::default();
        let lasting = session_secs.map(Duration::from_secs);
        listener.mechanisms = Mechanism::ALL.map(|mechanism| (mechanism, lasting)).to_vec();
        let plain =
            r#"org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret" user_bob="b";"#;
        listener.configure(Mechanism::Plain, &LoginModule::parse(plain).unwrap()).unwrap();
        let now = Now { instant: Instant::now(), wall_clock_ms: 1_000_000 };
        Self { session: Session::new(now.instant), listener, now }
    }

    fn pass(&mut self, secs: u64) {
        self.now.instant += Duration::from_secs(secs);
        self.now.wall_clock_ms += i64::try_from(secs * 1000).unwrap();
    }

    fn ask(&mut self, api: ApiKey) -> Result<(), String> {
        self.session.admit(api as i16, self.now.instant)
    }

    fn shake_hands(&mut self, mechanism: &str) -> HandshakeAnswer {
        self.ask(ApiKey::SaslHandshake).unwrap();
        self.session.shake_hands(1, mechanism, &self.listener)
    }

    fn say(&mut self, message: &[u8]) -> Result<Step, Refusal> {
        self.ask(ApiKey::SaslAuthenticate).unwrap();
        self.session.take(message, &self.listener, &ProviderKeys::default(), self.now)
    }

    /// A whole authentication with PLAIN; how long the session lasts.
    fn log_in(&mut self, message: &[u8]) -> Result<Option<Duration>, Refusal> {
        assert_eq!(self.shake_hands("PLAIN"), HandshakeAnswer::Accepted);
        match self.say(message)? {
            Step::Done { lifetime, .. } => Ok(lifetime),
            step => panic!("{step:?}"),
        }
    }

    fn user(&self) -> Option<&str> {
        self.session.identity().map(|identity| identity.principal.name.as_str())
    }
}

fn told(text: &str) -> Refusal {
    Refusal::Told(text.to_owned())
}

#[test]
fn nothing_else_is_taken_before_a_client_is_known() {
    let mut client = Client::new(None);
    assert!(client.ask(ApiKey::Metadata).is_err());
    assert!(client.ask(ApiKey::SaslAuthenticate).is_err());
    assert!(client.session.admit(12_345, client.now.instant).is_err());
    client.ask(ApiKey::ApiVersions).unwrap();
    client.session.knows_versions();
    assert!(client.ask(ApiKey::ApiVersions).is_err(), "once is enough");
    assert_eq!(client.shake_hands("PLAIN"), HandshakeAnswer::Accepted);
    for api in [ApiKey::Metadata, ApiKey::ApiVersions, ApiKey::SaslHandshake] {
        assert!(client.ask(api).is_err(), "{api:?}");
    }
    assert_eq!(client.user(), None);
    client.pass(7);
    assert_eq!(client.session.undecided_for(client.now.instant), Duration::from_secs(7));
    assert!(matches!(client.say(b"\0alice\0secret"), Ok(Step::Done { lifetime: None, .. })));
    assert_eq!(client.user(), Some("alice"));
    client.pass(1_000_000);
    client.ask(ApiKey::Metadata).unwrap();
    assert_eq!(client.session.undecided_for(client.now.instant), Duration::ZERO);
    assert_eq!(client.shake_hands("PLAIN"), HandshakeAnswer::IllegalState, "its session does not end");
    client.ask(ApiKey::Metadata).unwrap();
}

#[test]
fn plain_refuses_in_kafkas_words() {
    for (message, why) in [
        (&b"\0alice\0Secret"[..], "Authentication failed: Invalid username or password"),
        (b"\0carol\0secret", "Authentication failed: Invalid username or password"),
        (b"\0\0secret", "Authentication failed: username not specified"),
        (b"\0alice\0", "Authentication failed: password not specified"),
        (b"alice", "Invalid SASL/PLAIN response: expected 3 tokens, got 1"),
        (b"\0alice\0secret\0", "Invalid SASL/PLAIN response: expected 3 tokens, got 4"),
        (
            b"bob\0alice\0secret",
            "Authentication failed: Client requested an authorization id that is different from username",
        ),
    ] {
        let mut client = Client::new(None);
        assert_eq!(client.log_in(message), Err(told(why)));
        assert!(client.ask(ApiKey::SaslAuthenticate).is_err(), "there is no second try");
        assert_eq!(client.user(), None);
    }
    assert_eq!(Client::new(None).shake_hands("NTLM"), HandshakeAnswer::Unsupported);
}

#[test]
fn a_session_that_ends_is_begun_anew_by_the_same_client() {
    let mut client = Client::new(Some(60));
    assert_eq!(client.log_in(b"\0alice\0secret"), Ok(Some(Duration::from_secs(60))));
    client.pass(50);
    assert_eq!(client.log_in(b"\0alice\0secret"), Ok(Some(Duration::from_secs(60))));
    assert_eq!(client.shake_hands("PLAIN"), HandshakeAnswer::IllegalState, "once a second is enough");
    client.pass(60);
    client.ask(ApiKey::Fetch).unwrap();
    client.pass(1);
    assert!(client.ask(ApiKey::Fetch).is_err(), "it is over");
    assert_eq!(client.log_in(b"\0alice\0secret"), Ok(Some(Duration::from_secs(60))), "but may begin anew");

    client.pass(5);
    let changed = "Cannot change principals during re-authentication from User.alice: User.bob";
    assert_eq!(client.log_in(b"\0bob\0b"), Err(told(changed)));
    assert!(client.ask(ApiKey::Fetch).is_err());

    let mut client = Client::new(Some(60));
    client.log_in(b"\0alice\0secret").unwrap();
    assert_eq!(client.shake_hands("SCRAM-SHA-256"), HandshakeAnswer::Accepted);
    let changed = "SASL mechanism 'SCRAM-SHA-256' requested by client is not supported for re-authentication of mechanism 'PLAIN'";
    assert_eq!(client.say(b"n,,n=alice,r=x").unwrap_err(), told(changed));
}

/// One exchange with SCRAM; `known` is who has the password, if anybody.
fn scram_exchange(client: &mut Client, password: &str, known: Option<Identity>) -> Result<Step, Refusal> {
    assert_eq!(client.shake_hands("SCRAM-SHA-256"), HandshakeAnswer::Accepted);
    let own = scram::Client::new(SHA256, "alice", password, "client");
    let Step::Look(SHA256, first) = client.say(&own.first_message())? else { panic!("nothing to look up") };
    let credential = Credential::of_password(SHA256, b"secret", b"salt".to_vec(), 4096);
    let message = client.session.prove(&first, credential, known, "server")?;
    let (message, _) = own.respond(&message).unwrap();
    client.say(&message)
}

#[test]
fn scram_says_no_more_to_strangers_than_to_who_mistypes() {
    let identity = |expires_ms| Identity {
        principal: Arc::new(Principal::user("alice")),
        token_id: Some("id".to_owned()),
        expires_ms,
        incarnation: None,
    };
    let mut client = Client::new(Some(60));
    let ended = client.now.wall_clock_ms + 5_000;
    let done = scram_exchange(&mut client, "secret", Some(identity(Some(ended)))).unwrap();
    assert!(
        matches!(done, Step::Done { lifetime: Some(time), .. } if time == Duration::from_secs(5)),
        "the token ends first"
    );
    assert_eq!(client.user(), Some("alice"));

    let mistyped = scram_exchange(&mut Client::new(None), "Secret", Some(identity(None)));
    let unknown = scram_exchange(&mut Client::new(None), "secret", None);
    assert_eq!((mistyped.unwrap_err(), unknown.unwrap_err()), (Refusal::Credentials, Refusal::Credentials));
}

#[test]
fn a_session_ends_with_its_user_but_not_with_its_password() {
    let mut client = Client::new(Some(60));
    client.log_in(b"\0alice\0secret").unwrap();
    let mut admits_after = |users: &str| {
        let module = format!("org.apache.kafka.common.security.plain.PlainLoginModule required {users};");
        client.listener.configure(Mechanism::Plain, &LoginModule::parse(&module).unwrap()).unwrap();
        client.session.review(&client.listener, &SecurityImage::default(), client.now);
        client.ask(ApiKey::Metadata).is_ok()
    };
    assert!(admits_after(r#"user_alice="changed""#));
    assert!(!admits_after(r#"user_bob="b""#));
    assert!(!admits_after(r#"user_alice="secret""#), "a new user of that name does not inherit the session");
}

#[test]
fn a_session_ends_when_its_token_is_expired_early() {
    let mut client = Client::new(None);
    let now_ms = client.now.wall_clock_ms;
    let principal = Arc::new(Principal::user("alice"));
    let identity =
        Identity { principal, token_id: Some("id".to_owned()), expires_ms: Some(now_ms + 60_000), incarnation: None };
    scram_exchange(&mut client, "secret", Some(identity)).unwrap();

    let token = DelegationToken {
        token_id: "id".to_owned(),
        owner: "User:alice".to_owned(),
        requester: "User:alice".to_owned(),
        renewers: Vec::new(),
        issue_timestamp_ms: now_ms,
        max_timestamp_ms: now_ms + 60_000,
        expiry_timestamp_ms: now_ms + 1_000,
    };
    let mut security = SecurityImage::default();
    security.tokens.insert("id".into(), Arc::new(token));
    client.session.review(&client.listener, &security, client.now);
    assert!(client.ask(ApiKey::Metadata).is_ok());
    client.pass(2);
    assert!(client.ask(ApiKey::Metadata).is_err());
}

fn bearer(claims: &str) -> Vec<u8> {
    let encode = |text: &str| URL_SAFE_NO_PAD.encode(text);
    format!("n,,\u{1}auth=Bearer {}.{}.\u{1}\u{1}", encode(r#"{"alg":"none"}"#), encode(claims)).into_bytes()
}

#[test]
fn bearer_tokens_are_read_and_end() {
    let mut client = Client::new(None);
    client.shake_hands("OAUTHBEARER");
    let done = client.say(&bearer(r#"{"sub":"alice","iat":990,"exp":1060.5}"#)).unwrap();
    assert!(matches!(done, Step::Done { lifetime: Some(time), .. } if time == Duration::from_millis(60_500)));
    assert_eq!(client.user(), Some("alice"));

    for claims in [
        r#"{"sub":"alice"}"#,
        r#"{"sub":"alice","exp":1000}"#,
        r#"{"exp":1060}"#,
        r#"{"sub":"a","exp":2000,"iat":1001}"#,
        "[]",
    ] {
        let mut client = Client::new(None);
        client.shake_hands("OAUTHBEARER");
        let Ok(Step::Continue(why)) = client.say(&bearer(claims)) else { panic!("{claims}") };
        assert_eq!(why, r#"{"status":"invalid_token"}"#);
        assert_eq!(client.say(b"\x01").unwrap_err(), told(r#"{"status":"invalid_token"}"#));
    }
    let mut client = Client::new(None);
    client.shake_hands("OAUTHBEARER");
    assert_eq!(client.say(b"n,,\x01\x01").unwrap_err(), Refusal::Credentials);
}

#[test]
fn login_modules_are_read_as_java_writes_them() {
    let module = LoginModule::parse(
        "  a.b.Module Required // who\n user_alice=\"a \\\"b\\\" ;=\" /* and */ user_bob='\\170'\n skew=3000 ;",
    )
    .unwrap();
    assert_eq!((module.class.as_str(), module.option("user_alice")), ("a.b.Module", Some("a \"b\" ;=")));
    assert_eq!((module.option("user_bob"), module.option("skew")), (Some("x"), Some("3000")));
    assert!(!format!("{module:?}").contains("3000"));
    for (text, why) in [
        ("", "does not contain any login modules"),
        ("a.b.Module", "control flag not specified"),
        ("a.b.Module required", "not terminated by semi-colon"),
        ("a.b.Module required user_a;", "Value not specified for key 'user_a'"),
        ("a.b.Module required user_a=\"x;", "has no closing quote"),
        ("a.b.Module required; c.d.Module required;", "should be 1 module"),
    ] {
        let error = LoginModule::parse(text).unwrap_err();
        assert!(error.contains(why), "{text}: {error}");
    }
}
