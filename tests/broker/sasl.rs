//! Kerberos, and the secrets that SASL keeps on the drives.

mod kerberos;
mod secrets;

use thalweg_protocol::scram::Mechanism;

const SHA256: Mechanism = Mechanism::Sha256;
