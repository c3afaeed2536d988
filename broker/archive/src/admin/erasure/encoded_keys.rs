//! Finds keys that are decoded to a given text, as a search does: integers, and keys with a schema.

use std::collections::BTreeSet;
use std::sync::Arc;

use klamm_admin_api::job::{Erasure, SearchedFiles};
use klamm_search::{KeyDecoder, KeyText, Schemas};
use parking_lot::Mutex;

const UNKNOWN_KEYS: &str = "some keys name a schema that cannot be read, so they were compared only by their bytes: set \
    klamm.schema.registry.url on the brokers, or give their bytes with --key-base64";

/// The texts of an erasure's keys. The type does not implement `Debug`, so that they cannot end up in a log.
pub(super) struct EncodedKeys {
    texts: BTreeSet<Vec<u8>>,
    /// The distinct lengths of the texts.
    lengths: BTreeSet<usize>,
    decoding: Mutex<DecoderState>,
}

struct DecoderState {
    decoder: KeyDecoder,
    /// Whether a key could not be decoded.
    has_unknown: bool,
    /// Whether such a key contains one of the texts, and so probably is one of the wanted keys.
    has_suspect: bool,
}

impl EncodedKeys {
    pub(super) fn new(topic: &str, texts: &[String], schemas: Arc<dyn Schemas>) -> Self {
        let decoding = DecoderState {
            decoder: KeyDecoder::new(topic, schemas),
            has_unknown: false,
            has_suspect: false,
        };
        Self {
            texts: texts.iter().map(|text| text.clone().into_bytes()).collect(),
            lengths: texts
                .iter()
                .map(String::len)
                .filter(|length| *length > 0)
                .collect(),
            decoding: Mutex::new(decoding),
        }
    }

    /// Whether a key is decoded to one of the texts. Blocks while a schema is requested.
    pub(super) fn contains(&self, key: &[u8], schema_header: Option<&[u8]>) -> bool {
        let mut decoding = self.decoding.lock();
        match decoding.decoder.text(key, schema_header) {
            KeyText::None => false,
            KeyText::Decoded(text) => self.texts.contains(text.as_bytes()),
            // It is not erased on suspicion: the text may be only a part of another person's key.
            KeyText::Unknown => {
                let mut parts = self.lengths.iter().flat_map(|length| key.windows(*length));
                decoding.has_unknown = true;
                decoding.has_suspect |= parts.any(|part| self.texts.contains(part));
                false
            }
        }
    }

    /// Adds the keys that could not be decoded to a report. Binary keys can look as if they named a schema, so they
    /// fail the erasure only if there is another reason for doubt.
    pub(super) fn report_unknown(&self, report: &mut Erasure) {
        let decoding = self.decoding.lock();
        if !decoding.has_unknown {
            return;
        }
        // The last step has to meet these keys again, because its report decides whether the erasure has succeeded.
        report.searched_files = SearchedFiles::default();
        match decoding.has_suspect || decoding.decoder.has_missed_schemas() {
            true => report.remains.push(UNKNOWN_KEYS.to_owned()),
            false => report.notes.push(UNKNOWN_KEYS.to_owned()),
        }
    }
}
