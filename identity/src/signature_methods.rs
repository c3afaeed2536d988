//! The methods that are the same in each verifier of certificates for rustls.

/// Implements the checks of handshake signatures with the functions for TLS 1.2 and 1.3. The verifier
/// needs a field `algorithms`.
macro_rules! signature_methods {
    ($tls12:path, $tls13:path) => {
        signature_methods!(@one verify_tls12_signature, $tls12);
        signature_methods!(@one verify_tls13_signature, $tls13);

        fn supported_verify_schemes(&self) -> Vec<rustls::SignatureScheme> {
            self.algorithms.supported_schemes()
        }
    };
    (@one $method:ident, $verify:path) => {
        fn $method(
            &self,
            message: &[u8],
            certificate: &rustls::pki_types::CertificateDer<'_>,
            signature: &rustls::DigitallySignedStruct,
        ) -> Result<rustls::client::danger::HandshakeSignatureValid, rustls::Error> {
            $verify(message, certificate, signature, &self.algorithms)
        }
    };
}

pub(crate) use signature_methods;
