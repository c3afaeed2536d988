# shellcheck shell=bash
# Serves the two lifecycle hooks of an instance: `ready` at its launch, and `gone` at its termination.

run() {
    zone=$(metadata placement/availability-zone)
    volume=$(volumes | jq -r --arg me "$instance" '.[] | select(.instance == $me) | .id')
    if [[ ! -e $STATE/outcome ]]; then
        launch
    fi
    if [[ -e $STATE/outcome ]] && ! is_terminating; then
        release_volume
        # The next instance takes another volume.
        complete_hook ready ABANDON
    fi
    hook=''
    until is_terminating; do
        pause
    done
    terminate
}

launch() {
    hook=ready
    # An instance that restarts during its termination needs its broker again, for the drain.
    if is_terminating; then hook=gone; fi
    until [[ -n $volume ]]; do
        if is_terminating; then return; fi
        take_volume
        [[ -n $volume ]] || pause
    done
    if [[ -n $DOMAIN ]]; then publish_name; fi
    if ! mountpoint --quiet "$DATA"; then
        if [[ ! -e $STATE/version ]]; then
            local version
            version=$(parameter version)
            install_release "$version"
        fi
        configure
        mount_volume
    fi
    start_broker
    until is_ready; do
        if is_terminating; then return; fi
        if is_refused; then
            log "the cluster refuses the broker on $volume"
            decide reject
            return
        fi
        pause
        if [[ ! -e $DATA/meta.properties ]]; then update_seeds; fi
    done
    local broker
    broker=$(sed -n 's/^node\.id=//p' "$DATA/meta.properties")
    tag klamm:broker "$broker"
    if [[ $SECURE == true ]]; then forget_administrator; fi
    log "broker $broker is ready on $volume"
    complete_hook ready CONTINUE
}

terminate() {
    local state
    [[ -e $STATE/terminating ]] || touch "$STATE/terminating"
    # The metadata changes first. The hook begins, and can be completed, only after the load balancer has let go.
    while true; do
        state=$(group | jq -r --arg me "$instance" '.Instances[] | select(.InstanceId == $me) | .LifecycleState')
        [[ $state =~ ^(Pending.*|InService|Terminating)$ ]] || break
        pause
    done
    hook=gone
    if [[ -n $volume && ! -e $STATE/outcome ]]; then
        local mark
        mark=$(volume_field mark)
        if [[ $mark != leaving ]]; then
            local wanted kept
            wanted=$(group | jq .DesiredCapacity)
            kept=$(volumes | of_this_group | jq 'map(select(.mark == null)) | length')
            log "terminating; this zone has $kept volumes and needs $wanted"
            if ((kept > wanted)) && [[ -z $mark ]]; then
                mark=leaving
                tag klamm:state leaving
            fi
        fi
        if [[ $mark == leaving ]]; then drain; else hand_over; fi
    fi
    # No more heartbeats: if the volume cannot be detached, the hook's timeout frees it.
    hook=''
    if [[ -e $STATE/outcome ]]; then release_volume; fi
    complete_hook gone CONTINUE
    log "this instance holds no data any more and can be terminated"
}

# Returns when the broker has ended for good. After the hook is abandoned, the drain goes on in the retained instance.
drain() {
    local response deadline=$((SECONDS + DRAIN_WAIT_SECONDS)) next_report=0 began
    began=$(stat --format %Y "$STATE/terminating")
    until is_refused; do
        # Only a broker that was a member until now ends because of this drain. Other data may still be needed.
        if ask cluster/brokers/self >/dev/null; then touch "$STATE/member"; fi
        if response=$(klamm cluster drain self --remove --reason scale-in --no-wait 2>&1); then
            touch "$STATE/member"
            deadline=$((SECONDS + DRAIN_WAIT_SECONDS))
        elif ((SECONDS >= deadline)) && [[ -n $hook ]]; then
            log "the drain was not accepted for $DRAIN_WAIT_SECONDS s, so this instance is retained: $response"
            complete_hook gone ABANDON
        fi
        if ((EPOCHSECONDS - began >= DRAIN_HOOK_SECONDS)) && [[ -n $hook ]]; then
            log "the drain has not ended in $DRAIN_HOOK_SECONDS s, so this instance is retained: $response"
            complete_hook gone ABANDON
        fi
        if ((SECONDS >= next_report)); then
            log "drain: $response"
            next_report=$((SECONDS + 60))
        fi
        pause
    done
    if [[ -e $STATE/member ]]; then decide delete; else decide reject; fi
}

hand_over() {
    # Partitions with one replica pause in any case: the instance is going away.
    if is_running && ! stop_when_safe --accept-pause; then
        log "stopping the broker all the same: its replacement waits for the volume"
    fi
    decide keep
}
