//! Users who log in with a password (KIP-554). Their SCRAM credentials check the password without
//! containing it.
//!
//! Not here: the login itself, and deriving keys from passwords.

use std::collections::BTreeMap;
use std::sync::Arc;

use klamm_model::{ScramCredential, ScramMechanism};
use rpds::RedBlackTreeMapSync;

use crate::record::MetadataRecord;
use crate::refusal::Refusal;

/// All users with credentials. Cloning is cheap, since clones share their data.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct UserImage {
    users: RedBlackTreeMapSync<String, Credentials>,
}

/// The credentials of one user, in the order of [`ScramMechanism::ALL`].
type Credentials = [Option<Arc<ScramCredential>>; ScramMechanism::ALL.len()];

/// The mechanisms for which a user has a credential, with their iterations; or why there is no
/// answer.
pub type DescribedUser = Result<Vec<(ScramMechanism, u32)>, Refusal>;

impl UserImage {
    /// The records that create all these users.
    pub fn records(&self) -> impl Iterator<Item = MetadataRecord> {
        self.users.iter().flat_map(|(user, credentials)| {
            let all = ScramMechanism::ALL.into_iter().zip(credentials);
            all.filter_map(|(mechanism, credential)| {
                Some(MetadataRecord::ScramCredential {
                    user: user.clone(),
                    mechanism,
                    credential: Some(credential.as_deref()?.clone()),
                })
            })
        })
    }

    /// The credential of a user for a mechanism.
    pub fn credential(
        &self,
        user: &str,
        mechanism: ScramMechanism,
    ) -> Option<&Arc<ScramCredential>> {
        self.users.get(user)?[position(mechanism)].as_ref()
    }

    /// Describes these users, or all if there are no names. The result is sorted by name
    /// (`ScramImage.describe`).
    pub fn describe<'a>(
        &'a self,
        names: impl IntoIterator<Item = &'a str>,
    ) -> Vec<(&'a str, DescribedUser)> {
        let mut times: BTreeMap<&str, usize> = BTreeMap::new();
        for name in names {
            *times.entry(name).or_default() += 1;
        }
        if times.is_empty() {
            times.extend(self.users.keys().map(|name| (name.as_str(), 1)));
        }
        let described = times.into_iter().map(|(name, times)| {
            let described = match (times, self.users.get(name)) {
                (2.., _) => Err(Refusal::UserDescribedTwice(name.to_owned())),
                (_, None) => Err(Refusal::NoUserToDescribe(name.to_owned())),
                (_, Some(credentials)) => Ok(iterations(credentials)),
            };
            (name, described)
        });
        described.collect()
    }

    /// Sets a credential, or removes it.
    pub(crate) fn set(
        &mut self,
        user: &str,
        mechanism: ScramMechanism,
        credential: Option<ScramCredential>,
    ) {
        let mut credentials = self.users.get(user).cloned().unwrap_or_default();
        credentials[position(mechanism)] = credential.map(Arc::new);
        if credentials.iter().all(Option::is_none) {
            self.users.remove_mut(user);
        } else {
            self.users.insert_mut(user.to_owned(), credentials);
        }
    }
}

fn position(mechanism: ScramMechanism) -> usize {
    mechanism as usize - 1
}

fn iterations(credentials: &Credentials) -> Vec<(ScramMechanism, u32)> {
    let credentials = ScramMechanism::ALL.into_iter().zip(credentials);
    credentials
        .filter_map(|(mechanism, credential)| Some((mechanism, credential.as_ref()?.iterations)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn credential(iterations: u32) -> ScramCredential {
        ScramCredential {
            salt: vec![1],
            stored_key: vec![2],
            server_key: vec![3],
            iterations,
        }
    }

    #[test]
    fn users_have_one_credential_for_each_mechanism_until_it_is_removed() {
        let sha256 = ScramMechanism::Sha256;
        let sha512 = ScramMechanism::Sha512;
        let mut users = UserImage::default();
        users.set("alice", sha256, Some(credential(4_096)));
        users.set("alice", sha512, Some(credential(8_192)));
        users.set("alice", sha256, Some(credential(5_000)));
        let found = |users: &UserImage, mechanism| {
            let credential = users.credential("alice", mechanism);
            credential.map(|credential| credential.iterations)
        };
        assert_eq!(found(&users, sha256), Some(5_000));
        assert_eq!(found(&users, sha512), Some(8_192));
        users.set("alice", sha256, None);
        assert_eq!(found(&users, sha256), None);
        users.set("alice", sha512, None);
        assert_eq!(users, UserImage::default());
    }

    #[test]
    fn users_are_described_as_by_kafka() {
        let mut users = UserImage::default();
        users.set("bob", ScramMechanism::Sha512, Some(credential(8_192)));
        users.set("alice", ScramMechanism::Sha512, Some(credential(8_192)));
        users.set("alice", ScramMechanism::Sha256, Some(credential(4_096)));
        let alice = vec![
            (ScramMechanism::Sha256, 4_096),
            (ScramMechanism::Sha512, 8_192),
        ];
        let bob = vec![(ScramMechanism::Sha512, 8_192)];
        let all = users.describe([]);
        assert_eq!(all, [("alice", Ok(alice.clone())), ("bob", Ok(bob))]);
        let descriptions = users.describe(["nobody", "bob", "alice", "bob"]);
        let told = descriptions
            .into_iter()
            .map(|(name, described)| match described {
                Ok(mechanisms) => (name, 0, format!("{mechanisms:?}")),
                Err(refusal) => (name, refusal.code(), refusal.to_string()),
            });
        let twice =
            "Cannot describe SCRAM credentials for the same user twice in a single request: bob";
        let missing = "Attempt to describe a user credential that does not exist: nobody";
        let expected = [
            ("alice", 0, format!("{alice:?}")),
            ("bob", 92, twice.to_owned()),
            ("nobody", 91, missing.to_owned()),
        ];
        assert_eq!(told.collect::<Vec<_>>(), expected);
    }
}
