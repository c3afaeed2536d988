//! Encodes records about permissions and users.

use klamm_model::ScramCredential;

use super::Output;
use crate::acl::Acl;
use crate::delegation_token::DelegationToken;

impl Output {
    pub(super) fn acl(&mut self, acl: &Acl) {
        self.byte(acl.resource_type as u8);
        self.byte(acl.pattern_type as u8);
        self.text(&acl.name);
        self.text(&acl.principal.to_string());
        self.text(acl.host.as_str());
        self.byte(acl.operation as u8);
        self.byte(acl.permission as u8);
    }

    pub(super) fn scram_credential(&mut self, credential: Option<&ScramCredential>) {
        let iterations = credential.map_or(0, |credential| credential.iterations);
        self.array(iterations.to_be_bytes());
        if let Some(credential) = credential {
            self.blob(&credential.salt);
            self.blob(&credential.stored_key);
            self.blob(&credential.server_key);
        }
    }

    pub(super) fn delegation_token(&mut self, token: Option<&DelegationToken>) {
        let owner = token.map(|token| token.owner.to_string());
        self.optional(owner.as_deref());
        if let Some(token) = token {
            self.text(&token.requester.to_string());
            self.list(&token.renewers, |output, renewer| {
                output.text(&renewer.to_string())
            });
            for time in [token.issued, token.expires, token.expires_max] {
                self.array(time.0.to_be_bytes());
            }
        }
    }
}
