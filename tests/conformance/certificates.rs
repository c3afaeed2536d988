//! Two certificate authorities, with certificates for a server and a client from the first one.

use std::path::{Path, PathBuf};
use std::time::Duration;

use klamm_test_support::process::tail;

use crate::process::Invocation;

const LIMIT: Duration = Duration::from_secs(60);
/// Long enough for a run of the tests.
const DAYS: &str = "2";
/// The password of the encrypted key and of the PKCS#12 stores.
pub(crate) const STORE_PASSWORD: &str = "store password";

/// Files created with `openssl` and Java's `keytool`.
pub(crate) struct Certificates {
    dir: PathBuf,
}

impl Certificates {
    pub(crate) fn make(dir: &Path) -> Result<Self, String> {
        let made = Self {
            dir: dir.to_owned(),
        };
        made.authority_named("authority")?;
        made.authority_named("other-authority")?;
        made.signed("server", "subjectAltName=DNS:localhost,IP:127.0.0.1")?;
        made.signed("client", "subjectAltName=DNS:client")?;
        made.encrypted()?;
        made.java_trust_store()?;
        // Kafka needs the key and the chain in one file.
        let mut store = made.read("server.key")?;
        store.push_str(&made.read("server.pem")?);
        store.push_str(&made.read("authority.pem")?);
        std::fs::write(made.server_store(), store).map_err(|error| error.to_string())?;
        Ok(made)
    }

    /// The authority that signed the certificates.
    pub(crate) fn authority(&self) -> PathBuf {
        self.dir.join("authority.pem")
    }

    /// An authority that has signed no certificate.
    pub(crate) fn other_authority(&self) -> PathBuf {
        self.dir.join("other-authority.pem")
    }

    /// The server's key and certificates.
    pub(crate) fn server_store(&self) -> PathBuf {
        self.dir.join("server-store.pem")
    }

    /// Certificate and key of the client.
    pub(crate) fn client(&self) -> (PathBuf, PathBuf) {
        (self.dir.join("client.pem"), self.dir.join("client.key"))
    }

    /// The same key, encrypted.
    pub(crate) fn encrypted_key(&self) -> PathBuf {
        self.dir.join("client-encrypted.key")
    }

    /// The same certificate and key in a PKCS#12 store.
    pub(crate) fn client_store(&self) -> PathBuf {
        self.dir.join("client.p12")
    }

    /// The authority in a PKCS#12 store, for Java.
    pub(crate) fn trust_store(&self) -> PathBuf {
        self.dir.join("authority.p12")
    }

    fn encrypted(&self) -> Result<(), String> {
        let (certificate, key) = self.client();
        let password = format!("pass:{STORE_PASSWORD}");
        let encrypt = Invocation::new("openssl")
            .args(["pkcs8", "-topk8", "-passout", &password, "-in"])
            .arg(&key)
            .arg("-out")
            .arg(self.encrypted_key());
        self.run(encrypt)?;
        let export = Invocation::new("openssl")
            .args(["pkcs12", "-export", "-passout", &password, "-in"])
            .arg(certificate)
            .arg("-inkey")
            .arg(key)
            .arg("-out")
            .arg(self.client_store());
        self.run(export)
    }

    /// Java ignores certificates in a store that `openssl` has written without a key.
    fn java_trust_store(&self) -> Result<(), String> {
        let import = Invocation::new("keytool")
            .args(["-importcert", "-noprompt", "-alias", "authority"])
            .args(["-storetype", "PKCS12", "-storepass", STORE_PASSWORD])
            .arg("-file")
            .arg(self.authority())
            .arg("-keystore")
            .arg(self.trust_store());
        self.run(import)
    }

    fn authority_named(&self, name: &str) -> Result<(), String> {
        // Python refuses an authority without this extension.
        self.run(self.request(name).args(["-addext", "keyUsage=keyCertSign"]))
    }

    fn signed(&self, name: &str, names: &str) -> Result<(), String> {
        let authority_key = self.dir.join("authority.key");
        let request = self
            .request(name)
            .args(["-addext", names, "-addext", "basicConstraints=CA:FALSE"])
            .arg("-CA")
            .arg(self.authority())
            .arg("-CAkey")
            .arg(authority_key);
        self.run(request)
    }

    /// Creates a key and a certificate, which is self-signed by default.
    fn request(&self, name: &str) -> Invocation {
        Invocation::new("openssl")
            .args(["req", "-x509", "-newkey", "rsa:2048", "-noenc"])
            .args(["-days", DAYS, "-subj", &format!("/CN={name}")])
            .arg("-keyout")
            .arg(self.dir.join(format!("{name}.key")))
            .arg("-out")
            .arg(self.dir.join(format!("{name}.pem")))
    }

    fn run(&self, tool: Invocation) -> Result<(), String> {
        let log = self.dir.join("certificates.log");
        let made = tool.run(&log, LIMIT);
        made.map_err(|message| format!("{message}\n{}", tail(&log)))
    }

    fn read(&self, name: &str) -> Result<String, String> {
        std::fs::read_to_string(self.dir.join(name)).map_err(|error| format!("{name}: {error}"))
    }
}
