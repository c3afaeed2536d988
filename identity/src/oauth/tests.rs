use std::time::Duration;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::KeySize;
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair, KeyPair,
    RSA_PKCS1_SHA256, RSA_PKCS1_SHA384, RSA_PKCS1_SHA512, RSA_PSS_SHA256, RSA_PSS_SHA384,
    RSA_PSS_SHA512, RsaEncoding, RsaKeyPair,
};
use klamm_model::Instant;
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;
use serde_json::json;

use super::*;
use crate::sasl::tests::mutate;

/// The time of the tests, in seconds.
pub(crate) const NOW: i64 = 1_700_000_000;

/// The key of RFC 7515, A.3, whose private half is published as well.
const X: &str = "f83OJ3D2xF1Bg8vub9tLe1gHMzV76e8Tus9uPHvRVEU";
const Y: &str = "x_FEzRu9m36HLN_tue659LNpXW6pCyStikYjKIWI5a0";
const D: &str = "jpsQnnGQmL-YBIffH1136cspYG6-0iY7X1fCE9-E9LI";

/// The identity provider's only key has the id `one`.
pub(crate) fn keys() -> Jwks {
    jwks(json!({"kty": "EC", "crv": "P-256", "kid": "one", "x": X, "y": Y}))
}

fn jwks(key: Value) -> Jwks {
    Jwks::parse(json!({ "keys": [key] }).to_string().as_bytes()).unwrap()
}

pub(crate) fn rules() -> TokenRules {
    TokenRules {
        issuer: ExpectedClaim::OneOf(vec!["i".to_owned()]),
        audience: ExpectedClaim::OneOf(vec!["kafka".to_owned(), "other".to_owned()]),
        clock_skew: Duration::from_secs(30),
        subject_claim: "sub".to_owned(),
        scope_claim: "scope".to_owned(),
    }
}

pub(crate) const HEADER: &str = r#"{"alg":"ES256","kid":"one"}"#;
pub(crate) const CLAIMS: &str =
    r#"{"sub":"alice","iss":"i","aud":"kafka","iat":@-60,"exp":@300,"scope":"s"}"#;

fn encode(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

/// Replaces `@300` by the time in 300 seconds.
fn with_times(claims: &str) -> String {
    let mut parts = claims.split('@');
    let mut text = parts.next().unwrap().to_owned();
    for part in parts {
        let is_number = |c: char| c.is_ascii_digit() || c == '-';
        let (number, rest) = part.split_at(part.find(|c| !is_number(c)).unwrap());
        text += &(NOW + number.parse::<i64>().unwrap()).to_string();
        text += rest;
    }
    text
}

/// Signs a token with ES256.
pub(crate) fn sign(header: &str, claims: &str) -> String {
    let signed = format!("{}.{}", encode(header), encode(with_times(claims)));
    let public = [vec![4], decode(X).unwrap(), decode(Y).unwrap()].concat();
    let key = EcdsaKeyPair::from_private_key_and_public_key(
        &ECDSA_P256_SHA256_FIXED_SIGNING,
        &decode(D).unwrap(),
        &public,
    );
    let signature = key.unwrap().sign(&SystemRandom::new(), signed.as_bytes());
    format!("{signed}.{}", encode(signature.unwrap()))
}

fn check_now(token: &str, keys: &Jwks) -> Result<ValidToken, InvalidToken> {
    check_token(token, &rules(), keys, Timestamp(NOW * 1000))
}

#[test]
fn the_signatures_in_the_rfcs_are_right() {
    let check = |key: Value, signed: &str, signature: &str| {
        let header = json(signed.split('.').next().unwrap()).unwrap();
        let check = |signed: &str, key: &Value| {
            let signature = decode(signature).unwrap();
            jwks(key.clone()).check_signature(&header, signed.as_bytes(), &signature)
        };
        assert_eq!(check(signed, &key), Ok(()));
        let other = signed.replace('.', "._");
        assert!(check(&other, &key).is_err());
    };
    // RFC 7515, A.3 and A.4.
    check(
        json!({"kty": "EC", "crv": "P-256", "x": X, "y": Y}),
        "eyJhbGciOiJFUzI1NiJ9.eyJpc3MiOiJqb2UiLA0KICJleHAiOjEzMDA4MTkzODAsDQogImh0dHA6Ly9leGFt\
         cGxlLmNvbS9pc19yb290Ijp0cnVlfQ",
        "DtEhU3ljbEg8L38VWAfUAqOyKAM6-Xx-F4GawxaepmXFCgfTjDxw5djxLa8ISlSApmWQxfKTUJqPP3-Kg6NU1Q",
    );
    check(
        json!({
            "kty": "EC",
            "crv": "P-521",
            "x": "AekpBQ8ST8a8VcfVOTNl353vSrDCLLJXmPk06wTjxrrjcBpXp5EOnYG_NjFZ6OvLFV1jSfS9tsz4qUx\
                  cWceqwQGk",
            "y": "ADSmRA43Z1DSNx_RvcLI87cdL07l6jQyyBXMoxVg_l2Th-x3S1WDhjDly79ajL4Kkd0AZMaZmh9ubmf\
                  63e3kyMj2",
        }),
        "eyJhbGciOiJFUzUxMiJ9.UGF5bG9hZA",
        "AdwMgeerwtHoh-l192l60hp9wAHZFVJbLfD_UxMi70cwnZOYaRI1bKPWROc-mZZqwqT2SI-KGDKB34XO0aw_7Xdt\
         AG8GaSwFKdCAPZgoXD2YBJZCPEX3xKpRwcdOO8KpEHwJjyqOgzDO7iKvU8vcnwNrmxYbSW9ERBXukOXolLzeO_Jn",
    );
    // RFC 8037, A.4.
    check(
        json!({
            "kty": "OKP",
            "crv": "Ed25519",
            "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo",
        }),
        "eyJhbGciOiJFZERTQSJ9.RXhhbXBsZSBvZiBFZDI1NTE5IHNpZ25pbmc",
        "hgyY0il_MGCjP0JzlnLWG1PPOt7-09PGcvMg3AIbQR6dWbhijcNR4ki4iylGjg5BhVsPt9g7sVvpAr_MuM0KAg",
    );
    // RFC 7520, 4.1 and 4.2.
    let rsa = json!({
        "kty": "RSA",
        "kid": "bilbo.baggins@hobbiton.example",
        "n": "n4EPtAOCc9AlkeQHPzHStgAbgs7bTZLwUBZdR8_KuKPEHLd4rHVTeT-O-XV2jRojdNhxJWTDvNd7nqQ0VEiZQ\
              Hz_AJmSCpMaJMRBSFKrKb2wqVwGU_NsYOYL-QtiWN2lbzcEe6XC0dApr5ydQLrHqkHHig3RBordaZ6Aj-oBHq\
              FEHYpPe7Tpe-OfVfHd1E6cS6M1FZcD1NNLYD5lFHpPI9bTwJlsde3uhGqC0ZCuEHg8lhzwOHrtIQbS0FVbb9k\
              3-tVTU4fg_3L_vniUFAKwuCLqKnS2BYwdq_mzSnbLY7h_qixoR7jig3__kRhuaxwUkRz5iaiQkqgc5gHdrNP5\
              zw",
        "e": "AQAB",
    });
    let payload = "SXTigJlzIGEgZGFuZ2Vyb3VzIGJ1c2luZXNzLCBGcm9kbywgZ29pbmcgb3V0IHlvdXIgZG9vci4gWW91\
                   IHN0ZXAgb250byB0aGUgcm9hZCwgYW5kIGlmIHlvdSBkb24ndCBrZWVwIHlvdXIgZmVldCwgdGhlcmXi\
                   gJlzIG5vIGtub3dpbmcgd2hlcmUgeW91IG1pZ2h0IGJlIHN3ZXB0IG9mZiB0by4";
    let with_header = |algorithm: &str| {
        let kid = "bilbo.baggins@hobbiton.example";
        let header = encode(format!(r#"{{"alg":"{algorithm}","kid":"{kid}"}}"#));
        format!("{header}.{payload}")
    };
    check(
        rsa.clone(),
        &with_header("RS256"),
        "MRjdkly7_-oTPTS3AXP41iQIGKa80A0ZmTuV5MEaHoxnW2e5CZ5NlKtainoFmKZopdHM1O2U4mwzJdQx996ivp83xu\
         glII7PNDi84wnB-BDkoBwA78185hX-Es4JIwmDLJK3lfWRa-XtL0RnltuYv746iYTh_qHRD68BNt1uSNCrUCTJDt5a\
         AE6x8wW1Kt9eRo4QPocSadnHXFxnt8Is9UzpERV0ePPQdLuW3IS_de3xyIrDaLGdjluPxUAhb6L2aXic1U12podGU0\
         KLUQSE_oI-ZnmKJ3F4uOZDnd6QZWJushZ41Axf_fcIe8u9ipH84ogoree7vjbU5y18kDquDg",
    );
    check(
        rsa,
        &with_header("PS384"),
        "cu22eBqkYDKgIlTpzDXGvaFfz6WGoz7fUDcfT0kkOy42miAh2qyBzk1xEsnk2IpN6-tPid6VrklHkqsGqDqHCdP6O8\
         TTB5dDDItllVo6_1OLPpcbUrhiUSMxbbXUvdvWXzg-UD8biiReQFlfz28zGWVsdiNAUf8ZnyPEgVFn442ZdNqiVJRm\
         BqrYRXe8P_ijQ7p8Vdz0TTrxUeT3lm8d9shnr2lfJT8ImUjvAA2Xez2Mlp8cBE5awDzT0qI0n6uiP1aCN_2_jLAeQT\
         lqRHtfa64QQSUmFAAjVKPbByi7xho0uTOcbH510a6GYmJUAfmWjwZ6oD4ifKo8DYM-X72Eaw",
    );
}

#[test]
fn an_rsa_key_allows_all_rsa_algorithms_unless_it_names_one() {
    let pair = RsaKeyPair::generate(KeySize::Rsa2048).unwrap();
    // DER: the modulus begins with a zero byte, which some providers leave there.
    let modulus = &pair.public_key().as_ref()[8..265];
    let key = json!({
        "kty": "RSA",
        "kid": "one",
        "n": encode(modulus),
        "e": "AQAB",
    });
    let check = |name: &str, algorithm: &'static dyn RsaEncoding| {
        let header = format!(r#"{{"alg":"{name}","kid":"one"}}"#);
        let signed = format!("{}.{}", encode(header), encode(with_times(CLAIMS)));
        let mut signature = vec![0; pair.public_modulus_len()];
        pair.sign(
            algorithm,
            &SystemRandom::new(),
            signed.as_bytes(),
            &mut signature,
        )
        .unwrap();
        let token = format!("{signed}.{}", encode(signature));
        check_now(&token, &jwks(key.clone())).expect(name);
        let mut limited = key.clone();
        limited["alg"] = json!("RS256");
        assert_eq!(check_now(&token, &jwks(limited)).is_ok(), name == "RS256");
    };
    check("RS256", &RSA_PKCS1_SHA256);
    check("RS384", &RSA_PKCS1_SHA384);
    check("RS512", &RSA_PKCS1_SHA512);
    check("PS256", &RSA_PSS_SHA256);
    check("PS384", &RSA_PSS_SHA384);
    check("PS512", &RSA_PSS_SHA512);
}

#[test]
fn p384_keys_sign_with_es384() {
    let pair = EcdsaKeyPair::generate(&ECDSA_P384_SHA384_FIXED_SIGNING).unwrap();
    let (x, y) = pair.public_key().as_ref()[1..].split_at(48);
    let key = json!({"kty": "EC", "crv": "P-384", "kid": "one", "x": encode(x), "y": encode(y)});
    let header = r#"{"alg":"ES384","kid":"one"}"#;
    let signed = format!("{}.{}", encode(header), encode(with_times(CLAIMS)));
    let signature = pair.sign(&SystemRandom::new(), signed.as_bytes()).unwrap();
    let token = format!("{signed}.{}", encode(signature));
    check_now(&token, &jwks(key)).unwrap();
}

#[test]
fn claims_have_the_same_results_as_in_kafka() {
    // The results of `BrokerJwtValidator` in Kafka 4.4, with the same rules.
    let check = |part: &str, other: &str, expected: Option<(&str, i64)>| {
        assert!(CLAIMS.contains(part), "{part}");
        let claims = CLAIMS.replacen(part, other, 1);
        let found = check_now(&sign(HEADER, &claims), &keys());
        let found = found.as_ref().ok();
        let found = found.map(|valid| {
            (
                valid.subject.as_str(),
                valid.expires_at.millis() - NOW * 1000,
            )
        });
        assert_eq!(found, expected, "{claims}");
    };
    let valid = Some(("alice", 300_000));
    check("", "", valid);

    check(r#""kafka""#, r#"["x","kafka"]"#, valid);
    check(r#""kafka""#, r#""x""#, None);
    check(r#""kafka""#, "[]", None);
    check(r#""kafka""#, "7", None);
    check(r#""aud":"kafka","#, "", None);
    check(r#""i""#, r#""I""#, None);
    check(r#""i""#, r#"["i"]"#, None);
    check(r#""iss":"i","#, "", None);

    check("@300", "@-29", Some(("alice", -29_000)));
    check("@300", "@-30", None);
    check("@300", "@300.5", valid);
    check("@300", r#""@300""#, None);
    check("@300", "1e30", None);
    check("@300", "null", None);
    check("@300", "99999999999999999999", None);
    check("@300", "9223372036854775807", None);
    check(r#""exp":@300,"#, "", None);
    check("@-60", "@299", valid);
    check("@-60", "@301", None);
    check("@-60", "-5", None);
    check("@-60", r#""x""#, None);
    check(r#""iat":@-60,"#, "", None);
    check("{", r#"{"nbf":@30,"#, valid);
    check("{", r#"{"nbf":@31,"#, None);
    check("{", r#"{"nbf":@301,"#, None);
    check("{", r#"{"nbf":"x","#, None);
    check("{", r#"{"nbf":null,"#, valid);

    check("alice", " alice ", valid);
    check("alice", "", None);
    check("alice", " ", None);
    check(r#""alice""#, "7", None);
    check(r#""sub":"alice","#, "", None);

    check(r#""s""#, r#"["a","b"]"#, valid);
    check(r#""s""#, "[]", valid);
    check(r#""s""#, "7", valid);
    check(r#""s""#, r#"["a","a"]"#, None);
    check(r#""s""#, r#"["a"," "]"#, None);
    check(r#""s""#, r#""""#, None);
    check(r#""s""#, "[7]", None);
    check(r#","scope":"s""#, "", valid);
}

#[test]
fn claims_can_have_other_names_and_any_issuer_if_the_settings_say_so() {
    let token = sign(
        HEADER,
        r#"{"email":"alice","iat":@0,"exp":@300,"scope":["x","x"]}"#,
    );
    let mut rules = rules();
    rules.subject_claim = "email".to_owned();
    rules.scope_claim = "scp".to_owned();
    let check = |rules: &TokenRules| {
        let checked = check_token(&token, rules, &keys(), Timestamp(NOW * 1000));
        checked.map(|token| token.subject)
    };
    assert_eq!(
        check(&rules),
        Err(InvalidToken::Issuer(ClaimedName::new("null")))
    );
    rules.issuer = ExpectedClaim::Anything;
    assert_eq!(
        check(&rules),
        Err(InvalidToken::Audience(ClaimedName::new("null")))
    );
    rules.audience = ExpectedClaim::Anything;
    assert_eq!(check(&rules), Ok("alice".to_owned()));
}

#[test]
fn the_token_cannot_choose_a_weaker_algorithm() {
    let claims = encode(with_times(CLAIMS));
    let check = |header: &str, key: &[u8], algorithm: &str| {
        let signed = format!("{}.{claims}", encode(header));
        let hmac_key = aws_lc_rs::hmac::Key::new(aws_lc_rs::hmac::HMAC_SHA256, key);
        let signature = aws_lc_rs::hmac::sign(&hmac_key, signed.as_bytes());
        let expected = Err(InvalidToken::Algorithm(ClaimedName::new(algorithm)));
        for signature in ["", &encode(signature)] {
            assert_eq!(
                check_now(&format!("{signed}.{signature}"), &keys()),
                expected
            );
        }
    };
    check(r#"{"alg":"none","kid":"one"}"#, b"x", "none");
    check(r#"{"alg":"None"}"#, b"x", "None");
    check(r#"{"kid":"one"}"#, b"x", "");
    // Public keys are known to everybody.
    for key in [decode(X).unwrap(), X.as_bytes().to_vec(), b"one".to_vec()] {
        check(r#"{"alg":"HS256","kid":"one"}"#, &key, "HS256");
    }
    // The key is for another curve.
    check(r#"{"alg":"ES384","kid":"one"}"#, b"x", "ES384");
    check(r#"{"alg":"RS256","kid":"one"}"#, b"x", "RS256");
}

#[test]
fn tokens_without_key_id_are_checked_with_all_keys() {
    let token = sign(r#"{"alg":"ES256"}"#, CLAIMS);
    check_now(&token, &keys()).unwrap();
    let unknown = Err(InvalidToken::UnknownKey(ClaimedName::new("")));
    assert_eq!(check_now(&token, &Jwks::default()), unknown);
    let token = sign(r#"{"alg":"ES256","kid":"two"}"#, CLAIMS);
    let unknown = Err(InvalidToken::UnknownKey(ClaimedName::new("two")));
    assert_eq!(check_now(&token, &keys()), unknown);
}

#[test]
fn anything_but_a_signed_jwt_is_refused() {
    let token = sign(HEADER, CLAIMS);
    let check = |token: &str, expected: InvalidToken| {
        assert_eq!(check_now(token, &keys()), Err(expected), "{token}");
    };
    check("", InvalidToken::NotJwt);
    check("a", InvalidToken::NotJwt);
    check("a.b", InvalidToken::NotJwt);
    check("..", InvalidToken::NotJwt);
    check(&format!("{token}="), InvalidToken::NotJwt);
    check(&format!("{token}.{token}"), InvalidToken::NotJwt);
    let critical = sign(r#"{"alg":"ES256","kid":"one","crit":["x"]}"#, CLAIMS);
    check(&critical, InvalidToken::NotJwt);

    let url =
        "https://kafka.eu-central-1.amazonaws.com/?Action=kafka-cluster%3AConnect&X-Amz-Date=x";
    check(&encode(url), InvalidToken::MskIam);
    let advice = InvalidToken::MskIam.to_string();
    assert!(advice.contains("GetWebIdentityToken"), "{advice}");
}

#[test]
fn only_keys_for_signatures_are_used() {
    let check = |document: &str, expected: Result<&str, JwksError>| {
        let found = Jwks::parse(document.as_bytes()).map(|keys| format!("{keys:?}"));
        assert_eq!(found, expected.map(str::to_owned), "{document}");
    };
    check("", Err(JwksError::NotJwks));
    check("[]", Err(JwksError::NotJwks));
    check(r#"{"keys":7}"#, Err(JwksError::NotJwks));
    check(r#"{"keys":[]}"#, Err(JwksError::NoKeys));
    check(r#"{"keys":[7,{}]}"#, Err(JwksError::NoKeys));
    check(
        r#"{"keys":[{"kty":"oct","k":"AAAA","alg":"HS256"}]}"#,
        Err(JwksError::NoKeys),
    );
    let key = |more: &str| format!(r#"{{"kty":"OKP","crv":"Ed25519","x":"{X}"{more}}}"#);
    let encryption = key(r#","use":"enc""#);
    check(
        &format!(r#"{{"keys":[{encryption}]}}"#),
        Err(JwksError::NoKeys),
    );
    let one = key(r#","kid":"a","use":"sig""#);
    let two = key("");
    check(
        &format!(r#"{{"keys":[{encryption},{one},{two}]}}"#),
        Ok(r#"[Some("a"), None]"#),
    );
}

#[test]
fn mutated_keys_accept_no_signature_of_others() {
    let document = json!({"keys": [{"kty": "EC", "crv": "P-256", "kid": "one", "x": X, "y": Y}]});
    let document = document.to_string();
    let token = sign(HEADER, CLAIMS);
    let mut dice = ChaCha8Rng::seed_from_u64(5);
    for _ in 0..20_000 {
        let mutated = mutate(&mut dice, document.as_bytes());
        let is_same_key = [X, Y].iter().all(|part| {
            let mut parts = mutated.windows(part.len());
            parts.any(|window| window == part.as_bytes())
        });
        if let Ok(keys) = Jwks::parse(&mutated) {
            assert!(is_same_key || check_now(&token, &keys).is_err());
        }
    }
}

#[test]
fn first_messages_are_read_as_in_kafka() {
    // The results of `OAuthBearerClientInitialResponse` in Kafka 4.4. `|` stands for a byte 0x01.
    let check = |message: &str, expected: Option<(&str, &str)>| {
        let found = Message::parse(message.replace('|', "\u{1}").as_bytes());
        let found = found
            .as_ref()
            .map(|parsed| (parsed.token.as_str(), parsed.authzid.as_str()));
        assert_eq!(found, expected, "{message}");
    };
    check("n,,|auth=Bearer a.b.c||", Some(("a.b.c", "")));
    check("n,a=alice,|auth=Bearer a.b.c||", Some(("a.b.c", "alice")));
    check("n,,|auth=bearer  a.b.c==||", Some(("a.b.c==", "")));
    check("n,,|host=x|port=1|auth=Bearer a||", Some(("a", "")));
    check(
        "n,,|auth=Bearer a|logicalCluster=lkc-1|x=a=b||",
        Some(("a", "")),
    );
    check("n,,|auth=Bearer a|auth=Bearer b||", Some(("b", "")));
    for message in [
        "",
        "|",
        "n,,||",
        "n,,|host=x||",
        "n,,|auth=Bearer a|",
        "n,,|auth=Bearer a",
        "n,,auth=Bearer a||",
        "n,,|auth=Bearer a||x",
        "n,,|auth=Basic a||",
        "n,,|auth=Bearer a b||",
        "n,,|auth=Bearer a,b||",
        "n,,|auth=Bearer ||",
        "n,,|auth= Bearer a||",
        "n,,|auth=Bearer a ||",
        "n,,|Auth=Bearer a||",
        "n,,|x1=a|auth=Bearer a||",
        "n,,|x=|auth=Bearer a||",
        "n,,|x=\u{e4}|auth=Bearer a||",
        "y,,|auth=Bearer a||",
        "p=x,,|auth=Bearer a||",
    ] {
        check(message, None);
    }
}

fn at(seconds: u64) -> Instant {
    Instant::after_start(Duration::from_secs(seconds))
}

#[test]
fn keys_are_fetched_hourly() {
    let mut refresh = JwksRefresh::new(Duration::from_secs(3600));
    assert!(refresh.start_regular(at(0)));
    assert!(!refresh.start_regular(at(60)), "one fetch at a time");
    refresh.finish(Some(keys()), at(60));
    assert!(!refresh.start_regular(at(3659)));
    assert!(refresh.start_regular(at(3660)));
}

#[test]
fn old_keys_stay_in_use_while_the_provider_is_down() {
    let mut refresh = JwksRefresh::new(Duration::from_secs(3600));
    assert!(refresh.start_regular(at(0)));
    refresh.finish(Some(keys()), at(0));
    let mut fetches = 0;
    for second in 3600..4200 {
        if refresh.start_regular(at(second)) {
            fetches += 1;
            refresh.finish(None, at(second));
        }
        check_now(&sign(HEADER, CLAIMS), refresh.keys()).unwrap();
    }
    assert_eq!(fetches, 60);
}

#[test]
fn ten_thousand_unknown_keys_cause_one_fetch_in_ten_seconds() {
    let mut refresh = JwksRefresh::new(Duration::from_secs(3600));
    let mut counts = [0; 3];
    for login in 0..10_000 {
        let now = Instant::after_start(Duration::from_millis(login * 10));
        match refresh.start_for_unknown_key(now) {
            UnknownKeyFetch::Start => counts[0] += 1,
            UnknownKeyFetch::Wait => counts[1] += 1,
            UnknownKeyFetch::TooSoon => counts[2] += 1,
        }
        // Each fetch takes a second.
        if login % 1000 == 100 {
            refresh.finish(Some(keys()), now);
        }
    }
    assert_eq!(counts, [10, 1000, 8990]);
}
