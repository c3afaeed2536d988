# shellcheck shell=bash
# Installs the systemd units and starts the CloudWatch agent, at the first boot of an instance.

setup() {
    local here=${BASH_SOURCE[0]%/*} units=$ROOT/etc/systemd/system unit
    install -D --mode 0755 "$here/klamm-host" "$ROOT/usr/local/sbin/klamm-host"
    install -D --mode 0644 "$here/klamm-host.service" "$units/klamm-host.service"
    for unit in klamm ecs; do
        install -D --mode 0644 "$here/volume.conf" "$units/$unit.service.d/volume.conf"
    done
    if [[ $RUNTIME == ecs ]]; then
        mkdir -p "$ROOT/etc/ecs"
        echo "ECS_CLUSTER=klamm-$CLUSTER" >>"$ROOT/etc/ecs/ecs.config"
    fi
    systemctl daemon-reload
    # First, because the agent forwards only the lines after its start. The broker starts even if this fails.
    start_agent || log "metrics or logs do not go to CloudWatch; logs need version 1.300070 of the agent"
    # Without waiting: the ECS agent starts only after the user data has ended.
    systemctl enable --now --no-block klamm-host.service
}

start_agent() {
    local agent=$ROOT/opt/aws/amazon-cloudwatch-agent
    local control=(timeout 120 "$agent/bin/amazon-cloudwatch-agent-ctl")
    parameter cloudwatch-scrape >"$agent/etc/klamm-scrape.yaml" &&
        "${control[@]}" -a fetch-config -m ec2 -s -c "ssm:/klamm/$CLUSTER/cloudwatch-agent" &&
        "${control[@]}" -a append-config -m ec2 -s -c "ssm:/klamm/$CLUSTER/cloudwatch-journal"
}
