use std::io::Write;

use klamm_model::Principal;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{ClientConnection, Connection, ServerConnection};

use super::*;

/// Some moment in 2030.
const NOW: Timestamp = Timestamp(1_900_000_000_000);
const DAY: i64 = 24 * 3_600_000;

const OLD: &str = "0123456789abcdef0123456789abcdef";
const NEW: &str = "fedcba9876543210fedcba9876543210";

#[derive(Debug)]
struct Clock(Timestamp);

impl TimeProvider for Clock {
    fn current_time(&self) -> Option<UnixTime> {
        let millis = u64::try_from(self.0.millis()).expect("it is after 1970");
        Some(UnixTime::since_unix_epoch(Duration::from_millis(millis)))
    }
}

/// A broker of the cluster `c` with these secrets.
fn broker(secrets: &str) -> PeerTls {
    broker_of("c", secrets, NOW)
}

fn broker_of(cluster_id: &str, secrets: &str, now: Timestamp) -> PeerTls {
    issued_at(now, cluster_id, secrets, now)
}

/// A broker whose certificate was signed at some time, and whose clock has moved on since.
fn issued_at(issued: Timestamp, cluster_id: &str, secrets: &str, now: Timestamp) -> PeerTls {
    let secrets = ClusterSecrets::parse(secrets).expect("they are long enough");
    ClusterAuthorities::new(&secrets).issue(cluster_id, &[7; 32], issued, Arc::new(Clock(now)))
}

/// Lets one end read what the other has sent.
fn pass(from: &mut Connection, to: &mut Connection) -> Result<(), Mistrust> {
    while from.wants_write() {
        let mut sent = Vec::new();
        from.write_tls(&mut sent).expect("memory can be written");
        let mut sent = sent.as_slice();
        while !sent.is_empty() {
            to.read_tls(&mut sent).expect("memory can be read");
            to.process_new_packets()?;
        }
    }
    Ok(())
}

/// Connects two brokers, and returns what each of them says about the other.
fn connect(client: &PeerTls, server: &PeerTls) -> [Result<(), Mistrust>; 2] {
    let name = ServerName::try_from("any").expect("it is a name");
    let client = ClientConnection::new(client.client.clone(), name);
    let server = ServerConnection::new(server.server.clone());
    let mut client = Connection::from(client.expect("the settings are valid"));
    let mut server = Connection::from(server.expect("the settings are valid"));
    client.writer().write_all(b"hello").expect("it is buffered");
    let mut said = [Ok(()), Ok(())];
    while client.wants_write() || server.wants_write() {
        let [of_client, of_server] = &mut said;
        *of_server = std::mem::replace(of_server, Ok(())).and(pass(&mut client, &mut server));
        *of_client = std::mem::replace(of_client, Ok(())).and(pass(&mut server, &mut client));
    }
    said
}

fn agree(one: &PeerTls, other: &PeerTls) {
    assert_eq!(connect(one, other), [Ok(()), Ok(())]);
    assert_eq!(connect(other, one), [Ok(()), Ok(())]);
}

/// Both brokers refuse each other, and both know why.
fn refuse(one: &PeerTls, other: &PeerTls, reason: &Mistrust) {
    for said in [connect(one, other), connect(other, one)] {
        assert_eq!(said, [Err(reason.clone()), Err(reason.clone())]);
    }
}

#[test]
fn brokers_with_the_same_secret_trust_each_other() {
    agree(&broker(OLD), &broker(OLD));
}

#[test]
fn a_broker_with_another_secret_is_refused_and_both_know_why() {
    refuse(&broker(OLD), &broker(NEW), &Mistrust::Secret);
}

#[test]
fn a_rotation_needs_one_round_of_restarts_with_both_secrets_and_one_with_the_new() {
    let rounds = [OLD.to_owned(), format!("{NEW},{OLD}"), NEW.to_owned()];
    let rounds = rounds.map(|secrets| broker(&secrets));
    for restarted in rounds.windows(2) {
        agree(&restarted[0], &restarted[1]);
        agree(&restarted[1], &restarted[1]);
    }
    refuse(&rounds[0], &rounds[2], &Mistrust::Secret);
}

#[test]
fn a_broker_of_another_cluster_with_the_same_secret_is_refused() {
    let other = broker_of("d", OLD, NOW);
    refuse(&broker(OLD), &other, &Mistrust::Cluster);
}

#[test]
fn a_broker_without_a_cluster_can_ask_any_broker_with_the_secret() {
    let joining = broker_of("", OLD, NOW);
    agree(&joining, &broker(OLD));
    agree(&joining, &joining);
    refuse(&joining, &broker(NEW), &Mistrust::Secret);
}

#[test]
fn certificates_are_valid_for_30_days_and_for_clocks_that_are_a_day_behind() {
    let at = |days: i64, ms: i64| {
        let now = Timestamp(NOW.millis() + days * DAY + ms);
        issued_at(NOW, "c", OLD, now)
    };
    agree(&at(0, 0), &at(-1, 0));
    agree(&at(0, 0), &at(30, 0));
    for late in [at(30, 1_000), at(-1, -1_000)] {
        refuse(&late, &late, &Mistrust::Clock);
    }
}

#[test]
fn a_process_connects_as_its_user_and_is_no_broker() {
    let secrets = format!("{NEW},{OLD}");
    let secrets = ClusterSecrets::parse(&secrets).expect("they are long enough");
    let user = Principal::user("CN=é, O=\"x\"");
    let issued = ClusterAuthorities::new(&secrets).issue_to_client("c", &user, &[7; 32], NOW);
    let chain = [CertificateDer::from_pem_slice(issued.certificate.as_bytes()).expect("PEM")];
    assert_eq!(user_of(&chain), Some(user));

    let key = PrivateKeyDer::from_pem_slice(issued.key.expose().as_bytes()).expect("PEM");
    let signer = provider::sign::any_supported_type(&key).expect("it is supported");
    let own = Arc::new(CertifiedKey::new(chain.to_vec(), signer));
    let own = Arc::new(OwnCertificates::new(Vec::new(), vec![own]));
    let mut process = broker(OLD);
    Arc::make_mut(&mut process.client).client_auth_cert_resolver = own.clone();
    Arc::make_mut(&mut process.server).cert_resolver = own;
    assert_eq!(connect(&process, &broker(OLD)), [Ok(()), Ok(())]);
    let [of_broker, _] = connect(&broker(OLD), &process);
    let purpose = rustls::CertificateError::InvalidPurpose;
    assert_eq!(of_broker, Err(Mistrust::Tls(purpose.into())));
}

#[test]
fn a_certificate_is_replaced_after_12_hours_and_when_the_clock_was_set_back() {
    let tls = broker(OLD);
    let is_fresh = |ms| tls.is_fresh(Timestamp(NOW.millis() + ms));
    assert!(is_fresh(0) && is_fresh(DAY / 2 - 1) && is_fresh(1 - DAY / 2));
    assert!(!is_fresh(DAY / 2) && !is_fresh(-DAY / 2));
}

#[test]
fn a_certificate_for_another_purpose_is_refused() {
    let secrets = ClusterSecrets::parse(OLD).expect("it is long enough");
    let authorities = ClusterAuthorities::new(&secrets);
    let key = key_of(&[1; 32]);
    let mut params = params_of(BROKER, "c", NOW);
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, "admin");
    let certificate = params.signed_by(&key, &authorities.0[0]);
    let signer = PrivatePkcs8KeyDer::from(key.serialize_der()).into();
    let signer = provider::sign::any_supported_type(&signer).expect("it is supported");
    let chain = vec![certificate.expect("the key can sign").into()];
    let mut other = broker(OLD);
    let config = Arc::make_mut(&mut other.client);
    config.client_auth_cert_resolver = Arc::new(OwnCertificates::new(
        Vec::new(),
        vec![Arc::new(CertifiedKey::new(chain, signer))],
    ));
    let [_, of_server] = connect(&other, &broker(OLD));
    let purpose = rustls::CertificateError::InvalidPurpose;
    assert_eq!(of_server, Err(Mistrust::Tls(purpose.into())));
}

#[test]
fn a_plaintext_answer_is_recognised() {
    let name = ServerName::try_from("any").expect("it is a name");
    let client = ClientConnection::new(broker(OLD).client, name);
    let mut client = client.expect("the settings are valid");
    let mut refusal: &[u8] = &[0, 0, 0, 5, 1, 0, 2, b'n', b'o'];
    client.read_tls(&mut refusal).expect("memory can be read");
    let error = client.process_new_packets().expect_err("it is no TLS");
    assert_eq!(Mistrust::from(error), Mistrust::Unencrypted);
}
