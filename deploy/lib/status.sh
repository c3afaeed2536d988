# shellcheck shell=bash
# Describes a cluster: what AWS has, and what its brokers say.

status() {
    local hosts host is_whole=true
    jq -r '"STACK STATUS", (.[] | "\(.StackName) \(.StackStatus)")' <<<"$stacks" | table
    has_stack network || refuse_deleted
    jq -e 'all(.StackStatus | test("^(CREATE|UPDATE|UPDATE_ROLLBACK)_COMPLETE$")) and any(.Name == "zone-c")' <<<"$stacks" >/dev/null ||
        is_whole=false
    print_volumes
    refuse_deleted
    has_stack zone-c || log "The cluster is not complete. Unless deploy/cluster create is still running, run it again."
    if has_stack network; then print_addresses; fi
    hosts=$(instances)
    [[ -n $hosts ]] || fail "the cluster has no running instances"
    # A host that has just been launched, or whose broker is down, cannot tell.
    for host in $hosts; do
        if quietly_on "$host" status; then
            echo "$output"
            $is_whole || fail "the brokers are healthy, but a stack is missing, has failed or is being changed"
            return
        fi
        [[ $output != cluster\ * ]] || break
    done
    echo "$output"
    [[ $output != usage:* ]] || fail "the instances have the host script of an earlier release, which cannot report: replace them"
    [[ $output == cluster\ * ]] || fail "no broker has answered"
    fail "the cluster is not healthy"
}

# Lists the volumes and the instances side by side, also those without a partner.
print_volumes() {
    local groups
    groups=$(aws autoscaling describe-auto-scaling-groups --auto-scaling-group-names "klamm-$cluster-"{a,b,c} --output json)
    jq -r '"GROUP DESIRED", (.AutoScalingGroups[] | "\(.AutoScalingGroupName) \(.DesiredCapacity)")' <<<"$groups" | table
    volumes | jq -r --argjson groups "$groups" '
        [$groups.AutoScalingGroups[].Instances[]] as $instances
        | [.[] | (.Tags | from_entries) as $tags | .Attachments[0]?.InstanceId as $id
            | [$tags["klamm:broker"], .AvailabilityZone, .VolumeId, $tags["klamm:state"] // .State, $id,
                first($instances[] | select(.InstanceId == $id).LifecycleState) // null]] as $rows
        | "BROKER ZONE VOLUME STATE INSTANCE LIFECYCLE",
          ($rows + [$instances[] | select(.InstanceId | IN($rows[][4]) | not) | [null, .AvailabilityZone, null, null, .InstanceId, .LifecycleState]]
            | sort_by(.[1])[] | map(. // "-") | join(" "))' | table
}

print_addresses() {
    echo "bootstrap address: $(output network Bootstrap)"
    [[ -z $(value ConsoleCidr) ]] || echo "console: https://$(value Domain):8443"
    [[ -z $(value SchemaClientCidr) ]] || echo "schema registry: https://$(value Domain):8081"
    [[ -z $(value DeviceCidr) ]] || echo "devices: https://$(value Domain) and mqtts://$(value Domain):8883"
    if is_secure; then echo "TLS and logins: deploy/cluster credentials $cluster DIRECTORY"; fi
}

volumes() {
    aws ec2 describe-volumes --filters "Name=tag:klamm:cluster,Values=$cluster" --output json |
        jq '[.Volumes[] | select(.State | startswith("delet") | not)]'
}

# Aligns the words of its input.
table() {
    awk '{ rows[NR] = $0; for (at = 1; at <= NF; at++) if (length($at) > widths[at]) widths[at] = length($at) }
        END {
            for (row = 1; row <= NR; row++) {
                count = split(rows[row], cells)
                for (at = 1; at < count; at++) printf "%-" widths[at] + 2 "s", cells[at]
                print cells[count]
            }
            print ""
        }'
}
