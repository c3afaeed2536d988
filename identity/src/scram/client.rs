//! The client's half of SCRAM.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use klamm_model::ScramMechanism;

use super::credential::{ITERATIONS, hash, hmac, salt_password};

/// One login at another cluster.
#[derive(Debug)]
pub struct ScramClient {
    mechanism: ScramMechanism,
    nonce: String,
    /// The first message without its header.
    bare: String,
    /// The signature that the broker's last message must contain. Empty until the proof has been made.
    signature: Vec<u8>,
}

impl ScramClient {
    /// Begins a login. `is_token` says that the user is the id of a delegation token.
    pub fn new(mechanism: ScramMechanism, user: &str, is_token: bool, random: [u8; 18]) -> Self {
        let user = user.replace('=', "=3D").replace(',', "=2C");
        let nonce = BASE64.encode(random);
        let extension = if is_token { ",tokenauth=true" } else { "" };
        Self {
            mechanism,
            bare: format!("n={user},r={nonce}{extension}"),
            nonce,
            signature: Vec::new(),
        }
    }

    /// The first message.
    pub fn first(&self) -> Vec<u8> {
        format!("n,,{}", self.bare).into_bytes()
    }

    /// The answer to the broker's challenge; `None` if that is malformed, or asks for more or less work than
    /// Kafka allows. Takes milliseconds.
    pub fn proof(&mut self, challenge: &[u8], password: &str) -> Option<Vec<u8>> {
        let challenge = std::str::from_utf8(challenge).ok()?;
        let field = |name| {
            challenge
                .split(',')
                .find_map(|field| field.strip_prefix(name))
        };
        let nonce = field("r=").filter(|nonce| nonce.starts_with(&self.nonce))?;
        let salt = BASE64.decode(field("s=")?).ok()?;
        let iterations = field("i=")?
            .parse()
            .ok()
            .filter(|count| ITERATIONS.contains(count))?;
        let salted = salt_password(self.mechanism, password.as_bytes(), &salt, iterations);
        let without_proof = format!("c=biws,r={nonce}");
        let signed = format!("{},{challenge},{without_proof}", self.bare);
        let mac = |key: &[u8], text: &[u8]| hmac(self.mechanism, key, text);
        let key = mac(&salted, b"Client Key");
        let mask = mac(&hash(self.mechanism, &key), signed.as_bytes());
        let proof: Vec<u8> = key.iter().zip(mask).map(|(key, mask)| key ^ mask).collect();
        self.signature = mac(&mac(&salted, b"Server Key"), signed.as_bytes());
        Some(format!("{without_proof},p={}", BASE64.encode(proof)).into_bytes())
    }

    /// Whether the broker's last message proves that it knows the password, too.
    pub fn accepts(&self, message: &[u8]) -> bool {
        let first = message.split(|byte| *byte == b',').next();
        let signature = first.and_then(|first| BASE64.decode(first.strip_prefix(b"v=")?).ok());
        signature.is_some_and(|signature| {
            !signature.is_empty() && verify_slices_are_equal(&signature, &self.signature).is_ok()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The exchange in section 3 of RFC 7677.
    #[test]
    fn the_example_of_the_standard_is_reproduced() {
        let nonce = "rOprNGfwEbeRWgbNEkqO";
        let mut client = ScramClient::new(ScramMechanism::Sha256, "user", false, [0; 18]);
        client.nonce = nonce.to_owned();
        client.bare = format!("n=user,r={nonce}");
        assert!(!client.accepts(b"v="));
        let both = format!("r={nonce}%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0");
        let challenge = |count: u32| format!("{both},s=W22ZaJ0SNY7soEsUEjb6gQ==,i={count}");
        assert_eq!(client.proof(challenge(u32::MAX).as_bytes(), "pencil"), None);
        let proof = client.proof(challenge(4096).as_bytes(), "pencil").unwrap();
        assert_eq!(
            proof,
            format!("c=biws,{both},p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=").as_bytes()
        );
        assert!(client.accepts(b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="));
        assert!(!client.accepts(b"v=7rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="));
    }
}
