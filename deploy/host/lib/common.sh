# shellcheck shell=bash
# Waiting and logging.

# Every wait goes through here, so that no loop lets its hook expire.
pause() {
    sleep "$POLL_SECONDS"
    ((SECONDS - last_heartbeat >= HEARTBEAT_SECONDS)) || return 0
    last_heartbeat=$SECONDS
    if [[ -n $hook ]]; then
        aws autoscaling record-lifecycle-action-heartbeat --auto-scaling-group-name "$GROUP" --instance-id "$instance" \
            --lifecycle-hook-name "$hook" || true
    elif mountpoint --quiet "$DATA"; then
        put_metric DiskUsedPercent "$(df --output=pcent "$DATA" | tr --complement --delete 0-9)" || true
        if [[ $SECURE == true ]]; then install_certificate || true; fi
    fi
}

log() {
    echo "$1" >&2
}

log_once() {
    [[ $1 == "${last_line:-}" ]] || log "$1"
    last_line=$1
}

fail() {
    log "$1"
    exit 1
}
