//! Deleting users, and the way back after a lockout.

use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialDeletion;
use kafka_protocol::messages::{
    AlterUserScramCredentialsRequest, CreateDelegationTokenRequest, DescribeDelegationTokenRequest,
};

use super::logins::{is_served, log_in_as};
use crate::broker::Broker;
use crate::client::Client;
use crate::requests::text;
use crate::support::{TempDir, eventually};

const POLICY_VIOLATION: i16 = 44;
const SHA_256: i8 = 1;
const SHA_512: i8 = 2;

/// `admin` and `second` are super users. `admin` and `alice` have two passwords.
fn start(dir: &TempDir) -> Broker {
    let users = "admin=SCRAM-SHA-256=[password=pw]\nadmin=SCRAM-SHA-512=[password=pw]\n\
                 alice=SCRAM-SHA-256=[password=pw]\nalice=SCRAM-SHA-512=[password=pw]\n\
                 second=SCRAM-SHA-256=[password=pw]";
    let settings = [
        ("listeners", "SASL_PLAINTEXT://127.0.0.1:0"),
        ("sasl.enabled.mechanisms", "PLAIN"),
        (
            "authorizer.class.name",
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        ),
        ("super.users", "User:admin;User:second"),
        ("delegation.token.secret.key", "for-this-test"),
        ("klamm.initial.users", users),
    ];
    Broker::start(dir, &settings)
}

fn client(broker: &Broker, user: &str) -> Client {
    let mut client = broker.client();
    assert_eq!(log_in_as(user, &mut client, "pw").0, 0, "{user}");
    client
}

/// Returns the error codes.
fn delete(client: &mut Client, passwords: &[(&str, i8)]) -> Vec<i16> {
    let deletions = passwords.iter().map(|(user, mechanism)| {
        ScramCredentialDeletion::default()
            .with_name(text(user))
            .with_mechanism(*mechanism)
    });
    let request = AlterUserScramCredentialsRequest::default().with_deletions(deletions.collect());
    let results = client.call(0, &request).results;
    results.iter().map(|result| result.error_code).collect()
}

#[test]
fn the_last_administrator_cannot_be_deleted() {
    let dir = TempDir::new();
    let broker = start(&dir);
    let mut admin = client(&broker, "admin");
    let both = [("admin", SHA_256), ("second", SHA_256)];
    assert_eq!(delete(&mut admin, &both), [POLICY_VIOLATION; 2]);
    assert_eq!(
        delete(&mut client(&broker, "second"), &[("second", SHA_256)]),
        [0]
    );
    let with_other = [("alice", SHA_512), ("admin", SHA_512)];
    assert_eq!(delete(&mut admin, &with_other), [0, POLICY_VIOLATION]);
    assert!(is_served(&mut client(&broker, "admin")));
    broker.stop();
}

#[test]
fn a_deleted_user_loses_sessions_and_delegation_tokens() {
    let dir = TempDir::new();
    let broker = start(&dir);
    let mut admin = client(&broker, "admin");
    let mut alice = client(&broker, "alice");
    let create = CreateDelegationTokenRequest::default()
        .with_owner_principal_type(None)
        .with_owner_principal_name(None);
    assert_eq!(alice.call(3, &create).error_code, 0);
    assert_eq!(admin.call(3, &create).error_code, 0);
    let tokens = |admin: &mut Client| {
        let all = DescribeDelegationTokenRequest::default().with_owners(None);
        admin.call(3, &all).tokens.len()
    };
    assert_eq!(delete(&mut admin, &[("alice", SHA_256)]), [0]);
    assert!(is_served(&mut alice), "she has another password");
    assert_eq!(tokens(&mut admin), 2);
    assert_eq!(delete(&mut admin, &[("alice", SHA_512)]), [0]);
    assert!(!is_served(&mut alice));
    assert_eq!(tokens(&mut admin), 1);
    broker.stop();
}

#[test]
fn a_file_in_the_log_directory_resets_passwords_once_it_is_valid() {
    let dir = TempDir::new();
    start(&dir).stop();
    let file = dir.join("data/reset-users");
    std::fs::write(&file, "admin=planted").expect("the directory is writable");
    let broker = start(&dir);
    assert!(!broker.says("cannot reset the users").contains("planted"));
    std::fs::write(&file, "admin=SCRAM-SHA-512=[password=new]\n")
        .expect("the directory is writable");
    eventually("the file is deleted", || (!file.exists()).then_some(()));
    assert_eq!(log_in_as("admin", &mut broker.client(), "new").0, 0);
    assert!(
        broker
            .says("other password is still valid")
            .contains("SCRAM-SHA-256")
    );
    broker.kill();
}
