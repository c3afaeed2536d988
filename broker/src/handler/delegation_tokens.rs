//! CreateDelegationToken, RenewDelegationToken, ExpireDelegationToken and DescribeDelegationToken
//! (KIP-48, KIP-373).
//!
//! A token belongs to a client that has proved who it is, so clients without encryption and login,
//! and those that use a token themselves, may not ask for one.

use std::rc::Rc;

use klamm_control_plane::controller::change;
use klamm_data_plane::net::session::Session;
use klamm_metadata::acl::{Operation, Resource, ResourceType};
use klamm_metadata::controller::{NewDelegationToken, TokenLifetimes};
use klamm_metadata::delegation_token::DelegationToken;
use klamm_metadata::{Decision, Refusal};
use klamm_model::{Principal, Timestamp};
use klamm_protocol::ErrorCode;
use klamm_protocol::messages::create_delegation_token_request::CreateDelegationTokenRequest;
use klamm_protocol::messages::create_delegation_token_response::CreateDelegationTokenResponse;
use klamm_protocol::messages::describe_delegation_token_request::DescribeDelegationTokenRequest;
use klamm_protocol::messages::describe_delegation_token_response::{
    DescribeDelegationTokenResponse, DescribedDelegationToken, DescribedDelegationTokenRenewer,
};
use klamm_protocol::messages::expire_delegation_token_request::ExpireDelegationTokenRequest;
use klamm_protocol::messages::expire_delegation_token_response::ExpireDelegationTokenResponse;
use klamm_protocol::messages::renew_delegation_token_request::RenewDelegationTokenRequest;
use klamm_protocol::messages::renew_delegation_token_response::RenewDelegationTokenResponse;
use klamm_protocol::messages::text_of;
use klamm_settings::SecurityConfig;

use crate::access::Rights;
use crate::broker::Broker;
use crate::handler::call::Call;

/// The timestamp in responses with an error.
const NO_TIME: i64 = -1;
/// The first version of responses that name the requester of a token besides its owner (KIP-373).
const TELLS_REQUESTER: i16 = 3;

/// The client that has sent a request.
struct Client {
    broker: Rc<Broker>,
    rights: Rights,
    listener: usize,
    /// The version of the request.
    version: i16,
}

impl Client {
    fn of(call: &Call) -> Self {
        Self {
            broker: call.broker.clone(),
            rights: call.rights.clone(),
            listener: call.listener(),
            version: call.version(),
        }
    }
}

pub(crate) fn create(call: Call, request: CreateDelegationTokenRequest) {
    let client = Client::of(&call);
    call.reply_later(async move {
        let requester = client.rights.client.session.principal.clone();
        let named = request
            .owner_principal_name
            .as_ref()
            .filter(|name| !name.is_empty());
        let owner = match (&request.owner_principal_type, named) {
            (Some(kind), Some(name)) => principal(kind, name),
            _ => requester.clone(),
        };
        let mut response = CreateDelegationTokenResponse::default()
            .with_principal_type(text_of(owner.kind()))
            .with_principal_name(text_of(owner.name()));
        if client.version >= TELLS_REQUESTER {
            response.token_requester_principal_type = text_of(requester.kind());
            response.token_requester_principal_name = text_of(requester.name());
        }
        let renewers = request.renewers.iter();
        let renewers =
            renewers.map(|renewer| principal(&renewer.principal_type, &renewer.principal_name));
        let new = NewDelegationToken {
            owner,
            requester,
            renewers: renewers.collect(),
            max_lifetime_ms: request.max_lifetime_ms,
        };
        match create_token(&client, new).await {
            Ok((id, token)) => {
                let key = client
                    .broker
                    .accounts
                    .token_key()
                    .expect("a token was created");
                response
                    .with_issue_timestamp_ms(token.issued.millis())
                    .with_expiry_timestamp_ms(token.expires.millis())
                    .with_max_timestamp_ms(token.expires_max.millis())
                    .with_hmac(key.hmac(&id).as_bytes().to_vec().into())
                    .with_token_id(text_of(&id))
            }
            Err(code) => response
                .with_error_code(code)
                .with_issue_timestamp_ms(NO_TIME)
                .with_expiry_timestamp_ms(NO_TIME)
                .with_max_timestamp_ms(NO_TIME),
        }
    });
}

async fn create_token(
    client: &Client,
    new: NewDelegationToken,
) -> Result<(String, DelegationToken), i16> {
    check_client(client)?;
    let owner = new.owner.to_string();
    let resource = Resource {
        resource_type: ResourceType::User,
        name: &owner,
    };
    if new.owner != new.requester && !client.rights.allow(Operation::CreateTokens, resource) {
        return Err(ErrorCode::DelegationTokenAuthorizationFailed.code());
    }
    let lifetimes = lifetimes(client)?;
    let now = client.broker.shard.clock.wall();
    decide(client, |decider| {
        decider.create_delegation_token(new, lifetimes, now)
    })
    .await
}

pub(crate) fn renew(call: Call, request: RenewDelegationTokenRequest) {
    let client = Client::of(&call);
    call.reply_later(async move {
        let renewed = async {
            check_client(&client)?;
            let lifetimes = lifetimes(&client)?;
            let key = client.broker.accounts.token_key().ok_or_else(disabled)?;
            let is_named = |id: &str| key.hmac(id).as_bytes() == &request.hmac[..];
            let principal = &client.rights.client.session.principal;
            let now = client.broker.shard.clock.wall();
            let period = request.renew_period_ms;
            decide(&client, |decider| {
                decider.renew_delegation_token(is_named, principal, period, lifetimes, now)
            })
            .await
        };
        let (code, expires) = outcome(renewed.await);
        RenewDelegationTokenResponse::default()
            .with_error_code(code)
            .with_expiry_timestamp_ms(expires)
    });
}

pub(crate) fn expire(call: Call, request: ExpireDelegationTokenRequest) {
    let client = Client::of(&call);
    call.reply_later(async move {
        let expired = async {
            check_client(&client)?;
            let key = client.broker.accounts.token_key().ok_or_else(disabled)?;
            let is_named = |id: &str| key.hmac(id).as_bytes() == &request.hmac[..];
            let principal = &client.rights.client.session.principal;
            let now = client.broker.shard.clock.wall();
            let period = request.expiry_time_period_ms;
            decide(&client, |decider| {
                decider.expire_delegation_token(is_named, principal, period, now)
            })
            .await
        };
        let (code, expires) = outcome(expired.await);
        ExpireDelegationTokenResponse::default()
            .with_error_code(code)
            .with_expiry_timestamp_ms(expires)
    });
}

pub(crate) fn describe(call: Call, request: &DescribeDelegationTokenRequest) {
    let client = Client::of(&call);
    let described = check_client(&client).and_then(|()| described(&client, request));
    let response = DescribeDelegationTokenResponse::default();
    call.reply(match described {
        Ok(tokens) => response.with_tokens(tokens),
        Err(code) => response.with_error_code(code),
    });
}

fn described(
    client: &Client,
    request: &DescribeDelegationTokenRequest,
) -> Result<Vec<DescribedDelegationToken>, i16> {
    let key = client.broker.accounts.token_key().ok_or_else(disabled)?;
    let owners = request.owners.as_ref().map(|owners| {
        let owners = owners.iter();
        let owners = owners.map(|owner| principal(&owner.principal_type, &owner.principal_name));
        owners.collect::<Vec<_>>()
    });
    let is_wanted = |token: &DelegationToken| {
        let owners = owners.as_ref();
        owners.is_none_or(|owners| owners.iter().any(|owner| token.concerns(owner)))
    };
    let may_see = |id: &str, token: &DelegationToken| {
        let owner = token.owner.to_string();
        let [token_itself, of_owner] = [
            (ResourceType::DelegationToken, id),
            (ResourceType::User, owner.as_str()),
        ]
        .map(|(resource_type, name)| Resource {
            resource_type,
            name,
        });
        token.concerns(&client.rights.client.session.principal)
            || client.rights.shows(Operation::Describe, token_itself)
            || client.rights.shows(Operation::DescribeTokens, of_owner)
    };
    let image = client.broker.shard.image();
    let tokens = image.delegation_tokens();
    let shown = tokens.filter(|(id, token)| is_wanted(token) && may_see(id, token));
    let described = shown.map(|(id, token)| {
        let renewers = token.renewers.iter().map(|renewer| {
            DescribedDelegationTokenRenewer::default()
                .with_principal_type(text_of(renewer.kind()))
                .with_principal_name(text_of(renewer.name()))
        });
        let mut described = DescribedDelegationToken::default();
        if client.version >= TELLS_REQUESTER {
            described.token_requester_principal_type = text_of(token.requester.kind());
            described.token_requester_principal_name = text_of(token.requester.name());
        }
        described
            .with_principal_type(text_of(token.owner.kind()))
            .with_principal_name(text_of(token.owner.name()))
            .with_issue_timestamp(token.issued.millis())
            .with_expiry_timestamp(token.expires.millis())
            .with_max_timestamp(token.expires_max.millis())
            .with_token_id(text_of(id))
            .with_hmac(key.hmac(id).as_bytes().to_vec().into())
            .with_renewers(renewers.collect())
    });
    Ok(described.collect())
}

/// Whether the client may send requests about tokens (`KafkaApis.allowTokenRequests`).
fn check_client(client: &Client) -> Result<(), i16> {
    let config = client.broker.shard.config();
    let listener = config.listeners.get(client.listener);
    match listener
        .is_some_and(|listener| is_trusted(&listener.security, &client.rights.client.session))
    {
        true => Ok(()),
        false => Err(ErrorCode::DelegationTokenRequestNotAllowed.code()),
    }
}

fn is_trusted(listener: &SecurityConfig, session: &Session) -> bool {
    let is_plaintext = listener.tls.is_none() && listener.sasl.is_none();
    let is_anonymous = listener.sasl.is_none() && session.principal == Principal::anonymous();
    !session.by_token && !is_plaintext && !is_anonymous
}

fn lifetimes(client: &Client) -> Result<TokenLifetimes, i16> {
    let config = client.broker.shard.config();
    let tokens = config.tokens.as_ref().ok_or_else(disabled)?;
    Ok(tokens.lifetimes)
}

/// The error if there is no `delegation.token.secret.key`.
fn disabled() -> i16 {
    ErrorCode::DelegationTokenAuthDisabled.code()
}

async fn decide<T>(
    client: &Client,
    decide: impl FnOnce(&mut klamm_metadata::Controller<'_>) -> Result<Decision<T>, Refusal>,
) -> Result<T, i16> {
    let decided = change(&client.broker.controller, |decider| {
        Decision::of_either(decide(decider))
    });
    match decided.await {
        Ok(outcome) => outcome.map_err(|refusal| refusal.code()),
        Err(error) => Err(error.code()),
    }
}

fn outcome(expires: Result<Timestamp, i16>) -> (i16, i64) {
    match expires {
        Ok(expires) => (0, expires.millis()),
        Err(code) if code == ErrorCode::DelegationTokenRequestNotAllowed.code() => (code, NO_TIME),
        // Kafka's controller leaves the time out.
        Err(code) => (code, 0),
    }
}

/// A principal in a request. Kafka allows an empty kind, which no client has.
fn principal(kind: &str, name: &str) -> Principal {
    Principal::parse(&format!("{kind}:{name}")).unwrap_or_else(|| Principal::user(name))
}
