//! `GET /cluster/check`: whether the cluster is set up for production. Each broker's facts come from its `GET /setup`.

use klamm_admin_api::check::{BrokerSetup, Machine, Port};
use klamm_admin_api::to_json;
use klamm_data_plane::process;
use klamm_http::Parameters;
use klamm_identity::tls::ClientAuth;
use klamm_model::Principal;
use klamm_operations::check_setup;
use klamm_settings::{BrokerConfig, Listener, PeerSecurity, is_loopback};

use super::call::{Call, Failure, Outcome, json, malformed};
use super::gathering;
use crate::broker::Broker;

pub(super) async fn show(call: Call<'_>) -> Outcome {
    let own = setup(&call).await?;
    let (mut setups, unreachable) = gathering::ask_others(&call, "/setup".to_owned()).await?;
    setups.push(own);
    setups.sort_by_key(|setup| setup.broker);
    let snapshot = call.ask(async |broker| broker.operations.snapshot().await);
    let checked = check_setup(&snapshot.await?, &setups, unreachable);
    Ok(json(&to_json(&checked)))
}

pub(super) async fn own_setup(call: Call<'_>) -> Outcome {
    Ok(json(&to_json(&setup(&call).await?)))
}

async fn setup(call: &Call<'_>) -> Result<BrokerSetup, Failure> {
    Parameters::decoded(call.query).end().map_err(malformed)?;
    // These read files, so they stay off the data plane.
    let kernel = process::kernel_release();
    let swap_bytes = process::swap_bytes();
    call.ask(async move |broker| {
        let machine = Machine {
            kernel,
            swap_bytes,
            replicas_max: broker.shard.partitions_affordable,
        };
        setup_of(&broker, machine)
    })
    .await
}

fn setup_of(broker: &Broker, machine: Machine) -> BrokerSetup {
    let config = broker.shard.config();
    let authorizer = config.authorizer.as_ref();
    let refused = broker.refused_clients.list(broker.shard.clock.now());
    let refused = refused.iter().map(|client| {
        format!(
            "{} at {} ({})",
            client.library, client.address, client.request
        )
    });
    let verifications = broker.archiver.last_verifications.borrow();
    BrokerSetup {
        broker: broker.shard.node_id.0,
        ports: ports(&config),
        has_open_peer_port: config.cluster.as_ref().is_some_and(|cluster| {
            !matches!(cluster.security, PeerSecurity::Require(_))
                && !is_loopback(&cluster.listener.0)
        }),
        enforces_acls: authorizer.is_some_and(|authorizer| authorizer.enforces),
        allows_without_acls: authorizer
            .is_some_and(|authorizer| authorizer.settings.allows_without_acls()),
        is_anonymous_super_user: authorizer.is_some_and(|authorizer| {
            let mut super_users = authorizer.settings.super_users();
            super_users.any(|user| *user == Principal::anonymous())
        }),
        default_replication_factor: config.topics.default_replication_factor,
        creates_topics_on_use: config.topics.auto_create,
        has_archive: config.archive.place.is_some(),
        has_archive_in_log_dir: config.has_archive_in_log_dir(),
        archives_new_topics: config.topics.archives_new_topics,
        verifications: verifications.values().cloned().collect(),
        machine,
        refused_clients: refused.collect(),
        has_converted_records: broker.has_converted_records(),
    }
}

fn ports(config: &BrokerConfig) -> Vec<Port> {
    let mut ports = Vec::from_iter(config.listeners.iter().map(kafka_port));
    let has_proxy = !config.http.trusted_proxies.is_empty();
    let mut add = |name: &str, addresses: &[(String, u16)], has_tls, has_proxy| {
        ports.extend((!addresses.is_empty()).then(|| Port {
            name: name.to_owned(),
            is_loopback: addresses.iter().all(|(host, _)| is_loopback(host)),
            has_tls,
            has_proxy,
            ..Port::default()
        }));
    };
    if let Some(admin) = &config.admin {
        add(
            "admin",
            &[(admin.host.clone(), admin.port)],
            admin.tls.is_some(),
            false,
        );
    }
    let http = &config.http;
    add("http", &http.addresses, http.tls.is_some(), has_proxy);
    add(
        "registry",
        &http.registry.addresses,
        http.registry.tls.is_some(),
        has_proxy,
    );
    let ingest = &config.ingest;
    let has_load_balancer = ingest.allows_plaintext_passwords;
    add(
        "ingest",
        &ingest.http.addresses,
        ingest.http.tls.is_some(),
        has_proxy || has_load_balancer,
    );
    add(
        "mqtt",
        &ingest.mqtt.addresses,
        ingest.mqtt.tls.is_some(),
        has_load_balancer,
    );
    ports
}

fn kafka_port(listener: &Listener) -> Port {
    let tls = listener.security.tls.as_ref();
    let needs_certificate = tls.is_some_and(|tls| tls.client_auth == ClientAuth::Required);
    Port {
        name: listener.name.clone(),
        is_for_kafka: true,
        is_loopback: is_loopback(&listener.host),
        has_tls: tls.is_some(),
        has_proxy: false,
        needs_login: listener.security.sasl.is_some() || needs_certificate,
    }
}
