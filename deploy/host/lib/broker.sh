# shellcheck shell=bash
# Starts, stops and queries the broker, which is a systemd service or a task of the ECS service.

start_broker() {
    if is_running; then return; fi
    give_to_broker "$DATA"
    # Uses the new space of a volume that was enlarged.
    xfs_growfs "$DATA" >/dev/null
    if [[ $RUNTIME == ec2 ]]; then
        # Forgets the exit code and the crashes of the last run. Fails if there was none.
        systemctl reset-failed klamm.service 2>/dev/null || true
        systemctl start --no-block klamm.service
    else
        systemctl start --no-block ecs.service
    fi
}

stop_broker() {
    if [[ $RUNTIME == ec2 ]]; then
        systemctl stop klamm.service
        return
    fi
    local arn container
    # ECS restarts a daemon task that ends, unless its instance is draining.
    arn=$(aws ecs list-container-instances --cluster "klamm-$CLUSTER" --filter "ec2InstanceId == $instance" \
        --output json | jq -r '.containerInstanceArns[]') || return
    if [[ -n $arn ]]; then
        aws ecs update-container-instances-state --cluster "klamm-$CLUSTER" --container-instances "$arn" \
            --status DRAINING >/dev/null || return
    fi
    # The scheduler may take its time, or wait for MinimumHealthyPercent.
    for container in $(containers --quiet); do
        docker stop --time 60 "$container" >/dev/null || return
    done
}

# Stops the broker as soon as the cluster can do without it. The argument is empty or --accept-pause.
stop_when_safe() {
    local deadline=$((SECONDS + STOP_WAIT_SECONDS)) may_stop=(klamm cluster health --before-stop self ${1:+"$1"}) reasons
    while true; do
        # Brokers that wait for the same event all get the same response. The lock lets one of them act on it.
        if reasons=$("${may_stop[@]}" 2>&1) && reasons="another instance holds $STOP_LOCK" && lock; then
            if reasons=$("${may_stop[@]}" 2>&1) && reasons="it could not be stopped" && stop_broker; then
                unlock
                return
            fi
            unlock
        fi
        if ((SECONDS >= deadline)); then
            log "the broker may not stop: $reasons"
            return 1
        fi
        pause
    done
}

# Creating a parameter is atomic, and fails if it exists.
lock() {
    local since
    aws ssm put-parameter --name "$STOP_LOCK" --type String --value "$EPOCHSECONDS $instance" >/dev/null 2>&1 && return
    read -r since _ < <(parameter stopping)
    if [[ -n $since ]] && ((EPOCHSECONDS - since > STOP_LOCK_SECONDS)); then
        log "removing $STOP_LOCK: its holder has not released it"
        unlock
    fi
    return 1
}

unlock() {
    aws ssm delete-parameter --name "$STOP_LOCK" || true
}

is_refused() {
    if [[ $RUNTIME == ec2 ]]; then
        systemctl is-failed --quiet klamm.service &&
            [[ $(systemctl show klamm.service --property ExecMainStatus --value) == "$REFUSED" ]]
    else
        # ECS starts the task again and again, but the pauses are much longer than the attempts.
        [[ $(containers --latest --format '{{.Status}}') == "Exited ($REFUSED)"* ]]
    fi
}

containers() {
    docker ps --filter "label=com.amazonaws.ecs.task-definition-family=klamm-$CLUSTER" "$@"
}

is_ready() {
    ask health/ready >/dev/null
}

is_running() {
    ask health/live >/dev/null
}

ask() {
    # Before the first start, curl would complain that the file with the login is missing.
    curl --silent --fail --max-time 5 --noproxy '*' "${curl_login[@]}" "$KLAMM_ADMIN/$1" 2>/dev/null
}

klamm() {
    command klamm "$@" "${own_login[@]}"
}

at_all_brokers() {
    local host
    host=$(advertised_host)
    command klamm "$@" --bootstrap "$host:$CLIENT_PORT" "${cluster_login[@]}"
}

give_to_broker() {
    # The image has its own user. The id of the user klamm can differ from that on the volume's last instance.
    if [[ $RUNTIME == ec2 ]]; then chown -R klamm:klamm "$1"; else chown -R 10001:10001 "$1"; fi
}
