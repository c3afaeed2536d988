//! Logs in at a source with SASL.

use std::cell::RefCell;
use std::io;
use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use klamm_admin_api::mirror::{SourceAccess, SourceSecrets};
use klamm_data_plane::entropy;
use klamm_identity::scram::ScramClient;
use klamm_identity::secret::Secret;
use klamm_model::ScramMechanism;
use klamm_protocol::messages::sasl_authenticate_request::SaslAuthenticateRequest;
use klamm_protocol::messages::sasl_handshake_request::SaslHandshakeRequest;
use klamm_protocol::messages::text_of;
use tokio::time::Instant;

use crate::error::printable;
use crate::socket::on_socket_thread;
use crate::{Connection, Environment, SourceError};

/// How long a token serves further connections.
const TOKEN_REUSE: Duration = Duration::from_secs(1);
/// The longest that a login is relied on.
const LIFETIME_MS_MAX: i64 = 24 * 60 * 60 * 1_000;

/// A bearer token that is needed.
#[derive(Clone, Debug)]
pub enum TokenRequest {
    /// One of an identity provider, for OAuth's client credentials.
    OAuth {
        /// The provider's token endpoint.
        url: String,
        /// The id and the secret of the client.
        client: (String, Secret),
        /// The scope to ask for.
        scope: Option<String>,
    },
    /// One for Amazon MSK.
    Msk {
        /// The region of the cluster.
        region: String,
        /// An access key and its secret; `None` for the credentials of the process.
        keys: Option<(String, Secret)>,
    },
}

/// Gets a token, or says why there is none. The binary provides it, which links an HTTP client and AWS's SDK.
pub type TokenIssuer =
    fn(TokenRequest) -> Pin<Box<dyn Future<Output = Result<String, String>> + Send>>;

pub(crate) enum Login {
    Plain(String, Secret),
    Scram(ScramMechanism, (String, bool), Secret),
    Bearer(
        TokenRequest,
        TokenIssuer,
        RefCell<Option<(Instant, Secret)>>,
    ),
}

impl Login {
    pub(crate) fn of(
        access: &SourceAccess,
        secrets: &SourceSecrets,
        environment: Environment,
    ) -> Result<Option<Self>, String> {
        let Some(mechanism) = access.mechanism.as_deref() else {
            return Ok(None);
        };
        let given = access
            .user
            .clone()
            .zip(secrets.password.clone().map(Secret::new));
        let needed = |what| {
            given
                .clone()
                .ok_or_else(|| format!("the login with {mechanism} needs {what}"))
        };
        let bearer = |request| Self::Bearer(request, environment.issuer, RefCell::default());
        Ok(Some(
            match (mechanism, ScramMechanism::from_name(mechanism)) {
                ("PLAIN", _) => needed("a user and a password")
                    .map(|(user, password)| Self::Plain(user, password))?,
                (_, Some(scram)) => {
                    let (user, password) = needed("a user and a password")?;
                    Self::Scram(scram, (user, access.is_delegation_token), password)
                }
                ("OAUTHBEARER", _) => bearer(TokenRequest::OAuth {
                    url: access.token_url.clone().ok_or(
                        "the login with OAUTHBEARER needs sasl.oauthbearer.token.endpoint.url",
                    )?,
                    client: needed("the id and the secret of a client")?,
                    scope: access.scope.clone(),
                }),
                ("AWS_MSK_IAM", _) => {
                    if given.is_none() {
                        check_role(access, environment)?;
                    }
                    bearer(TokenRequest::Msk {
                        region: region(access)?,
                        keys: given,
                    })
                }
                _ => {
                    return Err(format!(
                        "mirrors log in with PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, \
                            OAUTHBEARER or AWS_MSK_IAM, not with {}",
                        printable(mechanism)
                    ));
                }
            },
        ))
    }

    /// Logs in. Returns for how long that is valid, if the broker says so.
    pub(crate) async fn perform(
        &self,
        connection: &mut Connection,
    ) -> Result<Option<Duration>, SourceError> {
        let address = connection.address().clone();
        let failed = |reason: &str| SourceError::Login(address.clone(), printable(reason));
        let mechanism = match self {
            Self::Plain(..) => "PLAIN",
            Self::Scram(mechanism, ..) => mechanism.name(),
            Self::Bearer(TokenRequest::Msk { keys: None, .. }, ..)
                if !address.host.ends_with(".amazonaws.com") =>
            {
                return Err(failed(
                    "the credentials of this machine are used only for hosts under amazonaws.com",
                ));
            }
            Self::Bearer(..) => "OAUTHBEARER",
        };
        let shaken = connection
            .call(|_| SaslHandshakeRequest::default().with_mechanism(text_of(mechanism)))
            .await?;
        if shaken.error_code != 0 {
            let offered: Vec<_> = shaken.mechanisms.iter().map(|name| name.as_str()).collect();
            return Err(failed(&format!(
                "the listener does not offer {mechanism} mechanisms={}",
                offered.join(",")
            )));
        }
        let mut send = async |message: Vec<u8>| {
            let response = connection
                .call(|_| SaslAuthenticateRequest::default().with_auth_bytes(Bytes::from(message)))
                .await?;
            match response.error_code {
                0 => Ok(response),
                _ => Err(failed(
                    response
                        .error_message
                        .as_deref()
                        .unwrap_or("it was refused"),
                )),
            }
        };
        let last = match self {
            Self::Plain(user, password) => {
                send(format!("\0{user}\0{}", password.expose()).into_bytes()).await?
            }
            Self::Scram(mechanism, (user, is_token), password) => {
                let mut client =
                    ScramClient::new(*mechanism, user, *is_token, entropy::random_bytes());
                let (challenge, password) =
                    (send(client.first()).await?.auth_bytes, password.clone());
                let proving = on_socket_thread(async move {
                    let proof = client.proof(&challenge, password.expose());
                    Ok((
                        proof.ok_or(io::Error::other("its challenge is malformed"))?,
                        client,
                    ))
                });
                let (proof, client) = proving.await.map_err(|error| failed(&error.to_string()))?;
                let last = send(proof).await?;
                Some(last)
                    .filter(|last| client.accepts(&last.auth_bytes))
                    .ok_or_else(|| failed("the broker does not know the password"))?
            }
            Self::Bearer(request, issuer, cache) => {
                let cached = cache
                    .borrow()
                    .clone()
                    .filter(|(at, _)| at.elapsed() < TOKEN_REUSE);
                let (at, token) = match cached {
                    Some(cached) => cached,
                    None => {
                        let issuing = issuer(request.clone());
                        let issued =
                            on_socket_thread(async { issuing.await.map_err(io::Error::other) })
                                .await;
                        (
                            Instant::now(),
                            Secret::new(issued.map_err(|error| failed(&error.to_string()))?),
                        )
                    }
                };
                cache.replace(Some((at, token.clone())));
                let last =
                    send(format!("n,,\x01auth=Bearer {}\x01\x01", token.expose()).into_bytes())
                        .await?;
                // The broker explains a refusal in a challenge. MSK also answers a success, but not with a status.
                let challenge = String::from_utf8_lossy(&last.auth_bytes);
                if challenge.contains("\"status\"") {
                    return Err(failed(&format!("the token was refused: {challenge}")));
                }
                last
            }
        };
        let lifetime_ms = u64::try_from(last.session_lifetime_ms.min(LIFETIME_MS_MAX)).ok();
        Ok(lifetime_ms.filter(|ms| *ms > 0).map(Duration::from_millis))
    }
}

/// Whoever gets a token can use it for 15 minutes.
fn check_role(access: &SourceAccess, environment: Environment) -> Result<(), String> {
    if !environment.allows_aws_role {
        return Err(
            "to log in with the brokers' own AWS role, set klamm.mirror.aws.role.enable=true \
            on them"
                .to_owned(),
        );
    }
    match access.tls && access.trusted.is_none() && !access.accepts_any_host {
        true => Ok(()),
        false => Err(
            "a login with an AWS role needs SASL_SSL, with the system's certificates and the \
            check of host names"
                .to_owned(),
        ),
    }
}

/// The given region, or that in a name such as `b-1.name.id.c2.kafka.eu-central-1.amazonaws.com`.
fn region(access: &SourceAccess) -> Result<String, String> {
    let named = access
        .bootstrap
        .iter()
        .find_map(|address| address.split_once(".amazonaws.com")?.0.rsplit('.').next());
    let is_legal = |region: &&str| {
        region
            .chars()
            .all(|letter| letter.is_ascii_alphanumeric() || letter == '-')
    };
    let region = access.region.as_deref().or(named).filter(is_legal);
    region.map(str::to_owned).ok_or_else(|| {
        "the login with AWS_MSK_IAM needs a region: add awsRegion to its module".to_owned()
    })
}
