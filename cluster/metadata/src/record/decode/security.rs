//! Decodes records about permissions and users.

use klamm_model::{Principal, ScramCredential, ScramMechanism, Timestamp};

use super::{CorruptRecord, Input, MetadataRecord};
use crate::acl::{Acl, Host, Operation, PatternType, Permission, ResourceType};
use crate::delegation_token::DelegationToken;

impl Input<'_> {
    pub(super) fn acl(&mut self) -> Result<Acl, CorruptRecord> {
        Ok(Acl {
            resource_type: self.kafka_code("resource type", ResourceType::from_wire)?,
            pattern_type: self.kafka_code("pattern type", PatternType::from_wire)?,
            name: match self.text()? {
                name if name.is_empty() => return Err(self.invalid("resource name")),
                name => name,
            },
            principal: self.principal()?,
            host: Host::parse(&self.text()?).map_err(|_| self.invalid("host"))?,
            operation: self.kafka_code("operation", Operation::from_wire)?,
            permission: self.kafka_code("permission", Permission::from_wire)?,
        })
    }

    pub(super) fn scram_credential(&mut self) -> Result<MetadataRecord, CorruptRecord> {
        let user = match self.text()? {
            user if user.is_empty() => return Err(self.invalid("user")),
            user => user,
        };
        let mechanism = self.kafka_code("mechanism", ScramMechanism::from_code)?;
        let credential = match u32::from_be_bytes(self.array()?) {
            0 => None,
            iterations => Some(ScramCredential {
                iterations,
                salt: self.blob()?,
                stored_key: self.blob()?,
                server_key: self.blob()?,
            }),
        };
        Ok(MetadataRecord::ScramCredential {
            user,
            mechanism,
            credential,
        })
    }

    pub(super) fn delegation_token(&mut self) -> Result<Option<DelegationToken>, CorruptRecord> {
        let Some(owner) = self.optional()? else {
            return Ok(None);
        };
        Ok(Some(DelegationToken {
            owner: self.parsed(&owner)?,
            requester: self.principal()?,
            renewers: self.list(Self::principal)?,
            issued: self.timestamp()?,
            expires: self.timestamp()?,
            expires_max: self.timestamp()?,
        }))
    }

    /// A value that is written as Kafka's number.
    fn kafka_code<T>(
        &mut self,
        field: &'static str,
        from_wire: fn(i8) -> Option<T>,
    ) -> Result<T, CorruptRecord> {
        let code = i8::from_be_bytes(self.array()?);
        from_wire(code).ok_or_else(|| self.invalid(field))
    }

    pub(super) fn principal(&mut self) -> Result<Principal, CorruptRecord> {
        let text = self.text()?;
        self.parsed(&text)
    }

    fn parsed(&self, principal: &str) -> Result<Principal, CorruptRecord> {
        Principal::parse(principal).ok_or_else(|| self.invalid("principal"))
    }

    pub(super) fn timestamp(&mut self) -> Result<Timestamp, CorruptRecord> {
        Ok(Timestamp(i64::from_be_bytes(self.array()?)))
    }
}
