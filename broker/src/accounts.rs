//! The accounts with which clients log in: users and delegation tokens in the metadata, users in the
//! settings of a listener, and tokens of an identity provider.

mod provider;

use std::rc::Rc;
use std::sync::Arc;

use klamm_archive::http_client::WebClient;
use klamm_data_plane::entropy;
use klamm_data_plane::shard::Shard;
use klamm_http::login::Login;
use klamm_identity::http::HttpLogin;
use klamm_identity::oauth::{InvalidToken, Jwks, TokenRules};
use klamm_identity::plain::{CheckedPasswords, PlainUsers};
use klamm_identity::refusal::Refusal;
use klamm_identity::sasl::{self, Exchange, Mechanism, Step};
use klamm_identity::scram::decoy::Decoys;
use klamm_identity::token::{DelegationToken, TokenKey};
use klamm_metadata::MetadataImage;
use klamm_model::{ScramCredential, ScramMechanism};
use klamm_settings::{BrokerConfig, PeerSecurity, SaslConfig};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;

use self::provider::Provider;

/// All sources of credentials on this broker.
pub(crate) struct Accounts {
    shard: Rc<Shard>,
    decoys: Decoys,
    checked_passwords: CheckedPasswords,
    /// Makes the passwords of delegation tokens.
    token_key: Option<TokenKey>,
    /// The identity provider of each listener that has one, in the order of the listeners.
    providers: Vec<Option<Rc<Provider>>>,
    /// The users in the settings, for logins without a listener.
    no_plain_users: PlainUsers,
    /// Limits how many passwords are checked at a time, because anybody can cause that.
    jobs: Arc<Semaphore>,
}

/// Passwords that are checked at a time. The background threads have other work, too.
const JOBS_MAX: usize = 2;

/// The accounts for one listener, as they are now.
pub(crate) struct ListenerAccounts<'a> {
    accounts: &'a Accounts,
    image: Arc<MetadataImage>,
    config: Arc<BrokerConfig>,
    listener: Option<usize>,
    keys: Option<Arc<Jwks>>,
}

impl Accounts {
    /// Fetches the keys of identity providers through `http_client`, on `runtime`.
    pub(crate) fn new(shard: Rc<Shard>, http_client: WebClient, runtime: &Handle) -> Self {
        let config = shard.config();
        let providers = config.listeners.iter().map(|listener| {
            let provider = listener
                .security
                .sasl
                .as_ref()?
                .identity_provider
                .as_ref()?;
            let provider = Provider::new(provider, shard.clock, http_client, runtime.clone());
            let provider = Rc::new(provider);
            // The first clients need not wait, and a wrong URL is in the log before they come.
            provider.keys();
            Some(provider)
        });
        Self {
            decoys: decoys(&config),
            checked_passwords: CheckedPasswords::new(&entropy::random_bytes::<32>()),
            token_key: config
                .tokens
                .as_ref()
                .map(|tokens| TokenKey::new(tokens.secret.expose())),
            providers: providers.collect(),
            no_plain_users: PlainUsers::default(),
            jobs: Arc::new(Semaphore::new(JOBS_MAX)),
            shard,
        }
    }

    /// Makes the passwords of delegation tokens; `None` without `delegation.token.secret.key`.
    pub(crate) fn token_key(&self) -> Option<&TokenKey> {
        self.token_key.as_ref()
    }

    /// Logs in the sender of an HTTP request. Configured users are those of the first listener with
    /// PLAIN, and tokens are checked as on the first one with OAUTHBEARER.
    ///
    /// # Errors
    /// The reason, which is for the log and never for the client.
    pub(crate) async fn http_session(&self, login: &HttpLogin) -> Result<Login, String> {
        let listener = self.listener_with(login.mechanism);
        if listener.is_none() && login.mechanism == Mechanism::OAuthBearer {
            return Err("a token, but no listener has OAUTHBEARER".to_owned());
        }
        let mut exchange = Exchange::new(login.mechanism, entropy::random_bytes());
        let now = self.shard.clock.wall();
        let step = exchange.step(&login.message, &self.of_listener(listener), now);
        match self.complete(&mut exchange, step, listener).await {
            Step::Done {
                principal,
                expires_at,
                ..
            } => Ok(Login {
                principal,
                expires_at,
            }),
            Step::Refused { reason } => Err(reason.to_string()),
            // With SASL, the client would have to confirm the refusal of its token.
            Step::Challenge(_) => {
                let reason = exchange.pending_refusal().map(ToString::to_string);
                Err(reason.unwrap_or_default())
            }
            Step::Work(_) | Step::NeedsKeys => unreachable!("the work was done before"),
        }
    }

    /// The first listener whose clients can log in with a mechanism.
    fn listener_with(&self, mechanism: Mechanism) -> Option<usize> {
        let config = self.shard.config();
        config.listeners.iter().position(|listener| {
            let sasl = listener.security.sasl.as_ref();
            sasl.is_some_and(|sasl| sasl.mechanisms.contains(&mechanism))
        })
    }

    /// The accounts for a listener with SASL. `None` stands for those that need no listener: users in
    /// the metadata.
    pub(crate) fn of_listener(&self, listener: Option<usize>) -> ListenerAccounts<'_> {
        ListenerAccounts {
            accounts: self,
            image: self.shard.image(),
            config: self.shard.config(),
            listener,
            keys: self.provider(listener).map(Provider::keys),
        }
    }

    /// Does the work that a step of a login needs before it can be answered.
    pub(crate) async fn complete(
        &self,
        exchange: &mut Exchange,
        mut step: Step,
        listener: Option<usize>,
    ) -> Step {
        loop {
            let now = || self.shard.clock.wall();
            step = match step {
                Step::Work(job) => {
                    let turn = self.jobs.clone().acquire_owned().await;
                    // The turn ends with the work, even if nobody waits for the result any more.
                    let work = move || {
                        let _turn = turn;
                        job.run()
                    };
                    let result = self.shard.background.run(work).await;
                    exchange.resume(result, &self.of_listener(listener), now())
                }
                Step::NeedsKeys => {
                    self.fetch_keys(listener).await;
                    exchange.resume_with_keys(&self.of_listener(listener), now())
                }
                answer => return answer,
            };
        }
    }

    /// Whether a token was refused only because its key cannot be fetched now. It may be valid.
    pub(crate) fn lacks_key(&self, exchange: &Exchange, listener: Option<usize>) -> bool {
        let is_unknown = matches!(
            exchange.pending_refusal(),
            Some(Refusal::InvalidToken(InvalidToken::UnknownKey(_)))
        );
        is_unknown
            && self
                .provider(listener)
                .is_some_and(|provider| provider.is_unreachable())
    }

    fn provider(&self, listener: Option<usize>) -> Option<&Rc<Provider>> {
        self.providers[listener?].as_ref()
    }

    /// Fetches the keys of a listener's identity provider, unless that happened a moment ago.
    async fn fetch_keys(&self, listener: Option<usize>) {
        if let Some(provider) = self.provider(listener) {
            provider.fetch_unknown_key().await;
        }
    }
}

/// The same decoys on all brokers and after restarts, if there is a secret for that.
fn decoys(config: &BrokerConfig) -> Decoys {
    match config.cluster.as_ref().map(|cluster| &cluster.security) {
        Some(PeerSecurity::Accept(secrets) | PeerSecurity::Require(secrets)) => {
            Decoys::new(secrets.decoy_key().as_ref())
        }
        Some(PeerSecurity::Open) | None => Decoys::new(&entropy::random_bytes::<32>()),
    }
}

impl ListenerAccounts<'_> {
    fn config(&self) -> Option<&SaslConfig> {
        let listener = &self.config.listeners[self.listener?];
        listener.security.sasl.as_ref()
    }
}

impl sasl::Accounts for ListenerAccounts<'_> {
    fn plain_users(&self) -> &PlainUsers {
        let config = self.config();
        config.map_or(&self.accounts.no_plain_users, |config| &config.plain_users)
    }

    fn scram_credential(&self, mechanism: ScramMechanism, user: &str) -> Option<ScramCredential> {
        let credential = self.image.users().credential(user, mechanism);
        credential.map(|credential| ScramCredential::clone(credential))
    }

    fn delegation_token(&self, id: &str) -> Option<DelegationToken> {
        let hmac = self.accounts.token_key()?.hmac(id);
        let token = self.image.delegation_token(id)?;
        Some(DelegationToken {
            owner: token.owner.clone(),
            expires_at: token.expires,
            hmac,
        })
    }

    fn bearer_tokens(&self) -> Option<(&TokenRules, &Jwks)> {
        let provider = self.config()?.identity_provider.as_ref()?;
        Some((&provider.rules, self.keys.as_ref()?))
    }

    fn decoys(&self) -> &Decoys {
        &self.accounts.decoys
    }

    fn checked_passwords(&self) -> &CheckedPasswords {
        &self.accounts.checked_passwords
    }
}
