#![expect(clippy::unwrap_used, reason = "tests")]

use proptest::prelude::*;

use super::*;

fn text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap()
}

/// The exchange of RFC 7677, 3.
#[test]
fn the_example_of_the_standard_comes_out() {
    let sha256 = Mechanism::Sha256;
    let salt = message::decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap();
    let credential = Credential::of_password(sha256, b"pencil", salt, 4096);

    let client = Client::new(sha256, "user", "pencil", "rOprNGfwEbeRWgbNEkqO");
    let first = client.first_message();
    assert_eq!(text(&first), "n,,n=user,r=rOprNGfwEbeRWgbNEkqO");

    let first = ClientFirst::parse(&first).unwrap();
    assert_eq!((first.user.as_str(), first.is_token), ("user", false));
    let (server, server_first) = Exchange::begin(sha256, &first, credential, "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0");
    let nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
    assert_eq!(text(&server_first), format!("r={nonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"));

    let (client_final, client) = client.respond(&server_first).unwrap();
    let proof = "dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
    assert_eq!(text(&client_final), format!("c=biws,r={nonce},p={proof}"));

    let server_final = server.finish(&client_final).unwrap();
    assert_eq!(text(&server_final), "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
    assert_eq!(client.verify(&server_final), Ok(()));
}

/// Runs one exchange, and returns the server's verdict on the client's proof.
fn exchange(mechanism: Mechanism, known: &str, client: Client) -> Result<(), ScramError> {
    let credential = Credential::of_password(mechanism, known.as_bytes(), b"salt".to_vec(), 4096);
    let first = ClientFirst::parse(&client.first_message())?;
    let (server, server_first) = Exchange::begin(mechanism, &first, credential, "server");
    let (client_final, client) = client.respond(&server_first)?;
    client.verify(&server.finish(&client_final)?)
}

#[test]
fn only_the_right_password_is_taken() {
    for mechanism in [Mechanism::Sha256, Mechanism::Sha512] {
        let client = |password| Client::new(mechanism, "a=b,c", password, "client");
        assert_eq!(exchange(mechanism, "secret", client("secret")), Ok(()));
        assert_eq!(exchange(mechanism, "secret", client("Secret")), Err(ScramError::WrongProof));
        assert_eq!(exchange(mechanism, "secret", Client::with_token(mechanism, "id", "secret", "client")), Ok(()));
    }
    let first = Client::with_token(Mechanism::Sha512, "a=b,c", "", "client").first_message();
    let first = ClientFirst::parse(&first).unwrap();
    assert_eq!((first.user.as_str(), first.is_token), ("a=b,c", true));
}

#[test]
fn a_client_trusts_no_server_that_does_not_know_it() {
    let client = || Client::new(Mechanism::Sha256, "alice", "secret", "client");
    let answer = |first: &str| client().respond(first.as_bytes()).map(|_| ());
    assert_eq!(answer("r=other,s=c2FsdA==,i=4096"), Err(ScramError::Nonce));
    assert_eq!(answer("r=client,s=c2FsdA==,i=4096"), Err(ScramError::Nonce));
    assert_eq!(answer("r=clientserver,s=c2FsdA==,i=1"), Err(ScramError::Iterations(1)));
    assert_eq!(answer("r=clientserver,s=c2FsdA==,i=4294967295"), Err(ScramError::Iterations(u32::MAX)));
    assert_eq!(answer("r=clientserver,s=?,i=4096"), Err(ScramError::Malformed));
    let waiting = || client().respond(b"r=clientserver,s=c2FsdA==,i=4096").unwrap().1;
    assert_eq!(waiting().verify(b"e=unknown-user"), Err(ScramError::Refused));
    assert_eq!(waiting().verify(b"v=c2FsdA=="), Err(ScramError::WrongServer));
}

#[test]
fn malformed_first_messages_are_refused() {
    for message in [
        "",
        "n",
        "n,",
        "n,,",
        "n,,n=",
        "n,,n=a",
        "n,,n=a,r=",
        "n,,n=,r=x",
        "n,,r=x,n=a",
        "y,,n=a,r=x",
        "p=tls-unique,,n=a,r=x",
        "n,b=c,n=a,r=x",
        "n,,n=a=b,r=x",
        "n,,n=a=2D,r=x",
        "n,,n=a,r=\u{1}",
        "n,,n=a,r=x,token",
    ] {
        assert_eq!(ClientFirst::parse(message.as_bytes()), Err(ScramError::Malformed), "{message}");
    }
    let first = ClientFirst::parse(b"n,a=bob,m=x,n=alice,r=x,tokenauth=True").unwrap();
    assert_eq!((first.authorization_id.as_str(), first.user.as_str(), first.is_token), ("bob", "alice", true));
}

proptest! {
    #[test]
    fn no_message_makes_either_side_panic(message in any::<Vec<u8>>(), text in "[a-z]=[ -~]{0,20}(,[a-z]=[ -~]{0,20}){0,4}") {
        for message in [message.as_slice(), text.as_bytes()] {
            let _ = ClientFirst::parse(message);
            let _ = Client::new(Mechanism::Sha256, "a", "b", "c").respond(message).is_ok();
            let first = ClientFirst::parse(b"n,,n=a,r=x").unwrap();
            let credential = Credential { salt: vec![], iterations: 1, stored_key: vec![0; 32], server_key: vec![] };
            let (server, _) = Exchange::begin(Mechanism::Sha256, &first, credential, "y");
            prop_assert!(server.finish(message).is_err());
        }
    }
}
