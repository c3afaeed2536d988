# shellcheck shell=bash
# The commands for deploy/cluster, except for `renew`, which is in security.sh.

status() {
    is_running || fail "the broker is not running"
    klamm cluster status
    klamm cluster health >/dev/null
}

unarchived() {
    local archived
    archived=$(archive_progress)
    at_all_brokers topic list --output json |
        jq -r --slurpfile archived <(echo "$archived") '.topic | select(IN($archived[0][].topic) | not)'
}

await_archive() {
    local deadline=$((SECONDS + ARCHIVE_WAIT_SECONDS)) first behind
    first=$(archive_progress)
    while true; do
        behind=$(archive_progress | jq -r --slurpfile first <(echo "$first") '
            INDEX(.name) as $now | [$first[0][] | select(.log_end > ($now[.name].archived // 0)) | .name] | join(", ")')
        [[ -n $behind ]] || return 0
        ((SECONDS < deadline)) || fail "the archive still lacks records of $behind; klamm archive status says why"
        pause
    done
}

# Prints the archived partitions. Fails unless all have a leader, because only leaders report.
archive_progress() {
    local metrics
    metrics=$(ask metrics) || fail "the broker does not answer"
    [[ $metrics == *$'\nklamm_leaderless_partitions 0'* ]] || fail "some partitions have no leader"
    at_all_brokers tier status --output json | jq --slurp '
        [.[].partitions[] | {topic, name: "\(.topic)-\(.partition)", log_end, archived: .log.end}]'
}

recover() {
    if is_ready; then
        echo "the brokers serve clients, so there is nothing to recover"
    else
        is_running || fail "the broker is not running yet"
        klamm recover
    fi
}
