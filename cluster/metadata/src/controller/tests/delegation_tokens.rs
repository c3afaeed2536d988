//! Tests the life of delegation tokens against Apache Kafka's `DelegationTokenControlManager`.

use klamm_model::{Principal, Timestamp};

use super::super::*;
use super::{World, told};
use crate::delegation_token::DelegationToken;
use crate::image::SECURITY_LEVEL;

const LIFETIMES: TokenLifetimes = TokenLifetimes {
    max_ms: 700,
    renewal_ms: 100,
};
const CREATED: i64 = 10_000;

fn new(renewers: &[&str]) -> NewDelegationToken {
    let renewers = renewers.iter();
    NewDelegationToken {
        owner: Principal::user("alice"),
        requester: Principal::user("admin"),
        renewers: renewers
            .map(|text| Principal::parse(text).expect(text))
            .collect(),
        max_lifetime_ms: -1,
    }
}

/// Creates a token of alice that bob may renew. Returns its id.
fn create(world: &mut World) -> String {
    let created = world.with_either(|c| {
        c.create_delegation_token(new(&["User:bob"]), LIFETIMES, Timestamp(CREATED))
    });
    created.expect("nothing is wrong").0
}

/// The token's owner and times, from its creation on.
fn times(token: &DelegationToken) -> (String, [i64; 3]) {
    let times = [token.issued, token.expires, token.expires_max];
    (token.owner.to_string(), times.map(|time| time.0 - CREATED))
}

/// Renews the token, or lets it expire, some time after its creation. Returns the time from then
/// on, or the code and text of the refusal.
struct Request<'a> {
    id: &'a str,
    user: &'a str,
    after: i64,
    period: i64,
}

impl Request<'_> {
    fn renew(&self, world: &mut World) -> Result<i64, (i16, String)> {
        let user = Principal::user(self.user);
        let now = Timestamp(CREATED + self.after);
        let is_named = |id: &str| id == self.id;
        let renewed = world.with_either(|c| {
            c.renew_delegation_token(is_named, &user, self.period, LIFETIMES, now)
        });
        renewed
            .map(|expires| expires.0 - CREATED)
            .map_err(|refusal| told::<()>(Err(refusal)))
    }

    fn expire(&self, world: &mut World) -> Result<i64, (i16, String)> {
        let user = Principal::user(self.user);
        let now = Timestamp(CREATED + self.after);
        let is_named = |id: &str| id == self.id;
        let expired =
            world.with_either(|c| c.expire_delegation_token(is_named, &user, self.period, now));
        expired
            .map(|expires| expires.0 - CREATED)
            .map_err(|refusal| told::<()>(Err(refusal)))
    }
}

fn refused<T>(code: i16, text: &str) -> Result<T, (i16, String)> {
    Err((code, text.to_owned()))
}

#[test]
fn tokens_live_as_long_as_settings_and_request_allow() {
    let mut world = World::new();
    let mut check = |max_lifetime_ms, now, expected| {
        let new = NewDelegationToken {
            max_lifetime_ms,
            ..new(&[])
        };
        let created =
            world.with_either(|c| c.create_delegation_token(new, LIFETIMES, Timestamp(now)));
        let (id, token) = created.expect("nothing is wrong");
        assert_eq!(times(&token).1, expected);
        assert_eq!(
            world.image.delegation_token(&id).map(|token| &**token),
            Some(&token)
        );
    };
    check(-1, CREATED, [0, 100, 700]);
    check(0, CREATED, [0, 100, 700]);
    check(500, CREATED, [0, 100, 500]);
    check(50, CREATED, [0, 50, 50]);
    check(9_999, CREATED, [0, 100, 700]);
    let end = i64::MAX - CREATED;
    check(-1, i64::MAX - 5, [end - 5, end, end]);
}

#[test]
fn owner_and_renewers_renew_a_token_until_its_last_moment() {
    let mut world = World::new();
    let id = create(&mut world);
    let mut check = |user, after, period, expected| {
        let id = id.as_str();
        let request = Request {
            id,
            user,
            after,
            period,
        };
        assert_eq!(
            request.renew(&mut world),
            expected,
            "{user} {after} {period}"
        );
    };
    check("alice", 50, -1, Ok(150));
    check("bob", 60, 20, Ok(80));
    check("alice", 80, 9_999, Ok(180));
    let stranger = refused(63, "Specified Principal is not valid Owner/Renewer.");
    check("admin", 100, -1, stranger);
    let expired = refused(66, "Delegation Token is expired.");
    check("alice", 181, -1, expired);
    for after in (180..=660).step_by(80) {
        check("bob", after, -1, Ok((after + 100).min(700)));
    }
}

#[test]
fn tokens_expire_on_request_and_are_removed() {
    let mut world = World::new();
    let id = create(&mut world);
    let mut check = |user, after, period, expected: Result<i64, _>| {
        let id = id.as_str();
        let request = Request {
            id,
            user,
            after,
            period,
        };
        assert_eq!(
            request.expire(&mut world),
            expected,
            "{user} {after} {period}"
        );
    };
    check("bob", 10, 20, Ok(30));
    check("alice", 30, 9_999, Ok(700));
    check("bob", 40, 0, Ok(40));
    let stranger = refused(63, "Specified Principal is not valid Owner/Renewer.");
    check("admin", 50, -1, stranger);
    check("alice", 50, 0, refused(66, "Delegation Token is expired."));
    check("alice", 60, -1, Ok(60));
    let missing = "Delegation Token is not found on server.";
    check("alice", 70, -1, refused(62, missing));
    assert_eq!(world.image.delegation_tokens().count(), 0);
    let request = Request {
        id: &id,
        user: "alice",
        after: 0,
        period: 0,
    };
    assert_eq!(request.renew(&mut world), refused(62, missing));
}

#[test]
fn expired_tokens_are_removed_a_thousand_at_a_time() {
    let mut world = World::new();
    (0..1_001).for_each(|_| drop(create(&mut world)));
    let mut remove = |after| {
        world.with(|c| Decision {
            records: c.remove_expired_tokens(Timestamp(CREATED + after)),
            reply: (),
        });
        world.image.delegation_tokens().count()
    };
    assert_eq!([100, 101, 101].map(&mut remove), [1_001, 1, 0]);
}

#[test]
fn tokens_need_users_as_renewers_and_brokers_that_support_them() {
    let mut world = World::new();
    let create = |world: &mut World, renewer| {
        let new = new(&[renewer]);
        told(world.with_either(|c| c.create_delegation_token(new, LIFETIMES, Timestamp(0))))
    };
    let text = "Supplied principalType is not supported.";
    assert_eq!(create(&mut world, "Group:ops"), (67, text.to_owned()));
    assert_eq!(world.image.delegation_tokens().count(), 0);
    world.check_needs_level(SECURITY_LEVEL, |world| create(world, "User:bob").0);
}
