//! The client's messages in a SCRAM exchange. The formats are those of Kafka's `ScramMessages`,
//! which allows only ASCII, also in names.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::gs2;
use crate::refusal::{Refusal, check_authorization_id};

/// The client asks for a login with a delegation token.
const TOKEN_AUTH: &str = "tokenauth";

/// `n,[a=authzid],n=user,r=nonce[,extensions]`
pub(crate) struct ClientFirst {
    pub(crate) user: Box<str>,
    /// Whether the user name is the id of a delegation token.
    pub(crate) by_token: bool,
    pub(super) nonce: Box<str>,
    /// The message up to the user, which the client repeats.
    pub(super) gs2_header: Box<str>,
    /// The message from the user on, which both sides sign.
    pub(super) bare: Box<str>,
}

impl ClientFirst {
    pub(crate) fn parse(message: &[u8]) -> Result<Self, Refusal> {
        let (first, authzid) = Self::split(message).ok_or(Refusal::Malformed)?;
        check_authorization_id(&first.user, &authzid)?;
        Ok(first)
    }

    /// Returns the message and its authorization id, which is empty if there is none.
    fn split(message: &[u8]) -> Option<(Self, String)> {
        let (gs2_header, bare) = gs2::split(gs2::ascii(message)?)?;
        let mut attributes = bare.split(',');
        let user = gs2::decode_name(attributes.next()?.strip_prefix("n=")?)?;
        let nonce = attributes.next()?.strip_prefix("r=")?;
        if !is_nonce(nonce) {
            return None;
        }
        let mut by_token = false;
        for extension in attributes {
            let (name, value) = split_extension(extension)?;
            if name == TOKEN_AUTH {
                by_token = value.eq_ignore_ascii_case("true");
            }
        }
        let first = Self {
            user: user.into(),
            by_token,
            nonce: nonce.into(),
            gs2_header: gs2_header.text.into(),
            bare: bare.into(),
        };
        Some((first, gs2_header.authzid))
    }
}

/// `c=binding,r=nonce[,extensions],p=proof`
pub(super) struct ClientFinal<'a> {
    pub(super) channel_binding: Vec<u8>,
    pub(super) nonce: &'a str,
    /// The message up to the proof, which both sides sign.
    pub(super) without_proof: &'a str,
    pub(super) proof: Vec<u8>,
}

impl<'a> ClientFinal<'a> {
    pub(super) fn parse(message: &'a [u8]) -> Option<Self> {
        let (without_proof, proof) = gs2::ascii(message)?.rsplit_once(",p=")?;
        let mut attributes = without_proof.split(',');
        let channel_binding = BASE64.decode(attributes.next()?.strip_prefix("c=")?).ok()?;
        let nonce = attributes.next()?.strip_prefix("r=")?;
        for extension in attributes {
            split_extension(extension)?;
        }
        Some(Self {
            channel_binding,
            nonce,
            without_proof,
            proof: BASE64.decode(proof).ok()?,
        })
    }
}

fn is_nonce(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic())
}

fn split_extension(extension: &str) -> Option<(&str, &str)> {
    let (name, value) = extension.split_once('=')?;
    let is_name = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphabetic());
    (is_name && !value.is_empty()).then_some((name, value))
}
