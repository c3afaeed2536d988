//! The Compose file of `--docker`.

use std::fmt::Write;

use super::members::{InvalidMembers, Members};

/// Returns a file that runs each broker in a container with its name.
pub(super) fn file(members: &Members) -> Result<String, InvalidMembers> {
    members.check_containers()?;
    // Only the owner of the files can read them.
    let user = format!(
        "{}:{}",
        rustix::process::getuid().as_raw(),
        rustix::process::getgid().as_raw()
    );
    let mut text = format!(
        "\
# The brokers can be reached from containers in their network:
#   docker compose up --detach
#   docker compose run --rm client topic list --client-config admin.librdkafka

x-common: &common
  image: klamm
  user: \"{user}\"
  working_dir: /secured

services:
  client:
    <<: *common
    profiles: [client]
    volumes:
      - ./ca.pem:/secured/ca.pem:ro
      - ./admin.librdkafka:/secured/admin.librdkafka:ro
"
    );
    for member in members.iter() {
        let name = members.name(member);
        let listener = member.client_listener();
        let _ = write!(
            text,
            "
  {name}:
    <<: *common
    hostname: {name}
    command: [serve, --config, {name}/server.properties]
    restart: unless-stopped
    # Time for a clean shutdown.
    stop_grace_period: 1m
    # As in the file, because earlier versions of the image override it.
    environment:
      KLAMM_LISTENERS: SASL_SSL://{listener}
      KLAMM_LOG_DIRS: {name}/data
    # Once initial-users is deleted, Docker mounts an empty folder. That fails if the mount point of the file is still there.
    tmpfs: /secured:mode=755
    volumes:
      - ./{name}:/secured/{name}
      - ./initial-users:/secured/initial-users:ro
"
        );
    }
    Ok(text)
}
