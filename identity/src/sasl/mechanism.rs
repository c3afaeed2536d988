//! The SASL mechanisms, and advice for those that Klamm does not have.

use klamm_model::ScramMechanism;

/// A way to log in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the variants are the mechanisms' names")]
pub enum Mechanism {
    Plain,
    ScramSha256,
    ScramSha512,
    OAuthBearer,
}

/// The reason why a mechanism cannot be enabled.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "each variant's text says what it is")]
pub enum UnsupportedMechanism {
    #[error("GSSAPI (Kerberos) is not supported; use SCRAM-SHA-512 or OAUTHBEARER")]
    Gssapi,
    #[error(
        "AWS_MSK_IAM is not supported, because only AWS can check the signatures of roles; use \
         OAUTHBEARER with tokens from the STS action GetWebIdentityToken"
    )]
    MskIam,
    #[error(
        "unknown SASL mechanism; use SCRAM-SHA-512, SCRAM-SHA-256, PLAIN or OAUTHBEARER name={0}"
    )]
    Unknown(String),
}

impl Mechanism {
    const ALL: [Self; 4] = [
        Self::Plain,
        Self::ScramSha256,
        Self::ScramSha512,
        Self::OAuthBearer,
    ];

    /// The name in settings and in SaslHandshake.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::ScramSha256 => ScramMechanism::Sha256.name(),
            Self::ScramSha512 => ScramMechanism::Sha512.name(),
            Self::OAuthBearer => "OAUTHBEARER",
        }
    }

    /// The mechanism with this name.
    pub fn from_name(name: &str) -> Result<Self, UnsupportedMechanism> {
        let found = Self::ALL
            .into_iter()
            .find(|mechanism| mechanism.name() == name);
        found.ok_or_else(|| match name {
            "GSSAPI" => UnsupportedMechanism::Gssapi,
            "AWS_MSK_IAM" => UnsupportedMechanism::MskIam,
            _ => UnsupportedMechanism::Unknown(name.to_owned()),
        })
    }
}
