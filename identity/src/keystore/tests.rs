use rustls::pki_types::PrivateKeyDer;

use super::*;
use crate::certificate::Certificate;

/// Reads a file from the folder of stores.
macro_rules! store {
    ($name:literal) => {
        include_bytes!(concat!("../../testdata/stores/", $name)).as_slice()
    };
}

/// `None` for an empty text.
fn secret(text: &str) -> Option<Secret> {
    (!text.is_empty()).then(|| Secret::new(text.to_owned()))
}

fn keys(
    store: &[u8],
    store_password: &str,
    key_password: &str,
) -> Result<Vec<KeyEntry>, KeyStoreError> {
    let store_password = secret(store_password);
    let key_password = secret(key_password);
    let passwords = Passwords {
        store: store_password.as_ref(),
        key: key_password.as_ref(),
    };
    read_keys(store, passwords)
}

/// Writes each key as `alias: subjects of the chain`, in alphabetical order.
fn summary(keys: Result<Vec<KeyEntry>, KeyStoreError>) -> Vec<String> {
    let mut lines: Vec<_> = keys
        .expect("the keystore can be read")
        .iter()
        .map(|entry| format!("{}: {}", entry.alias, subjects(&entry.chain).join(" < ")))
        .collect();
    lines.sort();
    lines
}

fn subjects(certificates: &[CertificateDer<'_>]) -> Vec<String> {
    let subject = |der| {
        Certificate::parse(der)
            .expect("the certificate is valid")
            .subject
    };
    certificates.iter().map(subject).collect()
}

#[test]
fn keystores_of_all_java_versions_contain_the_same_keys() {
    let expected = [
        "ec: CN=kafka1,O=Acme",
        "p521: CN=kafka2,O=Acme",
        "rsa: CN=kafka3,O=Acme",
    ];
    for store in [
        store!("java.jks"),
        store!("java8.p12"),
        store!("java17.p12"),
    ] {
        assert_eq!(summary(keys(store, "changeit", "")), expected);
    }
}

#[test]
fn the_chain_of_a_key_ends_with_its_ca() {
    for store in [store!("openssl.p12"), store!("openssl-legacy.p12")] {
        assert_eq!(
            summary(keys(store, "changeit", "")),
            ["v1: CN=v1,O=Acme < CN=ca,O=Acme"]
        );
    }
    let pem = summary(keys(store!("bag-attributes.pem"), "", ""));
    assert_eq!(pem, ["kafka: CN=v1,O=Acme < CN=ca,O=Acme"]);
}

#[test]
fn a_jks_key_can_have_its_own_password() {
    let store = store!("key-password.jks");
    assert_eq!(
        summary(keys(store, "changeit", "another")),
        ["ec: CN=kafka1,O=Acme"]
    );
}

#[test]
fn errors_tell_which_password_is_wrong() {
    let check = |store, store_password, key_password, expected: KeyStoreError| {
        let error = keys(store, store_password, key_password).expect_err("the password is wrong");
        assert_eq!(error, expected);
    };
    let alias = || "ec".to_owned();
    for store in [
        store!("java.jks"),
        store!("java8.p12"),
        store!("java17.p12"),
    ] {
        check(store, "wrong", "", KeyStoreError::WrongPassword);
        check(store, "", "", KeyStoreError::NoPassword);
    }
    let other_key_password = KeyStoreError::WrongKeyPassword { alias: alias() };
    check(
        store!("key-password.jks"),
        "changeit",
        "",
        other_key_password,
    );
    check(
        store!("two-passwords.p12"),
        "changeit",
        "another",
        KeyStoreError::SeveralPasswords,
    );
    check(
        store!("bag-attributes.pem"),
        "changeit",
        "",
        KeyStoreError::StorePasswordForPem,
    );
    check(
        store!("bag-attributes.pem"),
        "",
        "changeit",
        KeyStoreError::NeedlessKeyPassword,
    );
}

#[test]
fn a_truststore_can_be_in_any_format() {
    let check = |store, password, expected: &[&str]| {
        let trusted = read_trusted(store, secret(password).as_ref());
        let mut trusted = subjects(&trusted.expect("the truststore can be read"));
        trusted.sort();
        assert_eq!(trusted, expected);
    };
    // The keys' own certificates are trusted as well, as in Java.
    let all = [
        "CN=ca,O=Acme",
        "CN=kafka1,O=Acme",
        "CN=kafka2,O=Acme",
        "CN=kafka3,O=Acme",
    ];
    check(store!("java17.p12"), "changeit", &all);
    check(store!("java.jks"), "changeit", &all);
    check(store!("java.jks"), "", &all);
    check(store!("open.p12"), "", &all[..1]);
    check(store!("open.p12"), "changeit", &all[..1]);
    check(store!("ca.pem"), "", &all[..1]);
}

#[test]
fn a_private_key_is_the_same_in_all_forms() {
    let key = |pem: &str, password: &str| {
        let chain = Secret::new(String::from_utf8_lossy(store!("ca.pem")).into_owned());
        let key = Secret::new(pem.to_owned());
        read_inline_key(&key, &chain, secret(password).as_ref()).map(|entry| entry.key.clone_key())
    };
    let check = |pem: &[u8], password| {
        let pem = str::from_utf8(pem).expect("PEM is a text");
        let plain = str::from_utf8(store!("pkcs8.pem")).expect("PEM is a text");
        assert_eq!(key(pem, password), key(plain, ""));
    };
    check(store!("pkcs8-aes.pem"), "changeit");
    check(store!("pkcs8-3des.pem"), "changeit");
    check(store!("pkcs8-java8.pem"), "changeit");
    check(store!("pkcs8-scrypt.pem"), "changeit");
}

#[test]
fn keys_of_openssl_need_no_conversion() {
    let kind = |key: &[u8]| {
        let pem = [key, store!("ca.pem")].concat();
        keys(&pem, "", "")
            .expect("the key can be read")
            .remove(0)
            .key
            .clone_key()
    };
    assert!(matches!(kind(store!("sec1.pem")), PrivateKeyDer::Sec1(_)));
    assert!(matches!(kind(store!("pkcs1.pem")), PrivateKeyDer::Pkcs1(_)));
    assert!(matches!(kind(store!("pkcs8.pem")), PrivateKeyDer::Pkcs8(_)));
}

#[test]
fn pem_may_contain_spaces_instead_of_line_breaks() {
    let inline = |pem: &[u8], space| {
        let text = String::from_utf8_lossy(pem).replace('\n', space);
        Secret::new(text.trim_end().to_owned())
    };
    let password = secret("changeit");
    for space in [" ", "\r\n", "\n\n", "  \t"] {
        let key = inline(store!("pkcs8-aes.pem"), space);
        let chain = inline(store!("ca.pem"), space);
        let entry = read_inline_key(&key, &chain, password.as_ref()).expect("both can be read");
        assert_eq!(subjects(&entry.chain), ["CN=ca,O=Acme"]);
        let trusted = read_trusted(chain.expose().as_bytes(), None).expect("it can be read");
        assert_eq!(trusted, entry.chain);
    }
}

#[test]
fn the_first_bytes_decide_on_the_format() {
    let check = |store: &[u8], expected: KeyStoreError| {
        assert_eq!(read_trusted(store, None), Err(expected));
    };
    let with_mark = [b"\xEF\xBB\xBF", store!("ca.pem")].concat();
    assert!(read_trusted(&with_mark, None).is_ok());
    let after_a_digit = [b"0 = own CA\r\n", store!("ca.pem")].concat();
    assert!(read_trusted(&after_a_digit, None).is_ok());
    check(store!("java.jceks"), KeyStoreError::Jceks);
    check(b"", KeyStoreError::UnknownFormat);
    check(b"0", KeyStoreError::UnknownFormat);
    check(
        b"ssl.truststore.location=ca.pem",
        KeyStoreError::UnknownFormat,
    );
    check(store!("pkcs8.pem"), KeyStoreError::NothingTrusted);
}

#[test]
fn unusable_pem_keys_are_explained() {
    let check = |pem: &[&[u8]], password, expected: KeyStoreError| {
        let error = keys(&pem.concat(), "", password).expect_err("the key cannot be used");
        assert_eq!(error, expected);
    };
    let ca = store!("ca.pem");
    let key = store!("pkcs8.pem");
    check(&[ca], "", KeyStoreError::NoPrivateKey);
    check(
        &[key],
        "",
        KeyStoreError::NoCertificate {
            alias: "kafka".to_owned(),
        },
    );
    check(
        &[key, key, ca],
        "",
        KeyStoreError::SeveralPemKeys { count: 2 },
    );
    check(
        &[store!("pkcs8-aes.pem"), ca],
        "",
        KeyStoreError::NoKeyPassword,
    );
    check(
        &[store!("pkcs8-aes.pem"), ca],
        "wrong",
        KeyStoreError::WrongPemPassword,
    );
    check(
        &[store!("pkcs8-java8.pem"), ca],
        "wrong",
        KeyStoreError::WrongPemPassword,
    );
    let only_openssl = KeyStoreError::UnsupportedKeyEncryption;
    check(
        &[store!("sec1-encrypted.pem"), ca],
        "changeit",
        only_openssl,
    );
    check(&[&key[..100]], "", KeyStoreError::Damaged { format: "PEM" });
    check(&[store!("open.p12")], "", KeyStoreError::NoPrivateKey);
}

#[test]
fn revocation_lists_are_read_from_pem_and_der() {
    let lists = read_revocation_lists(store!("revoked.pem")).expect("the list can be read");
    assert_eq!(lists.len(), 1);
    assert_eq!(read_revocation_lists(&lists[0]), Ok(lists.clone()));
    let none = read_revocation_lists(store!("ca.pem"));
    assert_eq!(none, Err(KeyStoreError::NoRevocationList));
}

/// Applies changes that a broken disk or editor could cause, from a simple random sequence.
#[test]
fn damaged_stores_are_rejected_without_a_panic() {
    let stores = [
        store!("java.jks"),
        store!("key-password.jks"),
        store!("open.p12"),
        store!("openssl.p12"),
        store!("openssl-legacy.p12"),
        store!("bag-attributes.pem"),
        store!("revoked.pem"),
    ];
    let mut state = 1_u64;
    let mut random = |below: usize| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (state >> 33) as usize % below
    };
    for store in stores {
        for _ in 0..300 {
            let mut damaged = store.to_vec();
            for _ in 0..=random(3) {
                damaged[random(store.len())] ^= 1 << random(8);
            }
            damaged.truncate(store.len() - random(2) * random(store.len()));
            let password = if store.starts_with(b"-") {
                ""
            } else {
                "changeit"
            };
            // Some damage is harmless, such as that of an alias without a checksum.
            let _ = keys(&damaged, password, "");
            let _ = read_trusted(&damaged, secret(password).as_ref());
            let _ = read_revocation_lists(&damaged);
        }
    }
}
