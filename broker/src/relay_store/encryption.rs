//! Encrypts sections with AES-256-GCM, which also reveals any damage.
//!
//! Each section has a random key that is never stored. So an object that is left behind is unreadable, and neither
//! erasure nor the permissions of the bucket have to take the relay into account.

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use bytes::{Bytes, BytesMut};
use klamm_relay::{Frames, SectionKey, SectionPlace};

/// The content of an object, and the place of each section in it.
pub(super) struct EncryptedObject {
    pub(super) body: Bytes,
    pub(super) places: Vec<SectionPlace>,
}

/// Encrypts each section with its own key, which must not have been used before.
pub(super) fn encrypt(sections: Vec<Frames>, keys: Vec<SectionKey>) -> EncryptedObject {
    assert_eq!(sections.len(), keys.len(), "each section has a key");
    let sizes = sections
        .iter()
        .map(|frames| frames.size_bytes() + AES_256_GCM.tag_len());
    let mut body = Vec::with_capacity(sizes.sum());
    let mut places = Vec::new();
    for (frames, key) in sections.into_iter().zip(keys) {
        let start = body.len();
        frames
            .chunks()
            .iter()
            .for_each(|chunk| body.extend_from_slice(chunk));
        let tag =
            cipher(&key).seal_in_place_separate_tag(nonce(), Aad::empty(), &mut body[start..]);
        body.extend_from_slice(
            tag.expect("a section is far below the cipher's limit")
                .as_ref(),
        );
        let range = start as u64..body.len() as u64;
        places.push(SectionPlace { range, key });
    }
    EncryptedObject {
        body: body.into(),
        places,
    }
}

/// The content of a section; `None` if these are not exactly the bytes that were encrypted with the key.
pub(super) fn decrypt(section: Bytes, key: &SectionKey) -> Option<Bytes> {
    let mut section = BytesMut::from(section);
    let length = cipher(key)
        .open_in_place(nonce(), Aad::empty(), &mut section)
        .ok()?
        .len();
    section.truncate(length);
    Some(section.freeze())
}

fn cipher(key: &SectionKey) -> LessSafeKey {
    LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &key.0).expect("the key has 256 bits"))
}

/// A constant nonce is safe, because a key encrypts only one message.
fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; NONCE_LEN])
}

#[cfg(test)]
mod tests {
    use klamm_relay::FrameBuffer;
    use klamm_replication::frame::Sink;

    use super::*;

    #[test]
    fn a_section_is_readable_only_with_its_own_key_and_without_damage() {
        let contents: [&[u8]; 2] = [b"a secret record", b""];
        let sections = contents.map(|content| {
            let mut buffer = FrameBuffer::default();
            buffer.put_slice(content);
            buffer.take()
        });
        let keys = vec![SectionKey([1; 32]), SectionKey([2; 32])];
        let EncryptedObject { body, places } = encrypt(sections.into(), keys);
        assert!(!body.windows(6).any(|window| window == b"secret"));
        for (content, SectionPlace { range, key }) in contents.into_iter().zip(places) {
            let section = body.slice(range.start as usize..range.end as usize);
            assert_eq!(decrypt(section.clone(), &key).as_deref(), Some(content));
            assert_eq!(decrypt(section.clone(), &SectionKey([3; 32])), None);
            for position in 0..section.len() {
                let mut damaged = section.to_vec();
                damaged[position] ^= 1;
                assert_eq!(decrypt(damaged.into(), &key), None);
                assert_eq!(decrypt(section.slice(..position), &key), None);
            }
        }
    }
}
