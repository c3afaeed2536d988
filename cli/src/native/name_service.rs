//! Keeps a static glibc from loading the name-service modules of the machine.
//!
//! A module such as `myhostname`, `resolve` or `sss` brings the machine's own C library into the
//! process, beside ours. That one is not initialised, and a lookup crashes in it. `files` and `dns`
//! are part of the binary.
//!
//! `tests/deploy/packages/lookups.py` compiles this file by itself, so it uses only the standard library.
#![expect(unsafe_code, reason = "glibc's function has no safe form")]

use std::ffi::{c_char, c_int};

unsafe extern "C" {
    /// Declared in `nss.h`. Overrides one line of `/etc/nsswitch.conf` for this process.
    fn __nss_configure_lookup(database: *const c_char, services: *const c_char) -> c_int;
}

/// Makes all lookups of the process, including those of librdkafka, use only `/etc` and DNS. Call it
/// before other threads exist.
///
/// # Panics
/// If glibc has no memory for the list of services.
pub fn use_builtin_name_services() {
    let lookups = [
        (c"hosts", c"files dns"),
        (c"services", c"files"),
        (c"protocols", c"files"),
        (c"passwd", c"files"),
        (c"group", c"files"),
    ];
    for (database, services) in lookups {
        // SAFETY: both are static strings that end with a zero byte.
        let result = unsafe { __nss_configure_lookup(database.as_ptr(), services.as_ptr()) };
        assert_eq!(result, 0, "glibc knows the database {database:?}");
    }
}
