//! `thalweg token …`: delegation tokens (KIP-48), which let a job act as a user without that user's password.

use bytes::Bytes;
use clap::Subcommand;
use serde::Serialize;
use thalweg_client::{Connection, text};
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::create_delegation_token_request::CreatableRenewers;
use thalweg_protocol::messages::{
    CreateDelegationTokenRequest, DescribeDelegationTokenRequest, ExpireDelegationTokenRequest,
    RenewDelegationTokenRequest,
};

use crate::cli::Global;
use crate::cluster::Cluster;
use crate::encoding::base64;
use crate::failure::Failure;
use crate::output::{Table, or_dash};
use crate::profiles::jaas;
use crate::time::{duration_of, format_ms};

/// Asks for the broker's default period. In a request to expire a token, it means at once.
const UNSPECIFIED_MS: i64 = -1;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Create a token and print its secret
    Create {
        /// The user whose rights the token has. Default: you
        #[arg(long, value_name = "USER")]
        owner: Option<String>,
        /// A user who may renew and revoke it; may be repeated
        #[arg(long, value_name = "USER")]
        renewer: Vec<String>,
        /// The time after which it cannot be renewed, such as 12h or 7d. Default: the broker's maximum
        #[arg(long, value_name = "DURATION", value_parser = duration_of)]
        lifetime: Option<i64>,
    },
    /// List the tokens that you may see, without their secrets
    #[command(visible_alias = "ls")]
    List,
    /// Postpone a token's expiry
    Renew {
        #[arg(allow_hyphen_values = true)]
        id: String,
        /// The time from now until it expires. Default: the broker's delegation.token.expiry.time.ms
        #[arg(long = "for", value_name = "DURATION", value_parser = duration_of)]
        period: Option<i64>,
    },
    /// End a token at once, and close its connections
    Revoke {
        #[arg(allow_hyphen_values = true)]
        id: String,
    },
}

#[derive(Serialize)]
struct Token {
    id: String,
    owner: String,
    renewers: Vec<String>,
    expiry_ms: i64,
    renewable_until_ms: i64,
    #[serde(skip)]
    hmac: Bytes,
}

#[derive(Serialize)]
struct List {
    tokens: Vec<Token>,
}

#[derive(Serialize)]
struct Created {
    id: String,
    owner: String,
    expiry_ms: i64,
    secret: String,
    jaas_config: String,
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<(), Failure> {
    let (mut cluster, output) = (Cluster::connect(global)?, global.output());
    match command {
        Command::Create { owner, renewer, lifetime } => {
            output.emit(&create(&mut cluster, owner.as_deref(), renewer, *lifetime)?, |it| {
                let (id, owner, expiry) = (&it.id, &it.owner, format_ms(it.expiry_ms));
                format!(
                    "# Token {id} of {owner} expires at {expiry}. Its client properties:\n\
                     sasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config={}",
                    it.jaas_config
                )
            })
        }
        Command::List => output.emit(&List { tokens: list(cluster.any()?)? }, text_of),
        Command::Renew { id, period } => {
            let token = find(&mut cluster, id)?;
            let request = RenewDelegationTokenRequest::default().with_hmac(token.hmac.clone());
            let response = cluster.any()?.call(&request.with_renew_period_ms(period.unwrap_or(UNSPECIFIED_MS)))?;
            Failure::check("cannot renew the token", response.error_code, None)?;
            let token = Token { expiry_ms: response.expiry_timestamp_ms, ..token };
            output.emit(&token, |token| format!("token {id} expires at {}", format_ms(token.expiry_ms)))
        }
        Command::Revoke { id } => {
            let token = find(&mut cluster, id)?;
            let request = ExpireDelegationTokenRequest::default().with_hmac(token.hmac.clone());
            let response = cluster.any()?.call(&request.with_expiry_time_period_ms(UNSPECIFIED_MS))?;
            Failure::check("cannot revoke the token", response.error_code, None)?;
            cluster.await_all(|node| Ok(list(node)?.iter().all(|token| token.id != *id)));
            output.emit(&Token { expiry_ms: response.expiry_timestamp_ms, ..token }, |_| format!("revoked token {id}"))
        }
    }
}

fn create(
    cluster: &mut Cluster,
    owner: Option<&str>,
    renewers: &[String],
    lifetime_ms: Option<i64>,
) -> Result<Created, Failure> {
    let name = |user: &str| text(user.strip_prefix("User:").unwrap_or(user));
    let renewer =
        |user: &String| CreatableRenewers::default().with_principal_type(text("User")).with_principal_name(name(user));
    let mut request = CreateDelegationTokenRequest::default()
        .with_renewers(renewers.iter().map(renewer).collect())
        .with_max_lifetime_ms(lifetime_ms.unwrap_or(UNSPECIFIED_MS));
    if let Some(owner) = owner {
        request = request.with_owner_principal_type(Some(text("User"))).with_owner_principal_name(Some(name(owner)));
    }
    let response = cluster.any()?.call(&request)?;
    Failure::check("cannot create a token", response.error_code, None)?;
    let (id, secret) = (response.token_id.to_string(), base64(&response.hmac));
    cluster.await_all(|node| Ok(list(node)?.iter().any(|token| token.id == id)));
    Ok(Created {
        jaas_config: jaas("SCRAM", &[("username", &id), ("password", &secret), ("tokenauth", "true")]),
        owner: format!("{}:{}", response.principal_type, response.principal_name),
        expiry_ms: response.expiry_timestamp_ms,
        id,
        secret,
    })
}

fn find(cluster: &mut Cluster, id: &str) -> Result<Token, Failure> {
    list(cluster.any()?)?.into_iter().find(|token| token.id == id).ok_or_else(|| {
        let failure = Failure::new(format!("there is no token `{id}`")).with_code(ErrorCode::DelegationTokenNotFound);
        failure.hint("`thalweg token list` shows the tokens that you may see")
    })
}

fn list(connection: &mut Connection) -> Result<Vec<Token>, Failure> {
    let response = connection.call(&DescribeDelegationTokenRequest::default().with_owners(None))?;
    Failure::check("cannot list the tokens", response.error_code, None)?;
    let tokens = response.tokens.into_iter().map(|token| Token {
        id: token.token_id.to_string(),
        owner: format!("{}:{}", token.principal_type, token.principal_name),
        renewers: token.renewers.iter().map(|it| format!("{}:{}", it.principal_type, it.principal_name)).collect(),
        expiry_ms: token.expiry_timestamp,
        renewable_until_ms: token.max_timestamp,
        hmac: token.hmac,
    });
    Ok(tokens.collect())
}

fn text_of(list: &List) -> String {
    let mut table = Table::new(["id", "owner", "expires", "renewable until", "renewers"]);
    for token in &list.tokens {
        let renewers = or_dash((!token.renewers.is_empty()).then(|| token.renewers.join(",")));
        let [expiry, until] = [token.expiry_ms, token.renewable_until_ms].map(format_ms);
        table.row([token.id.clone(), token.owner.clone(), expiry, until, renewers]);
    }
    table.render()
}
