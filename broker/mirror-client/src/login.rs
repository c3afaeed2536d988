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
use klamm_protocol::messages::sasl_authenticate_response::SaslAuthenticateResponse;
use klamm_protocol::messages::sasl_handshake_request::SaslHandshakeRequest;
use klamm_protocol::messages::text_of;
use tokio::time::Instant;

use crate::error::printable;
use crate::socket::on_socket_thread;
use crate::{Connection, Environment, SourceError};

/// How long a token is reused for further connections.
const TOKEN_REUSE: Duration = Duration::from_secs(1);
/// The longest that a login is relied on.
const LIFETIME_MS_MAX: i64 = 24 * 60 * 60 * 1_000;

/// A request for a bearer token.
#[derive(Clone, Debug)]
pub enum TokenRequest {
    /// A token from an identity provider, for OAuth's client credentials.
    OAuth {
        /// The provider's token endpoint.
        url: String,
        /// The id and the secret of the client.
        client: (String, Secret),
        /// The scope to ask for.
        scope: Option<String>,
    },
    /// A token for Amazon MSK.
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

/// A SASL mechanism with its credentials.
pub(crate) enum Login {
    Plain { user: String, password: Secret },
    Scram(ScramLogin),
    Bearer(BearerLogin),
}

pub(crate) struct ScramLogin {
    mechanism: ScramMechanism,
    user: String,
    password: Secret,
    is_delegation_token: bool,
}

pub(crate) struct BearerLogin {
    request: TokenRequest,
    issuer: TokenIssuer,
    last_token: RefCell<Option<IssuedToken>>,
}

#[derive(Clone)]
struct IssuedToken {
    token: Secret,
    issued_at: Instant,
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
        let credentials = access
            .user
            .clone()
            .zip(secrets.password.clone().map(Secret::new));
        let missing = || format!("the login with {mechanism} needs a user and a password");
        if let Some(scram) = ScramMechanism::from_name(mechanism) {
            let (user, password) = credentials.ok_or_else(missing)?;
            return Ok(Some(Self::Scram(ScramLogin {
                mechanism: scram,
                user,
                password,
                is_delegation_token: access.is_delegation_token,
            })));
        }
        if mechanism == "PLAIN" {
            let (user, password) = credentials.ok_or_else(missing)?;
            return Ok(Some(Self::Plain { user, password }));
        }
        Ok(Some(Self::Bearer(BearerLogin {
            request: token_request(mechanism, access, credentials, environment)?,
            issuer: environment.issuer,
            last_token: RefCell::default(),
        })))
    }

    /// Logs in. Returns the lifetime of the session, if the broker limits it.
    pub(crate) async fn perform(
        &self,
        connection: &mut Connection,
    ) -> Result<Option<Duration>, SourceError> {
        let response = match self {
            Self::Plain { user, password } => {
                handshake(connection, "PLAIN").await?;
                let message = format!("\0{user}\0{}", password.expose());
                authenticate(connection, message.into_bytes()).await?
            }
            Self::Scram(login) => login.perform(connection).await?,
            Self::Bearer(login) => login.perform(connection).await?,
        };
        let lifetime_ms = u64::try_from(response.session_lifetime_ms.min(LIFETIME_MS_MAX)).ok();
        Ok(lifetime_ms.filter(|ms| *ms > 0).map(Duration::from_millis))
    }
}

impl ScramLogin {
    async fn perform(
        &self,
        connection: &mut Connection,
    ) -> Result<SaslAuthenticateResponse, SourceError> {
        handshake(connection, self.mechanism.name()).await?;
        let mut client = ScramClient::new(
            self.mechanism,
            &self.user,
            self.is_delegation_token,
            entropy::random_bytes(),
        );
        let challenge = authenticate(connection, client.first()).await?.auth_bytes;
        let password = self.password.clone();
        // The proof takes thousands of hash rounds, which would stall the data plane.
        let proving = on_socket_thread(async move {
            let proof = client.proof(&challenge, password.expose());
            let proof = proof.ok_or(io::Error::other("its challenge is malformed"))?;
            Ok((proof, client))
        });
        let (proof, client) = proving
            .await
            .map_err(|error| login_error(connection, &error.to_string()))?;
        let response = authenticate(connection, proof).await?;
        if !client.accepts(&response.auth_bytes) {
            return Err(login_error(
                connection,
                "the broker does not know the password",
            ));
        }
        Ok(response)
    }
}

impl BearerLogin {
    async fn perform(
        &self,
        connection: &mut Connection,
    ) -> Result<SaslAuthenticateResponse, SourceError> {
        let uses_own_role = matches!(self.request, TokenRequest::Msk { keys: None, .. });
        if uses_own_role && !connection.address().host.ends_with(".amazonaws.com") {
            return Err(login_error(
                connection,
                "the credentials of this machine are used only for hosts under amazonaws.com",
            ));
        }
        handshake(connection, "OAUTHBEARER").await?;
        let token = self
            .token()
            .await
            .map_err(|error| login_error(connection, &error.to_string()))?;
        let message = format!("n,,\x01auth=Bearer {}\x01\x01", token.expose());
        let response = authenticate(connection, message.into_bytes()).await?;
        // A broker explains a refusal in a challenge. MSK also sends one after a success, but without a status.
        let challenge = String::from_utf8_lossy(&response.auth_bytes);
        if challenge.contains("\"status\"") {
            return Err(login_error(
                connection,
                &format!("the token was refused: {challenge}"),
            ));
        }
        Ok(response)
    }

    async fn token(&self) -> io::Result<Secret> {
        let last_token = self.last_token.borrow().clone();
        if let Some(last) = last_token
            && last.issued_at.elapsed() < TOKEN_REUSE
        {
            return Ok(last.token);
        }
        let issuing = (self.issuer)(self.request.clone());
        let token =
            Secret::new(on_socket_thread(async { issuing.await.map_err(io::Error::other) }).await?);
        self.last_token.replace(Some(IssuedToken {
            token: token.clone(),
            issued_at: Instant::now(),
        }));
        Ok(token)
    }
}

async fn handshake(connection: &mut Connection, mechanism: &str) -> Result<(), SourceError> {
    let response = connection
        .call(|_| SaslHandshakeRequest::default().with_mechanism(text_of(mechanism)))
        .await?;
    if response.error_code == 0 {
        return Ok(());
    }
    let offered: Vec<_> = response
        .mechanisms
        .iter()
        .map(|name| name.as_str())
        .collect();
    let reason = format!(
        "the listener does not offer {mechanism} mechanisms={}",
        offered.join(",")
    );
    Err(login_error(connection, &reason))
}

async fn authenticate(
    connection: &mut Connection,
    message: Vec<u8>,
) -> Result<SaslAuthenticateResponse, SourceError> {
    let response = connection
        .call(|_| SaslAuthenticateRequest::default().with_auth_bytes(Bytes::from(message)))
        .await?;
    if response.error_code == 0 {
        return Ok(response);
    }
    let reason = response
        .error_message
        .as_deref()
        .unwrap_or("it was refused");
    Err(login_error(connection, reason))
}

fn login_error(connection: &Connection, reason: &str) -> SourceError {
    SourceError::Login(connection.address().clone(), printable(reason))
}

/// The request for a mechanism's bearer tokens. Fails if the mechanism is not one that uses them.
fn token_request(
    mechanism: &str,
    access: &SourceAccess,
    credentials: Option<(String, Secret)>,
    environment: Environment,
) -> Result<TokenRequest, String> {
    match mechanism {
        "OAUTHBEARER" => Ok(TokenRequest::OAuth {
            url: access
                .token_url
                .clone()
                .ok_or("the login with OAUTHBEARER needs sasl.oauthbearer.token.endpoint.url")?,
            client: credentials
                .ok_or("the login with OAUTHBEARER needs the id and the secret of a client")?,
            scope: access.scope.clone(),
        }),
        "AWS_MSK_IAM" => {
            if credentials.is_none() {
                check_role(access, environment)?;
            }
            Ok(TokenRequest::Msk {
                region: region(access)?,
                keys: credentials,
            })
        }
        _ => Err(format!(
            "mirrors log in with PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, \
             OAUTHBEARER or AWS_MSK_IAM, not with {}",
            printable(mechanism)
        )),
    }
}

/// Checks that the process's own AWS role may be used. The recipient of a token can use it for 15 minutes, so the
/// broker's identity has to be verified.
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
