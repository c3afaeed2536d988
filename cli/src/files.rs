//! Reads and writes the files that the user names.
#![expect(
    clippy::disallowed_methods,
    reason = "files that the user names: properties, records, results and reports; and those of brokers that a command starts"
)]

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read as _};
use std::path::Path;

use crate::error::CliError;
use crate::text;

/// The whole text of a file, or of standard input for `-`, converted by [`text::decode`].
pub(crate) fn read_text(path: &Path) -> Result<String, CliError> {
    let text = text::open(open(path)?).and_then(text::decode);
    text.map_err(|error| failed(path, error))
}

/// The whole text of a broker's file, decoded as the broker decodes it.
pub(crate) fn read_broker_text(path: &Path) -> io::Result<String> {
    /// The broker's limit for its settings file.
    const BYTES_MAX: u64 = 1 << 20;
    let mut bytes = Vec::new();
    if File::open(path)?
        .take(BYTES_MAX + 1)
        .read_to_end(&mut bytes)? as u64
        > BYTES_MAX
    {
        let reason = format!(
            "larger than {} MiB, so it is not a settings file",
            BYTES_MAX >> 20
        );
        return Err(io::Error::other(reason));
    }
    Ok(klamm_properties::decode(&bytes))
}

/// Up to `max` bytes of a text file, without its byte-order mark.
pub(crate) fn read_bytes(path: &Path, max: u64) -> Result<Vec<u8>, CliError> {
    let mut bytes = Vec::new();
    text::open(open(path)?)
        .and_then(|input| input.take(max).read_to_end(&mut bytes))
        .map_err(|error| failed(path, error))?;
    Ok(bytes)
}

/// Opens a file for buffered reading, or standard input for `-`.
pub(crate) fn open(path: &Path) -> Result<Box<dyn BufRead + Send>, CliError> {
    if path.as_os_str() == "-" {
        return Ok(Box::new(BufReader::new(io::stdin())));
    }
    match File::open(path) {
        Ok(file) => Ok(Box::new(BufReader::new(file))),
        Err(error) => Err(failed(path, error)),
    }
}

fn failed(path: &Path, error: io::Error) -> CliError {
    CliError::File {
        path: path.to_owned(),
        error,
    }
}

/// Writes a file, or replaces it.
pub(crate) fn write(path: &Path, text: &str) -> Result<(), CliError> {
    std::fs::write(path, text).map_err(|error| CliError::File {
        path: path.to_owned(),
        error,
    })
}

/// Creates a folder and its missing parents.
pub(crate) fn make_folder(path: &Path) -> Result<(), CliError> {
    std::fs::create_dir_all(path).map_err(|error| CliError::File {
        path: path.to_owned(),
        error,
    })
}

/// Removes a folder with everything in it.
pub(crate) fn remove_folder(path: &Path) -> Result<(), CliError> {
    std::fs::remove_dir_all(path).map_err(|error| CliError::File {
        path: path.to_owned(),
        error,
    })
}

/// Creates an empty file for a child process to write to.
pub(crate) fn create(path: &Path) -> Result<File, CliError> {
    File::create(path).map_err(|error| CliError::File {
        path: path.to_owned(),
        error,
    })
}

/// Asks the kernel to wake this process exactly on time, instead of up to 50 µs late. Where this is
/// not possible, the report shows the delay as lateness.
pub(crate) fn ask_for_precise_timers() {
    let _ = std::fs::write("/proc/self/timerslack_ns", "1");
}

/// Identifies the running kernel since its last boot. Processes with the same id share one clock.
/// `None` if the system does not provide it.
pub(crate) fn boot() -> Option<String> {
    let id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    Some(id.trim().to_owned())
}

#[test]
fn a_file_of_a_broker_is_not_read_without_end() {
    let error = read_broker_text(Path::new("/dev/zero")).expect_err("it is too large");
    assert!(error.to_string().contains("not a settings file"), "{error}");
}
