//! Reads, decompresses and parses request bodies, with limits on their size and memory.

use std::fmt;
use std::io::Read;
use std::marker::PhantomData;
use std::rc::Rc;
use std::time::Duration;

use bytes::{Buf, Bytes};
use flate2::bufread::MultiGzDecoder;
use http_body_util::BodyExt;
use hyper::HeaderMap;
use hyper::body::{Body, Incoming};
use hyper::header::{CONTENT_ENCODING, EXPECT};
use serde::de::{Deserialize, Deserializer, Error, SeqAccess, Visitor};
use tokio::time::{timeout, timeout_at};

use crate::buffer::Lease;
use crate::refusal::Refusal;
use crate::upload::{Deadline, LeasedBytes, Uploads};

/// The largest body, before and after decompression.
pub(super) const BYTES_MAX: usize = 10 << 20;
/// The most records in one request.
pub(super) const RECORDS_MAX: usize = 10_000;
/// The most fields of a record or CloudEvent that are parsed.
pub(super) const FIELDS_MAX: usize = 1_000;
/// How long the response to a refused request waits for the rest of its body.
const DISCARD_TIME: Duration = Duration::from_secs(2);
/// How many bytes are decompressed before the task yields to other connections.
const INFLATE_STEP: usize = 64 << 10;

/// The next bytes of a body; `None` at its end.
pub(super) async fn next_chunk(body: &mut Incoming) -> Result<Option<Bytes>, Refusal> {
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|_| Refusal::malformed("the body is incomplete"))?;
        if let Ok(chunk) = frame.into_data() {
            return Ok(Some(chunk));
        }
    }
    Ok(None)
}

/// Reads a whole body, for as long as its sender keeps sending.
pub(super) async fn read(
    body: &mut Incoming,
    bytes_max: usize,
    uploads: &Rc<Uploads>,
) -> Result<LeasedBytes, Refusal> {
    let announced = body.size_hint().exact().unwrap_or(bytes_max as u64);
    if announced > bytes_max as u64 {
        return Err(too_large(bytes_max));
    }
    // A timeout has to be a 503. After a 4xx such as 408, agents would drop the records.
    let timed_out = |_| {
        Refusal::Unavailable(
            "the body has stalled for 30 s, or is slower than 8 kbit/s: try again".to_owned(),
        )
    };
    let mut upload = uploads.begin(announced as usize);
    while let Some(chunk) = timeout_at(upload.deadline.0, next_chunk(body))
        .await
        .map_err(timed_out)??
    {
        if chunk.len() > upload.remaining_bytes() {
            return Err(too_large(bytes_max));
        }
        upload.append(chunk).await?;
    }
    upload.finish().await
}

/// Reads and drops the rest of a body, unless the client has sent `Expect: 100-continue` and may never send one.
/// Returns `false` if the body has not ended within [`DISCARD_TIME`].
pub(super) async fn discard(headers: &HeaderMap, body: &mut Incoming) -> bool {
    let reading = async |body: &mut Incoming| while let Ok(Some(_)) = next_chunk(body).await {};
    body.is_end_stream()
        || headers.contains_key(EXPECT)
        || timeout(DISCARD_TIME, reading(body)).await.is_ok()
}

/// Reads and drops the rest of a slow body. Gives up if the sender stalls, or sends more than any route allows.
pub(super) async fn discard_slowly(body: &mut Incoming) {
    let mut deadline = Deadline::start();
    let mut bytes = 0;
    while bytes < 2 * BYTES_MAX
        && let Ok(Ok(Some(chunk))) = timeout_at(deadline.0, next_chunk(body)).await
    {
        bytes += chunk.len();
        deadline.extend(chunk.len());
    }
}

/// Whether the body is compressed.
pub(super) fn is_gzip(headers: &HeaderMap) -> Result<bool, Refusal> {
    let name = headers
        .get(CONTENT_ENCODING)
        .map(|name| name.as_bytes().to_ascii_lowercase());
    match name.as_deref() {
        None | Some(b"identity") => Ok(false),
        Some(b"gzip" | b"x-gzip") => Ok(true),
        Some(_) => Err(Refusal::Unsupported(
            "Content-Encoding must be gzip, or absent".to_owned(),
        )),
    }
}

/// Undoes the `Content-Encoding` of a body.
pub(super) async fn decode(
    body: Bytes,
    headers: &HeaderMap,
    bytes_max: usize,
    lease: &mut Lease,
) -> Result<Bytes, Refusal> {
    if !is_gzip(headers)? {
        return Ok(body);
    }
    let mut decoder = MultiGzDecoder::new(body.reader());
    let mut plain = Vec::new();
    loop {
        let step = decoder
            .by_ref()
            .take(INFLATE_STEP as u64)
            .read_to_end(&mut plain);
        let step =
            step.map_err(|error| Refusal::malformed(format!("the body is not gzip: {error}")))?;
        if plain.len() > bytes_max {
            return Err(too_large(bytes_max));
        }
        lease.grow(step)?;
        if step < INFLATE_STEP {
            return Ok(plain.into());
        }
        tokio::task::yield_now().await;
    }
}

pub(super) fn too_large(bytes_max: usize) -> Refusal {
    let mebibytes = bytes_max >> 20;
    Refusal::TooLarge(format!(
        "the body is larger than {mebibytes} MiB: send smaller requests"
    ))
}

/// Removes the UTF-8 byte-order mark that some editors write.
pub(super) fn strip_byte_order_mark(text: &[u8]) -> &[u8] {
    text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text)
}

/// Splits a text at its line feeds. Several times as fast as `slice::split`.
pub(super) fn lines(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    let ends = memchr::memchr_iter(b'\n', text).chain([text.len()]);
    let mut start = 0;
    ends.map(move |end| &text[std::mem::replace(&mut start, end + 1)..end])
}

/// Advice for the sender of a body that starts like gzip or UTF-16.
pub(super) fn advice_for_other_encoding(body: &[u8]) -> Option<&'static str> {
    match body {
        [0x1f, 0x8b, ..] => Some("the body looks compressed: add Content-Encoding: gzip"),
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => Some("save the file as UTF-8"),
        _ => None,
    }
}

/// Parses a body of JSON.
pub(super) fn json<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, Refusal> {
    serde_json::from_slice(strip_byte_order_mark(body)).map_err(|error| {
        let hint = advice_for_other_encoding(body)
            .map(|advice| format!("; {advice}"))
            .unwrap_or_default();
        Refusal::malformed(format!("invalid JSON: {error}{hint}"))
    })
}

/// Tracks whether a byte-by-byte scan of JSON is inside a string.
#[derive(Default)]
pub(super) struct JsonStringTracker {
    in_string: bool,
    is_escaped: bool,
}

impl JsonStringTracker {
    /// Advances by one byte. Returns `true` for a string's opening quote and its content, but not for its closing
    /// quote.
    pub(super) fn is_in_string(&mut self, byte: u8) -> bool {
        if !std::mem::take(&mut self.is_escaped) {
            self.is_escaped = self.in_string && byte == b'\\';
            self.in_string ^= byte == b'"';
        }
        self.in_string
    }
}

/// Whether JSON has more than `elements_max` list elements and fields, down to `depth_max`. Counts commas, so that
/// nothing has to be parsed or allocated.
pub(super) fn exceeds_element_limit(json: &[u8], depth_max: usize, elements_max: usize) -> bool {
    if memchr::memchr_iter(b',', json).count() < elements_max {
        return false;
    }
    let mut strings = JsonStringTracker::default();
    let mut depth = 0_usize;
    let mut element_count = 1;
    for byte in json.iter().filter(|byte| !strings.is_in_string(**byte)) {
        match byte {
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth = depth.saturating_sub(1),
            b',' if depth <= depth_max => element_count += 1,
            _ => {}
        }
    }
    element_count > elements_max
}

/// A list that stores only its first `N` elements. Tiny elements take many times their encoded size in memory, so
/// the size limit of a body is not enough.
#[derive(Debug)]
pub(super) struct BoundedList<T, const N: usize> {
    elements: Vec<T>,
    is_truncated: bool,
}

impl<T, const N: usize> BoundedList<T, N> {
    /// Returns the elements, or refuses a list with more than `N`. `name` describes the elements in the error.
    pub(super) fn within_limit(self, name: &str) -> Result<Vec<T>, Refusal> {
        if self.is_truncated {
            return Err(Refusal::TooLarge(format!("there are more than {N} {name}")));
        }
        Ok(self.elements)
    }

    /// Like [`within_limit`](Self::within_limit), and refuses an empty list.
    pub(super) fn non_empty_within_limit(self, name: &str) -> Result<Vec<T>, Refusal> {
        if self.elements.is_empty() {
            return Err(Refusal::malformed(format!("there are no {name}")));
        }
        self.within_limit(name)
    }
}

impl<T, const N: usize> FromIterator<T> for BoundedList<T, N> {
    fn from_iter<I: IntoIterator<Item = T>>(source: I) -> Self {
        let mut source = source.into_iter();
        let elements = source.by_ref().take(N).collect();
        Self {
            elements,
            is_truncated: source.next().is_some(),
        }
    }
}

impl<'de, T: Deserialize<'de>, const N: usize> Deserialize<'de> for BoundedList<T, N> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct ListVisitor<T, const N: usize>(PhantomData<T>);

        impl<'de, T: Deserialize<'de>, const N: usize> Visitor<'de> for ListVisitor<T, N> {
            type Value = BoundedList<T, N>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a list")
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut source: A) -> Result<Self::Value, A::Error> {
                let mut list = BoundedList {
                    elements: Vec::new(),
                    is_truncated: false,
                };
                while let Some(element) = source.next_element()? {
                    list.is_truncated = list.elements.len() == N;
                    list.elements
                        .extend((!list.is_truncated).then_some(element));
                }
                Ok(list)
            }
        }

        deserializer.deserialize_seq(ListVisitor(PhantomData))
    }
}

/// Binary data: a base64 string in JSON, or a byte string in CBOR.
#[derive(Debug)]
pub(super) struct Blob(pub(super) Bytes);

impl<'de> Deserialize<'de> for Blob {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct BlobVisitor;

        impl Visitor<'_> for BlobVisitor {
            type Value = Blob;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a string in base64")
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Blob, E> {
                use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
                const CONFIG: GeneralPurposeConfig = GeneralPurposeConfig::new()
                    .with_decode_padding_mode(DecodePaddingMode::Indifferent);
                const ENGINE: GeneralPurpose =
                    GeneralPurpose::new(&base64::alphabet::STANDARD, CONFIG);
                let bytes = base64::Engine::decode(&ENGINE, text);
                Ok(Blob(
                    bytes
                        .map_err(|_| E::custom("a string is not base64"))?
                        .into(),
                ))
            }

            fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Blob, E> {
                Ok(Blob(Bytes::copy_from_slice(bytes)))
            }
        }

        deserializer.deserialize_any(BlobVisitor)
    }
}
