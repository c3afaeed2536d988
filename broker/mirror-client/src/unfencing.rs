//! Lifts fences without the cluster that has set them. Everything that this needs is at the source.

use klamm_admin_api::mirror::{LiftedFence, UnfenceError, UnfenceRequest};
use klamm_metadata::image::SUCCESSOR_SETTING;
use klamm_mirror::Definition;
use klamm_mirror::acls::AclEntry;
use klamm_mirror::fence::SIZE_SETTING;
use klamm_protocol::ErrorCode;

use crate::error::printable;
use crate::{Environment, SizeLimits, Source, SourceError, TokenIssuer};

/// Lifts the fences of all kinds that the selected topics have, on a runtime of its own.
pub fn unfence(
    request: UnfenceRequest,
    issuer: TokenIssuer,
) -> Result<Vec<LiftedFence>, UnfenceError> {
    let environment = Environment {
        issuer,
        allows_aws_role: true,
    };
    let source = Source::new(&request.source, &request.secrets, None, environment)
        .map_err(UnfenceError::Request)?;
    let definition = Definition {
        topics: request.topics,
        ..Definition::default()
    };
    let selector = definition.selector().map_err(UnfenceError::Request)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build();
    let runtime = runtime.map_err(|error| UnfenceError::Request(error.to_string()))?;
    runtime.block_on(async {
        let names = source.metadata(None).await?.topics.into_keys();
        let topics = Vec::from_iter(names.filter(|name| selector.has_topic(name)));
        if topics.is_empty() {
            return Err(UnfenceError::Request(format!(
                "the source has no topic that matches {}, or its user may not see any",
                definition.topics.join(", ")
            )));
        }
        let fences = Fences::find(&source, &topics).await?;
        if !request.dry_run {
            fences.lift(&source).await?;
        }
        Ok(fences.describe())
    })
}

impl From<SourceError> for UnfenceError {
    fn from(error: SourceError) -> Self {
        match error {
            SourceError::Unreachable(..) | SourceError::Interrupted(..) => {
                Self::Unreachable(error.to_string())
            }
            _ => Self::Refused(error.to_string()),
        }
    }
}

#[derive(Default)]
struct Fences {
    sizes: SizeLimits,
    acls: Vec<AclEntry>,
    /// The topics that another cluster has asked to take over.
    switches: Vec<String>,
}

impl Fences {
    async fn find(source: &Source, topics: &[String]) -> Result<Self, SourceError> {
        let acls = match source.acls(None).await {
            // A user who may not list ACLs may not create them either, and so has set no ACL fence.
            Err(SourceError::Refused(ErrorCode::ClusterAuthorizationFailed, _)) => Vec::new(),
            listed => listed?.unwrap_or_default(),
        };
        let mut fences = Self::default();
        for (topic, settings) in source.existing_settings(topics).await? {
            // A backup without a fence is left by a cluster that was lost between the two changes.
            if settings.has_size_fence() || settings.size_backup().is_some() {
                let limit = settings.size_without_fence(None).map(printable);
                fences.sizes.insert(topic.clone(), limit);
            }
            fences
                .acls
                .extend(Some(AclEntry::fence(&topic)).filter(|fence| acls.contains(fence)));
            if settings.own.contains(SUCCESSOR_SETTING) {
                fences.switches.push(topic);
            }
        }
        Ok(fences)
    }

    async fn lift(&self, source: &Source) -> Result<(), SourceError> {
        source.lift_size_fences(&self.sizes).await?;
        source.remove_acls(&self.acls).await?;
        let withdrawn = self.switches.iter().map(|topic| (topic.clone(), None));
        source
            .configure(SUCCESSOR_SETTING, &Vec::from_iter(withdrawn))
            .await
    }

    fn describe(&self) -> Vec<LiftedFence> {
        let line = |topic: &str, fence, change: &str| LiftedFence {
            topic: topic.to_owned(),
            fence,
            change: change.to_owned(),
        };
        let sizes = self.sizes.iter().map(|(topic, limit)| {
            let limit = limit.as_deref().unwrap_or("the broker's default");
            line(topic, "size", &format!("{SIZE_SETTING} returns to {limit}"))
        });
        let acls = self.acls.iter().map(|acl| {
            line(
                &acl.name,
                "acl",
                "the ACL that denies Write to all users is removed",
            )
        });
        let switches = self
            .switches
            .iter()
            .map(|topic| line(topic, "switch", "the unfinished switch is cancelled"));
        sizes.chain(acls).chain(switches).collect()
    }
}
