//! Security APIs:
//!
//! - SASL: SaslHandshake, SaslAuthenticate
//! - SCRAM: DescribeUserScramCredentials, AlterUserScramCredentials
//! - tokens: CreateDelegationToken, RenewDelegationToken, ExpireDelegationToken, DescribeDelegationToken
//! - ACLs: DescribeAcls, CreateAcls, DeleteAcls

pub mod delegation_tokens;
pub(crate) mod k17_sasl_handshake;
pub(crate) mod k29_describe_acls;
pub(crate) mod k30_create_acls;
pub(crate) mod k31_delete_acls;
pub(crate) mod k36_sasl_authenticate;
pub(crate) mod k38_create_delegation_token;
pub(crate) mod k39_renew_delegation_token;
pub(crate) mod k40_expire_delegation_token;
pub(crate) mod k41_describe_delegation_token;
pub(crate) mod k50_describe_user_scram_credentials;
pub(crate) mod k51_alter_user_scram_credentials;
pub mod sasl;
