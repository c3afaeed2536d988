//! Rights on a delegation token that one user has requested for another.

use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::describe_delegation_token_request::DescribeDelegationTokenOwner;
use kafka_protocol::messages::{
    CreateAclsRequest, CreateDelegationTokenRequest, DescribeDelegationTokenRequest,
    ExpireDelegationTokenRequest, RenewDelegationTokenRequest,
};

use super::logins::{log_in_as, start};
use crate::requests::text;
use crate::support::TempDir;

const DELEGATION_TOKEN_OWNER_MISMATCH: i16 = 63;

/// Allows `scheduler` to create tokens for `joe`.
fn permission() -> CreateAclsRequest {
    let user = 7;
    let literal = 3;
    let create_tokens = 13;
    let allow = 3;
    let rule = AclCreation::default()
        .with_resource_type(user)
        .with_resource_name(text("User:joe"))
        .with_resource_pattern_type(literal)
        .with_principal(text("User:scheduler"))
        .with_host(text("*"))
        .with_operation(create_tokens)
        .with_permission_type(allow);
    CreateAclsRequest::default().with_creations(vec![rule])
}

#[test]
fn the_requester_of_a_token_lists_it_but_does_not_renew_it() {
    let dir = TempDir::new();
    let settings = [
        (
            "listener.name.sasl_plaintext.plain.sasl.jaas.config",
            r#"org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="pw" user_scheduler="pw" user_joe="pw" user_eve="pw";"#,
        ),
        ("delegation.token.secret.key", "for-this-test"),
        (
            "authorizer.class.name",
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        ),
        ("super.users", "User:admin"),
    ];
    let broker = start(&dir, &settings);
    let client = |user| {
        let mut client = broker.client();
        assert_eq!(log_in_as(user, &mut client, "pw").0, 0);
        client
    };
    let allowed = client("admin").call(3, &permission());
    assert_eq!(allowed.results[0].error_code, 0);
    let create = CreateDelegationTokenRequest::default()
        .with_owner_principal_type(Some(text("User")))
        .with_owner_principal_name(Some(text("joe")));
    let token = client("scheduler").call(3, &create);
    assert_eq!(token.error_code, 0);

    for (user, filter, expected) in [
        ("scheduler", None, 1),
        ("scheduler", Some("joe"), 1),
        ("admin", Some("scheduler"), 1),
        ("joe", None, 1),
        ("admin", Some("eve"), 0),
        ("eve", None, 0),
        ("eve", Some("scheduler"), 0),
    ] {
        let owners = filter.map(|name| {
            let owner = DescribeDelegationTokenOwner::default().with_principal_type(text("User"));
            vec![owner.with_principal_name(text(name))]
        });
        let request = DescribeDelegationTokenRequest::default().with_owners(owners);
        let listed = client(user).call(3, &request);
        let found = (listed.error_code, listed.tokens.len());
        assert_eq!(found, (0, expected), "{user} {filter:?}");
    }
    let renew = RenewDelegationTokenRequest::default().with_hmac(token.hmac.clone());
    let expire = ExpireDelegationTokenRequest::default().with_hmac(token.hmac);
    for (user, expected) in [("scheduler", DELEGATION_TOKEN_OWNER_MISMATCH), ("joe", 0)] {
        assert_eq!(client(user).call(2, &renew).error_code, expected, "{user}");
        assert_eq!(client(user).call(2, &expire).error_code, expected, "{user}");
    }
    broker.stop();
}
