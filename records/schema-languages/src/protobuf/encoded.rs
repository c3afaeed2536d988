//! The files that a comparison needs, in Protobuf's own encoding. That takes about as much memory as their texts.

use prost::Message as _;

use super::{File, ProtobufSchema, compatibility};
use crate::comparison::Verdict;

/// The resolved files of a schema. Its own comes last.
#[derive(Debug)]
pub(crate) struct EncodedFiles(Vec<Vec<u8>>);

impl ProtobufSchema {
    pub(crate) fn encoded_files(&self) -> EncodedFiles {
        EncodedFiles(self.resolved_files().map(File::encode_to_vec).collect())
    }
}

impl EncodedFiles {
    pub(crate) fn bytes(&self) -> usize {
        self.0.iter().map(Vec::len).sum()
    }

    pub(crate) fn check_reads(&self, writer: &ProtobufSchema) -> Verdict {
        let reader = self.decode();
        compatibility::check_reads(reader.iter(), writer.resolved_files())
    }

    pub(crate) fn check_is_read_by(&self, reader: &ProtobufSchema) -> Verdict {
        let writer = self.decode();
        compatibility::check_reads(reader.resolved_files(), writer.iter())
    }

    fn decode(&self) -> Vec<File> {
        let files = self.0.iter().map(|bytes| File::decode(bytes.as_slice()));
        files
            .collect::<Result<_, _>>()
            .expect("the parser allows fewer levels of messages than the decoder")
    }
}
