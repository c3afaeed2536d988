//! The files of the console, which are part of the binary.

use std::io::Write;
use std::sync::OnceLock;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use hyper::header::{
    ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, ETAG, HeaderValue, IF_NONE_MATCH, VARY,
};
use hyper::{HeaderMap, StatusCode};
use klamm_http::response::{self, Response};

/// The name, content type and content of each file in `console/`.
const FILES: &[(&str, &str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/files.rs"));

/// The compressed files. Each is made when it is first needed, so that starts stay quick.
static COMPRESSED: [OnceLock<Vec<u8>>; FILES.len()] = [const { OnceLock::new() }; FILES.len()];

/// The response with the file at a path, if there is one.
pub(crate) fn serve(path: &str, request: &HeaderMap) -> Option<Response> {
    let name = match path {
        "/" => "index.html",
        _ => path.strip_prefix("/console/")?,
    };
    let index = FILES.iter().position(|file| file.0 == name)?;
    let (_, content_type, content) = FILES[index];
    // The tag is weak, because it stands for the compressed form, too.
    let tag = format!("W/\"{:08x}-{}\"", crc32fast::hash(content), content.len());
    let header_contains = |header, wanted: &str| {
        let list = request.get(header).and_then(|list| list.to_str().ok());
        list.is_some_and(|list| list.split(',').any(|value| value.trim() == wanted))
    };
    let mut response = if header_contains(IF_NONE_MATCH, &tag) {
        response::whole(StatusCode::NOT_MODIFIED, content_type, Bytes::new())
    } else if header_contains(ACCEPT_ENCODING, "gzip") {
        let compressed = COMPRESSED[index].get_or_init(|| compress(content));
        let mut response = response::whole(StatusCode::OK, content_type, &compressed[..]);
        let headers = response.headers_mut();
        headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        response
    } else {
        response::whole(StatusCode::OK, content_type, content)
    };
    let headers = response.headers_mut();
    headers.insert(ETAG, HeaderValue::try_from(tag).expect("it is plain text"));
    // Browsers ask again each time, so they never mix the files of two versions.
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    headers.insert(VARY, HeaderValue::from_static("Accept-Encoding"));
    Some(response)
}

fn compress(content: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    let written = encoder.write_all(content).and_then(|()| encoder.finish());
    written.expect("memory can be written")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every visitor waits for these files. The others are loaded with the page that needs them.
    #[test]
    fn the_first_page_fits_its_budget() {
        let index = include_str!("../../../console/index.html");
        let compressed: usize = FILES
            .iter()
            .filter(|(name, ..)| {
                *name == "index.html" || index.contains(&format!("console/{name}"))
            })
            .map(|(.., content)| compress(content).len())
            .sum();
        assert!(compressed <= 40 << 10, "{compressed} bytes with gzip");
    }

    /// The binary contains all files, and a broker keeps their compressed forms in memory.
    #[test]
    fn the_console_fits_its_budget() {
        let raw: usize = FILES.iter().map(|file| file.2.len()).sum();
        let compressed: usize = FILES.iter().map(|file| compress(file.2).len()).sum();
        assert!(raw <= 300 << 10, "{raw} bytes");
        assert!(compressed <= 120 << 10, "{compressed} bytes with gzip");
    }

    #[test]
    fn a_file_is_sent_again_only_if_it_has_changed() {
        let mut request = HeaderMap::new();
        let first = serve("/", &request).unwrap();
        request.insert(IF_NONE_MATCH, first.headers()[ETAG].clone());
        let status = |request: &HeaderMap| serve("/", request).unwrap().status();
        assert_eq!(status(&request), StatusCode::NOT_MODIFIED);
        request.insert(IF_NONE_MATCH, HeaderValue::from_static("W/\"older\""));
        assert_eq!(status(&request), StatusCode::OK);
        assert!(serve("/console/../Cargo.toml", &request).is_none());
    }
}
