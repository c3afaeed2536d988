//! AlterUserScramCredentials (KIP-554): sets and removes the passwords of users. Clients send them
//! salted; only the keys that follow from them are stored.
//!
//! Unlike in Kafka, the last administrator cannot be deleted, and a deleted user keeps no delegation token.

use klamm_control_plane::controller::change;
use klamm_identity::scram::credential::{UnacceptableCredential, from_salted_password};
use klamm_metadata::acl::{Operation, Resource};
use klamm_metadata::controller::{ScramDeletion, ScramUpsertion};
use klamm_metadata::{Decision, MetadataImage, MetadataRecord, Refusal};
use klamm_model::{Principal, ScramCredential, ScramMechanism};
use klamm_protocol::messages::alter_user_scram_credentials_request::{
    AlterUserScramCredentialsRequest, ScramCredentialUpsertion,
};
use klamm_protocol::messages::alter_user_scram_credentials_response::{
    AlterUserScramCredentialsResponse, AlterUserScramCredentialsResult,
};
use klamm_protocol::messages::text_of;
use klamm_protocol::{ErrorCode, RefusableRequest};

use super::refusal;
use crate::access::administrators;
use crate::handler::call::Call;

pub(crate) fn handle(call: Call, request: AlterUserScramCredentialsRequest) {
    let controller = call.broker.controller.clone();
    let rights = call.rights.clone();
    call.reply_later(async move {
        let deletions = request.deletions.iter().map(|deletion| ScramDeletion {
            user: deletion.name.to_string(),
            mechanism: deletion.mechanism,
        });
        let mut deletions: Vec<_> = deletions.collect();
        let upsertions = request.upsertions.iter().map(|upsertion| ScramUpsertion {
            user: upsertion.name.to_string(),
            credential: credential(upsertion),
        });
        let mut upsertions: Vec<_> = upsertions.collect();
        let config = controller.shard.config();
        let address = rights.client.address.ip();
        let decided = change(&controller, |decider| {
            let kept = administrators::last_among(&deletions, &config, decider.image, address);
            deletions.retain(|deletion| !kept.contains(&deletion.user));
            upsertions.retain(|upsertion| !kept.contains(&upsertion.user));
            let Decision { mut records, reply } =
                decider.alter_user_scram_credentials(&deletions, &upsertions);
            records.extend(tokens_of_deleted_users(decider.image, &records));
            Decision {
                records,
                reply: (reply, kept),
            }
        });
        match decided.await {
            Ok((outcomes, kept)) => {
                for (user, _) in outcomes.iter().filter(|(_, outcome)| outcome.is_ok()) {
                    let change = format!("password of User:{user}");
                    rights.report_change(Operation::Alter, Resource::CLUSTER, change);
                }
                let results = outcomes
                    .iter()
                    .map(result)
                    .chain(kept.iter().map(|user| last_administrator(user)));
                AlterUserScramCredentialsResponse::default()
                    .with_results(results.collect())
                    .into()
            }
            Err(error) => {
                let (code, text) = refusal::undecided(error);
                request.refuse(code, text)
            }
        }
    });
}

/// Removes the delegation tokens of users who lose their last password by these records.
fn tokens_of_deleted_users(
    image: &MetadataImage,
    records: &[MetadataRecord],
) -> Vec<MetadataRecord> {
    let deleted = records.iter().filter_map(|record| match record {
        MetadataRecord::ScramCredential {
            user,
            mechanism,
            credential: None,
        } => {
            let mut others = ScramMechanism::ALL
                .into_iter()
                .filter(|other| other != mechanism);
            let is_last = others.all(|other| image.users().credential(user, other).is_none());
            is_last.then(|| Principal::user(user))
        }
        _ => None,
    });
    let deleted: Vec<_> = deleted.collect();
    let tokens = image
        .delegation_tokens()
        .filter(|(_, token)| deleted.contains(&token.owner));
    tokens
        .map(|(id, _)| MetadataRecord::DelegationToken {
            id: id.to_owned(),
            token: None,
        })
        .collect()
}

fn last_administrator(user: &str) -> AlterUserScramCredentialsResult {
    let text = "no other administrator could log in: first create a user who may alter the cluster";
    AlterUserScramCredentialsResult::default()
        .with_user(text_of(user))
        .with_error_code(ErrorCode::PolicyViolation.code())
        .with_error_message(Some(text_of(text)))
}

fn credential(
    upsertion: &ScramCredentialUpsertion,
) -> Result<(ScramMechanism, ScramCredential), Refusal> {
    let mechanism = ScramMechanism::from_code(upsertion.mechanism);
    let mechanism = mechanism.ok_or(Refusal::UnknownScramMechanism)?;
    let iterations = u32::try_from(upsertion.iterations);
    let iterations = iterations.map_err(|_| Refusal::TooFewIterations)?;
    let salt = upsertion.salt.to_vec();
    let password = &upsertion.salted_password;
    match from_salted_password(mechanism, salt, password, iterations) {
        Ok(credential) => Ok((mechanism, credential)),
        Err(UnacceptableCredential::TooFewIterations) => Err(Refusal::TooFewIterations),
        Err(UnacceptableCredential::TooManyIterations) => Err(Refusal::TooManyIterations),
        Err(UnacceptableCredential::EmptyPassword) => Err(Refusal::NoPassword),
    }
}

fn result((user, outcome): &(String, Result<(), Refusal>)) -> AlterUserScramCredentialsResult {
    let (code, text) = refusal::of_outcome(outcome);
    AlterUserScramCredentialsResult::default()
        .with_user(text_of(user))
        .with_error_code(code)
        .with_error_message(text)
}
