//! Checks whether Kafka's Java clients can read compressed records, as far as the frame headers
//! show it.
//!
//! Our decoders accept more than Java's: for example linked LZ4 blocks, which librdkafka reads too.
//! A Java consumer would fail on such a batch at every attempt, and never get past it.
//!
//! Source: Kafka's `Lz4BlockInputStream`, the JDK's `GZIPInputStream`, and zstd-jni with its
//! defaults. Java reads snappy with and without framing, so there is nothing to check.

use super::{Compression, ZSTD_WINDOW_LOG_MAX, lz4};

/// Why Java clients cannot read a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("Kafka's Java clients cannot read this {codec} data: {reason}")]
pub struct UnreadableFrame {
    codec: &'static str,
    reason: &'static str,
}

impl Compression {
    /// Checks the headers of the first frame, not the compressed data.
    pub fn check_frame(self, bytes: &[u8]) -> Result<(), UnreadableFrame> {
        let checked = match self {
            Self::None | Self::Snappy => Ok(()),
            Self::Gzip => check_gzip(bytes),
            Self::Lz4 => check_lz4(bytes),
            Self::Zstd => check_zstd(bytes),
        };
        checked.map_err(|reason| UnreadableFrame {
            codec: self.name(),
            reason,
        })
    }
}

const CUT_SHORT: &str = "the frame is incomplete";

/// zlib's own format, which librdkafka accepts, has the same content with another header.
fn check_gzip(bytes: &[u8]) -> Result<(), &'static str> {
    const MAGIC_AND_METHOD: [u8; 3] = [0x1f, 0x8b, 8];
    match bytes.starts_with(&MAGIC_AND_METHOD) {
        true => Ok(()),
        false => Err("it is not in gzip format"),
    }
}

/// ```text
/// 0 magic         4 bytes
/// 4 flags         version (2 bits), independent blocks, block checksums, content size,
///                 content checksum, reserved, dictionary
/// 5 block size    4 to 7 in bits 4 to 6
/// 6 content size  u64, if the flags say so
///   checksum      the second byte of the XXH32 of the above without the magic
///   blocks        each a length, u32, whose highest bit marks an uncompressed block; its bytes; and
///                 their checksum, if the flags say so. The last block has length 0.
/// ```
fn check_lz4(bytes: &[u8]) -> Result<(), &'static str> {
    const VERSION_1: u8 = 0b01;
    const INDEPENDENT_BLOCKS: u8 = 1 << 5;
    const BLOCK_CHECKSUMS: u8 = 1 << 4;
    const CONTENT_SIZE: u8 = 1 << 3;
    const RESERVED_OR_DICTIONARY: u8 = 0b11;

    let header = bytes.strip_prefix(&lz4::MAGIC);
    let header = header.ok_or("it is not an LZ4 frame")?;
    let [flags, block_size, ..] = *header else {
        return Err(CUT_SHORT);
    };
    if flags >> 6 != VERSION_1 || flags & RESERVED_OR_DICTIONARY != 0 {
        return Err("its header has flags that Kafka does not know");
    }
    if flags & INDEPENDENT_BLOCKS == 0 {
        return Err("its blocks are linked, and have to be independent");
    }
    if block_size & 0x0f != 0 || !(4..=7).contains(&(block_size >> 4)) {
        return Err("its block size is unknown");
    }
    let length = if flags & CONTENT_SIZE == 0 { 2 } else { 10 };
    let (header, rest) = header.split_at_checked(length).ok_or(CUT_SHORT)?;
    // The checksum covers the header without the magic. Clients of the first two message formats
    // included the magic, which Kafka accepts only in those formats.
    let (checksum, blocks) = rest.split_first().ok_or(CUT_SHORT)?;
    if *checksum != (xxh32(header) >> 8) as u8 {
        return Err("the checksum of its header is wrong");
    }
    let has_checksums = flags & BLOCK_CHECKSUMS != 0;
    check_lz4_blocks(blocks, if has_checksums { 4 } else { 0 })
}

/// An LZ4 frame of record format 0, with the header checksum that other programs expect.
pub(crate) fn repaired_lz4(frame: &[u8]) -> Vec<u8> {
    with_lz4_checksum_from(frame, 4)
}

/// An LZ4 frame for record format 0, whose header checksum also covers the magic number (KAFKA-3160).
pub(crate) fn legacy_lz4(frame: &[u8]) -> Vec<u8> {
    with_lz4_checksum_from(frame, 0)
}

fn with_lz4_checksum_from(frame: &[u8], start: usize) -> Vec<u8> {
    let mut frame = frame.to_vec();
    let has_content_size = frame.get(4).is_some_and(|flags| flags & (1 << 3) != 0);
    let end = if has_content_size { 14 } else { 6 };
    if frame.len() > end {
        frame[end] = (xxh32(&frame[start..end]) >> 8) as u8;
    }
    frame
}

/// Checks the blocks. Java misreads an empty block.
fn check_lz4_blocks(mut rest: &[u8], checksum_bytes: usize) -> Result<(), &'static str> {
    const UNCOMPRESSED: u32 = 1 << 31;
    loop {
        let (length, after) = rest.split_first_chunk().ok_or(CUT_SHORT)?;
        let length = u32::from_le_bytes(*length);
        match length {
            0 => return Ok(()),
            // A block of one byte can only be an empty one.
            1 | UNCOMPRESSED => return Err("it has an empty block"),
            _ => {}
        }
        let length = (length & !UNCOMPRESSED) as usize;
        rest = after.get(length + checksum_bytes..).ok_or(CUT_SHORT)?;
    }
}

/// ```text
/// 0 magic       4 bytes
/// 4 descriptor  content size (2 bits), single segment, unused, reserved, checksum,
///               size of the dictionary's id (2 bits)
/// 5 window      exponent (5 bits), mantissa (3 bits), unless it is a single segment
///   dictionary  0, 1, 2 or 4 bytes
/// ```
fn check_zstd(bytes: &[u8]) -> Result<(), &'static str> {
    const MAGIC: [u8; 4] = 0xfd2f_b528_u32.to_le_bytes();
    /// The first of 16 magic numbers of skippable frames.
    const SKIPPED: u32 = 0x184d_2a50;
    const SINGLE_SEGMENT: u8 = 1 << 5;

    let (magic, header) = bytes.split_first_chunk().ok_or(CUT_SHORT)?;
    if u32::from_le_bytes(*magic) & !0xf == SKIPPED {
        return Ok(());
    }
    if *magic != MAGIC {
        return Err("it is not a zstd frame");
    }
    let (descriptor, mut rest) = header.split_first().ok_or(CUT_SHORT)?;
    if descriptor & SINGLE_SEGMENT == 0 {
        let (window, after) = rest.split_first().ok_or(CUT_SHORT)?;
        let base = 1_u64 << (10 + (window >> 3));
        if base + base / 8 * u64::from(window & 7) > 1 << ZSTD_WINDOW_LOG_MAX {
            return Err("its window is larger than 128 MiB");
        }
        rest = after;
    }
    let id_bytes = [0, 1, 2, 4][usize::from(descriptor & 0b11)];
    let dictionary = rest.get(..id_bytes).ok_or(CUT_SHORT)?;
    match dictionary.iter().all(|byte| *byte == 0) {
        true => Ok(()),
        false => Err("it needs a dictionary"),
    }
}

/// XXH32 with seed 0, for fewer than 16 bytes.
fn xxh32(bytes: &[u8]) -> u32 {
    const PRIMES: [u32; 5] = [
        2_654_435_761,
        2_246_822_519,
        3_266_489_917,
        668_265_263,
        374_761_393,
    ];
    debug_assert!(bytes.len() < 16, "longer input is hashed in four lanes");
    let mut hash = PRIMES[4].wrapping_add(bytes.len() as u32);
    let (words, rest) = bytes.as_chunks::<4>();
    for word in words {
        let word = u32::from_le_bytes(*word).wrapping_mul(PRIMES[2]);
        hash = hash.wrapping_add(word).rotate_left(17);
        hash = hash.wrapping_mul(PRIMES[3]);
    }
    for byte in rest {
        let byte = u32::from(*byte).wrapping_mul(PRIMES[4]);
        hash = hash.wrapping_add(byte).rotate_left(11);
        hash = hash.wrapping_mul(PRIMES[0]);
    }
    hash = (hash ^ (hash >> 15)).wrapping_mul(PRIMES[1]);
    hash = (hash ^ (hash >> 13)).wrapping_mul(PRIMES[2]);
    hash ^ (hash >> 16)
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use ::lz4::liblz4::BlockChecksum;

    use super::*;

    /// Frames, and how Java reacts to them (kafka-clients 4.4.0, `MemoryRecords`).
    #[track_caller]
    fn check(codec: Compression, start: &[u8], expected: Result<(), &str>) {
        let found = codec.check_frame(start).map_err(|error| error.reason);
        assert_eq!(found, expected, "{start:02x?}");
    }

    #[test]
    fn our_frames_are_accepted_and_truncation_never_panics() {
        for codec in [
            Compression::None,
            Compression::Gzip,
            Compression::Snappy,
            Compression::Lz4,
            Compression::Zstd,
        ] {
            let frame = codec.deflate(codec.default_level(), &[7; 100_000]);
            assert_eq!(codec.check_frame(&frame), Ok(()));
            for cut in 0..20 {
                let _ = codec.check_frame(&frame[..cut]);
            }
        }
    }

    #[test]
    fn lz4_frames_need_independent_blocks_and_known_flags() {
        let check = |header: &[u8], expected| {
            let end_mark = [0; 4];
            let frame = [&lz4::MAGIC[..], header, &end_mark].concat();
            check(Compression::Lz4, &frame, expected);
        };
        // Frame headers as written by the Java client and librdkafka, and by Go clients.
        check(&[0x60, 0x40, 0x82], Ok(()));
        check(&[0x64, 0x70, 0xb9], Ok(()));
        let size = [0x68, 0x40, 200, 0, 0, 0, 0, 0, 0, 0];
        let sized = |checksum: u8| [&size[..], &[checksum]].concat();
        let right = (xxh32(&size) >> 8) as u8;
        check(&sized(right), Ok(()));
        check(
            &sized(right ^ 1),
            Err("the checksum of its header is wrong"),
        );
        check(
            &[0x40, 0x40, 0xc0],
            Err("its blocks are linked, and have to be independent"),
        );
        let unknown = Err("its header has flags that Kafka does not know");
        check(&[0x61, 0x40, 0, 0, 0, 0, 0], unknown);
        check(&[0xa0, 0x40, 0], unknown);
        check(&[0x60, 0x30, 0], Err("its block size is unknown"));
        check(&[0x60, 0xc0, 0], Err("its block size is unknown"));
    }

    #[test]
    fn lz4_blocks_are_complete_and_not_empty() {
        let check = |blocks: &[&[u8]], expected| {
            let header = [&lz4::MAGIC[..], &[0x60, 0x40, 0x82]].concat();
            let frame = [&header[..], &blocks.concat()].concat();
            check(Compression::Lz4, &frame, expected);
        };
        let stored = [3, 0, 0, 0x80, b'a', b'b', b'c'];
        let end_mark = [0; 4];
        check(&[&stored, &stored, &end_mark], Ok(()));
        check(&[&stored, &end_mark, b"ignored"], Ok(()));
        check(&[&stored], Err(CUT_SHORT));
        check(&[&stored[..6]], Err(CUT_SHORT));
        let empty = Err("it has an empty block");
        check(&[&[1, 0, 0, 0, 0], &stored, &end_mark], empty);
        check(&[&[0, 0, 0, 0x80], &stored, &end_mark], empty);
    }

    #[test]
    fn frames_of_liblz4_are_accepted_with_every_option() {
        for block_size in [
            ::lz4::BlockSize::Max64KB,
            ::lz4::BlockSize::Max256KB,
            ::lz4::BlockSize::Max4MB,
        ] {
            for size in [0, 1, 99_999, 300_000] {
                let mut builder = ::lz4::EncoderBuilder::new();
                builder
                    .block_size(block_size.clone())
                    .block_mode(::lz4::BlockMode::Independent)
                    .block_checksum(BlockChecksum::BlockChecksumEnabled)
                    .content_size(size as u64);
                let mut encoder = builder.build(Vec::new()).unwrap();
                encoder.write_all(&vec![7; size]).unwrap();
                let (frame, ended) = encoder.finish();
                ended.unwrap();
                check(Compression::Lz4, &frame, Ok(()));
            }
        }
    }

    #[test]
    fn gzip_is_not_zlib() {
        check(Compression::Gzip, &[0x1f, 0x8b, 8, 0], Ok(()));
        let refused = Err("it is not in gzip format");
        check(Compression::Gzip, &[0x78, 0x9c, 0x01], refused);
    }

    #[test]
    fn zstd_frames_use_no_dictionary_and_at_most_128_mib() {
        let check = |header: &[u8], expected| {
            let frame = [&[0x28, 0xb5, 0x2f, 0xfd], header].concat();
            check(Compression::Zstd, &frame, expected);
        };
        check(&[0x00, 17 << 3], Ok(()));
        let too_large = Err("its window is larger than 128 MiB");
        check(&[0x00, 17 << 3 | 1], too_large);
        check(&[0x00, 0xff], too_large);
        check(&[0x01, 0x50, 9], Err("it needs a dictionary"));
        check(&[0x01, 0x50, 0], Ok(()));
        check(&[0x23, 0, 0, 0, 9, 5], Err("it needs a dictionary"));
        check(&[0x20, 5], Ok(()));
    }

    #[test]
    fn a_zstd_frame_may_follow_a_skippable_one() {
        let skipped = [0x5f, 0x2a, 0x4d, 0x18, 0, 0, 0, 0];
        check(Compression::Zstd, &skipped, Ok(()));
        check(Compression::Zstd, b"text", Err("it is not a zstd frame"));
    }
}
