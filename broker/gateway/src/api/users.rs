//! Users that log in with a password (SCRAM).

use hyper::body::Incoming;
use klamm_data_plane::entropy;
use klamm_identity::scram::credential::{self, ITERATIONS_DEFAULT};
use klamm_model::ScramMechanism;
use klamm_protocol::messages::alter_user_scram_credentials_request::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use klamm_protocol::messages::describe_user_scram_credentials_request::DescribeUserScramCredentialsRequest;
use klamm_protocol::messages::text_of;
use serde_json::{Value, json};

use crate::caller::Caller;
use crate::error::ApiError;
use crate::gateway::in_background;
use crate::input::{Fields, malformed};

pub(super) async fn list(caller: &Caller) -> Result<Value, ApiError> {
    let request = DescribeUserScramCredentialsRequest::default().with_users(None);
    let mut response = caller.kafka.call_any(&request).await?;
    ApiError::check(
        "users",
        response.error_code,
        response.error_message.as_ref(),
    )?;
    response
        .results
        .sort_by(|left, right| left.user.cmp(&right.user));
    let rows = response.results.iter().flat_map(|result| {
        result.credential_infos.iter().map(|info| {
            json!({
                "user": result.user.as_str(),
                "mechanism": ScramMechanism::from_code(info.mechanism).map(ScramMechanism::name),
                "iterations": info.iterations,
            })
        })
    });
    Ok(json!({ "users": rows.collect::<Vec<_>>() }))
}

/// Sets the password for both SCRAM mechanisms. Kafka's request may name a user only once, so each mechanism needs
/// its own request.
pub(super) async fn set(caller: &Caller, name: &str, body: Incoming) -> Result<Value, ApiError> {
    let mut fields = Fields::read(body).await?;
    caller.context.check_password_is_protected()?;
    let password = fields.required("password")?;
    fields.end()?;
    if password.is_empty() {
        return Err(malformed("the password must not be empty"));
    }
    for mechanism in ScramMechanism::ALL {
        let user = text_of(name);
        let password = password.clone();
        let upsertion = in_background(move || {
            let salt = credential::salt(entropy::random_bytes());
            let password = password.as_bytes();
            let salted = credential::salt_password(mechanism, password, &salt, ITERATIONS_DEFAULT);
            ScramCredentialUpsertion::default()
                .with_name(user)
                .with_mechanism(mechanism.code())
                .with_iterations(ITERATIONS_DEFAULT as i32)
                .with_salt(salt.into())
                .with_salted_password(salted.to_vec().into())
        });
        let request = AlterUserScramCredentialsRequest::default();
        alter(caller, name, request.with_upsertions(vec![upsertion.await])).await?;
    }
    Ok(json!({ "user": name, "result": "has a new password" }))
}

pub(super) async fn delete(caller: &Caller, name: &str) -> Result<Value, ApiError> {
    let mut has_existed = false;
    for mechanism in ScramMechanism::ALL {
        let deletion = ScramCredentialDeletion::default()
            .with_name(text_of(name))
            .with_mechanism(mechanism.code());
        let request = AlterUserScramCredentialsRequest::default().with_deletions(vec![deletion]);
        match alter(caller, name, request).await {
            Ok(()) => has_existed = true,
            Err(ApiError::NotFound(_)) => {}
            Err(error) => return Err(error),
        }
    }
    if has_existed {
        Ok(json!({ "user": name, "result": "deleted" }))
    } else {
        Err(ApiError::NotFound(format!("there is no user {name}")))
    }
}

async fn alter(
    caller: &Caller,
    name: &str,
    request: AlterUserScramCredentialsRequest,
) -> Result<(), ApiError> {
    let subject = format!("user {name}");
    for result in caller.kafka.call_any(&request).await?.results {
        ApiError::check(&subject, result.error_code, result.error_message.as_ref())?;
    }
    Ok(())
}
