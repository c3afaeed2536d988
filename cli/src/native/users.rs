//! Lists users that log in with SCRAM, and changes their passwords.
#![expect(unsafe_code, reason = "see the parent module")]

use std::ptr;

use clap::ValueEnum as _;
use rdkafka::bindings as native;
use rdkafka::bindings::rd_kafka_ScramMechanism_t as NativeMechanism;
use rdkafka::bindings::rd_kafka_admin_op_t as Request;
use rdkafka::error::KafkaError;
use rdkafka::types::RDKafkaErrorCode;

use super::topics::{Answer, Refusal};
use super::{Event, call, call_unchecked, copy_c_string, failure, to_c_string};
use crate::cluster::Cluster;
use crate::error::CliError;
use crate::user::Mechanism;

/// A user, with the number of iterations for each mechanism.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct User {
    pub(crate) name: String,
    /// `None` is a mechanism that librdkafka does not know.
    pub(crate) credentials: Vec<(Option<Mechanism>, i32)>,
}

/// Describes these users, or all if there are none.
///
/// # Errors
/// The cluster refuses, or does not answer in time.
pub(crate) fn describe(
    cluster: &Cluster,
    users: &[&str],
) -> Result<Vec<Result<User, Refusal>>, CliError> {
    const WHAT: &str = "listing users";
    let event = match request(cluster, users)? {
        DescribeOutcome::Users(event) => event,
        DescribeOutcome::Failed(code) => {
            return Err(cluster.failed(WHAT, &KafkaError::AdminOp(code)));
        }
    };
    let read = native::rd_kafka_event_DescribeUserScramCredentials_result;
    let result = event.result(WHAT, read)?;
    // SAFETY: the result is valid, and its array has `count` users, which live as long.
    unsafe {
        let mut count = 0;
        let users =
            native::rd_kafka_DescribeUserScramCredentials_result_descriptions(result, &mut count);
        Ok((0..count).map(|index| user(*users.add(index))).collect())
    }
}

/// The error code with which the cluster refuses to list its users; `None` if it does not.
pub(crate) fn refusal(cluster: &Cluster) -> Result<Option<RDKafkaErrorCode>, CliError> {
    Ok(match request(cluster, &[])? {
        DescribeOutcome::Users(_) => None,
        DescribeOutcome::Failed(code) => Some(code),
    })
}

/// Sets a user's password for one mechanism. Clusters refuse requests that change a user twice, even
/// if the mechanisms differ.
///
/// # Errors
/// The request was not answered in time.
pub(crate) fn set(
    cluster: &Cluster,
    user: &str,
    mechanism: Mechanism,
    iterations: i32,
    password: &str,
) -> Result<Vec<Answer>, CliError> {
    let name = to_c_string(user)?;
    // SAFETY: librdkafka copies the name and the password. Without a salt, it makes one up.
    let change = Change(unsafe {
        native::rd_kafka_UserScramCredentialUpsertion_new(
            name.as_ptr(),
            native_mechanism(mechanism),
            iterations,
            password.as_ptr(),
            password.len(),
            ptr::null(),
            0,
        )
    });
    alter(cluster, &[change])
}

/// Deletes the passwords of users for one mechanism. As for [`set`], a request can change each user only once.
///
/// # Errors
/// As for [`set`].
pub(crate) fn delete(
    cluster: &Cluster,
    users: &[&str],
    mechanism: Mechanism,
) -> Result<Vec<Answer>, CliError> {
    let changes = users.iter().map(|user| {
        let name = to_c_string(user)?;
        let mechanism = native_mechanism(mechanism);
        // SAFETY: librdkafka copies the name.
        let change =
            unsafe { native::rd_kafka_UserScramCredentialDeletion_new(name.as_ptr(), mechanism) };
        Ok(Change(change))
    });
    alter(cluster, &changes.collect::<Result<Vec<_>, CliError>>()?)
}

enum DescribeOutcome {
    Users(Event),
    /// The whole request was refused, or has timed out.
    Failed(RDKafkaErrorCode),
}

fn request(cluster: &Cluster, users: &[&str]) -> Result<DescribeOutcome, CliError> {
    let users: Vec<_> = users
        .iter()
        .map(|user| to_c_string(user))
        .collect::<Result<_, _>>()?;
    let mut users: Vec<_> = users.iter().map(|user| user.as_ptr()).collect();
    let api = Request::RD_KAFKA_ADMIN_OP_DESCRIBEUSERSCRAMCREDENTIALS;
    let event = call_unchecked(cluster, api, None, |client, options, queue| {
        let first = users.as_mut_ptr();
        let count = users.len();
        // SAFETY: all pointers are valid, and librdkafka copies the names before it returns.
        unsafe {
            native::rd_kafka_DescribeUserScramCredentials(client, first, count, options, queue);
        }
    })?;
    match event.code() {
        RDKafkaErrorCode::NoError => Ok(DescribeOutcome::Users(event)),
        code => {
            // The event's text is no longer valid: it was on the stack of another thread. Destroying
            // the event would free it.
            std::mem::forget(event);
            Ok(DescribeOutcome::Failed(code))
        }
    }
}

/// # Safety
/// The description must be valid.
unsafe fn user(
    description: *const native::rd_kafka_UserScramCredentialsDescription_t,
) -> Result<User, Refusal> {
    // SAFETY: the caller guarantees that the description is valid. It has `count` credentials, and
    // the name is copied.
    unsafe {
        let name = copy_c_string(native::rd_kafka_UserScramCredentialsDescription_user(
            description,
        ));
        let error = native::rd_kafka_UserScramCredentialsDescription_error(description);
        if let Some(refusal) = failure(name.clone(), error) {
            // librdkafka does not find the end of the cluster's explanation.
            let why = match refusal.code {
                RDKafkaErrorCode::ResourceNotFound => "there is no such user with a SCRAM password",
                _ => "",
            };
            return Err(Refusal {
                why: why.to_owned(),
                ..refusal
            });
        }
        let count =
            native::rd_kafka_UserScramCredentialsDescription_scramcredentialinfo_count(description);
        let credentials = (0..count).map(|index| {
            let credential = native::rd_kafka_UserScramCredentialsDescription_scramcredentialinfo(
                description,
                index,
            );
            let mechanism = native::rd_kafka_ScramCredentialInfo_mechanism(credential);
            let known = Mechanism::value_variants().iter().copied();
            (
                known
                    .clone()
                    .find(|variant| native_mechanism(*variant) == mechanism),
                native::rd_kafka_ScramCredentialInfo_iterations(credential),
            )
        });
        Ok(User {
            name,
            credentials: credentials.collect(),
        })
    }
}

/// Returns an answer for each user.
fn alter(cluster: &Cluster, changes: &[Change]) -> Result<Vec<Answer>, CliError> {
    const WHAT: &str = "changing users";
    let mut changes: Vec<_> = changes.iter().map(|change| change.0).collect();
    let api = Request::RD_KAFKA_ADMIN_OP_ALTERUSERSCRAMCREDENTIALS;
    let event = call(cluster, WHAT, api, None, |client, options, queue| {
        let first = changes.as_mut_ptr();
        let count = changes.len();
        // SAFETY: all pointers are valid, and librdkafka copies the changes before it returns.
        unsafe {
            native::rd_kafka_AlterUserScramCredentials(client, first, count, options, queue);
        }
    })?;
    let result = event.result(
        WHAT,
        native::rd_kafka_event_AlterUserScramCredentials_result,
    )?;
    // SAFETY: the result is valid, and its array has `count` responses, which live as long.
    unsafe {
        let mut count = 0;
        let responses =
            native::rd_kafka_AlterUserScramCredentials_result_responses(result, &mut count);
        let answers = (0..count).map(|index| {
            let response = *responses.add(index);
            let name = native::rd_kafka_AlterUserScramCredentials_result_response_user(response);
            let error = native::rd_kafka_AlterUserScramCredentials_result_response_error(response);
            let name = copy_c_string(name);
            failure(name.clone(), error).map_or(Ok(name), Err)
        });
        Ok(answers.collect())
    }
}

/// A change of one password.
struct Change(*mut native::rd_kafka_UserScramCredentialAlteration_t);

impl Drop for Change {
    fn drop(&mut self) {
        // SAFETY: created by us, and destroyed only here.
        unsafe { native::rd_kafka_UserScramCredentialAlteration_destroy(self.0) }
    }
}

fn native_mechanism(mechanism: Mechanism) -> NativeMechanism {
    match mechanism {
        Mechanism::ScramSha256 => NativeMechanism::RD_KAFKA_SCRAM_MECHANISM_SHA_256,
        Mechanism::ScramSha512 => NativeMechanism::RD_KAFKA_SCRAM_MECHANISM_SHA_512,
    }
}
