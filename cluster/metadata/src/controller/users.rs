//! Decides AlterUserScramCredentials (KIP-554).

use std::collections::BTreeMap;

use klamm_model::{ScramCredential, ScramMechanism};

use super::{Controller, Decision};
use crate::image::SECURITY_LEVEL;
use crate::record::MetadataRecord;
use crate::refusal::Refusal;

/// A credential to delete, as received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScramDeletion {
    /// The name of the user.
    pub user: String,
    /// Kafka's number of the mechanism.
    pub mechanism: i8,
}

/// A credential to set. Its keys are derived from the password already.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScramUpsertion {
    /// The name of the user.
    pub user: String,
    /// The mechanism and the credential, or the reason why the password cannot be used.
    pub credential: Result<(ScramMechanism, ScramCredential), Refusal>,
}

/// The outcome for each user, sorted by name.
pub type AlterUsersReply = Vec<(String, Result<(), Refusal>)>;

impl Controller<'_> {
    /// Deletes and sets credentials. Each user is decided independently, and may occur only once,
    /// even with different mechanisms.
    pub fn alter_user_scram_credentials(
        &self,
        deletions: &[ScramDeletion],
        upsertions: &[ScramUpsertion],
    ) -> Decision<AlterUsersReply> {
        let level = self
            .image
            .require_level(SECURITY_LEVEL, "A user with a password");
        let deletions = deletions.iter().map(|deletion| {
            let record = level.clone().and_then(|()| self.deleted(deletion));
            (&deletion.user, record)
        });
        let upsertions = upsertions.iter().map(|upsertion| {
            let record = level.clone().and_then(|()| set(upsertion));
            (&upsertion.user, record)
        });
        let mut outcomes: BTreeMap<&String, Result<MetadataRecord, Refusal>> = BTreeMap::new();
        for (user, outcome) in deletions.chain(upsertions) {
            let outcome = match outcomes.remove(user) {
                None => outcome,
                Some(Ok(_)) => Err(Refusal::UserAlteredTwice),
                Some(Err(first)) => Err(first),
            };
            outcomes.insert(user, outcome);
        }
        let mut records = Vec::new();
        let reply = outcomes.into_iter().map(|(user, outcome)| {
            let outcome = outcome.map(|record| records.push(record));
            (user.clone(), outcome)
        });
        let reply = reply.collect();
        Decision { records, reply }
    }

    fn deleted(&self, deletion: &ScramDeletion) -> Result<MetadataRecord, Refusal> {
        let ScramDeletion { user, mechanism } = deletion;
        check_name(user)?;
        let mechanism = ScramMechanism::from_code(*mechanism);
        let mechanism = mechanism.ok_or(Refusal::UnknownScramMechanism)?;
        match self.image.users().credential(user, mechanism) {
            None => Err(Refusal::NoCredentialToDelete),
            Some(_) => Ok(MetadataRecord::ScramCredential {
                user: user.clone(),
                mechanism,
                credential: None,
            }),
        }
    }
}

fn set(upsertion: &ScramUpsertion) -> Result<MetadataRecord, Refusal> {
    check_name(&upsertion.user)?;
    let (mechanism, credential) = upsertion.credential.clone()?;
    Ok(MetadataRecord::ScramCredential {
        user: upsertion.user.clone(),
        mechanism,
        credential: Some(credential),
    })
}

fn check_name(user: &str) -> Result<(), Refusal> {
    match user {
        "" => Err(Refusal::NoUserName),
        _ => Ok(()),
    }
}
