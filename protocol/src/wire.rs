//! Reads and writes the primitive types of Kafka's protocol, for messages with their own code.
//!
//! A `Reader` has a budget for allocations: before memory is reserved for an array, its size is
//! subtracted. Sources: Kafka's protocol guide ("Protocol Primitive Types"), and KIP-482 for
//! compact types and tagged fields.

pub(crate) mod field;
mod reader;
mod writer;

pub(crate) use reader::Reader;
pub(crate) use writer::Writer;

/// Memory that decoding a frame may allocate: this constant…
pub const DECODE_SLACK_BYTES: usize = 1 << 20;
/// …plus this much for each byte of the frame.
pub const DECODE_BYTES_PER_FRAME_BYTE: usize = 4;

/// Why a message is malformed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// A field extends beyond the end of the frame.
    #[error("a field extends beyond the end of the frame")]
    CutShort,
    /// A length or count is less than -1, or null where a value is required.
    #[error("a length or count is invalid")]
    Length,
    /// A variable-length integer has too many bytes for its type.
    #[error("a variable-length integer is too long")]
    Varint,
    /// A string is not valid UTF-8.
    #[error("a string is not UTF-8")]
    Text,
    /// Decoding the message would take more memory than its frame justifies: see
    /// [`DECODE_SLACK_BYTES`].
    #[error("the decoded message would be many times larger than its frame")]
    Bloated,
    /// A field has an invalid value, although its format is valid.
    #[error("a field has an invalid value")]
    Value,
}
