# shellcheck shell=bash
# Reads the instance's metadata, and calls the services of AWS.

metadata() {
    local curl=(curl --silent --show-error --fail --max-time 5 --retry 3 --noproxy '*') token
    token=$("${curl[@]}" --request PUT --header 'X-aws-ec2-metadata-token-ttl-seconds: 60' "${METADATA%/}/latest/api/token")
    "${curl[@]}" --header "X-aws-ec2-metadata-token: $token" "${METADATA%/}/latest/meta-data/$1"
}

is_terminating() {
    # The item is missing in the first seconds of an instance.
    [[ $(metadata autoscaling/target-lifecycle-state 2>/dev/null) == Terminated ]]
}

group() {
    aws autoscaling describe-auto-scaling-groups --auto-scaling-group-names "$GROUP" --query 'AutoScalingGroups[0]' --output json
}

# Prints the cluster's volumes. `mark` is null, "leaving" or "rejected".
volumes() {
    aws ec2 describe-volumes --filters "Name=tag:klamm:cluster,Values=$CLUSTER" --output json | jq '
        [.Volumes[] | select(.State | IN("creating", "available", "in-use")) | (.Tags | from_entries) as $tags | {
            id: .VolumeId, zone: .AvailabilityZone, state: .State,
            instance: ([.Attachments[]? | select(.State != "detached") | .InstanceId] | first),
            name: $tags.Name, broker: $tags["klamm:broker"], mark: $tags["klamm:state"]}]'
}

# Filters the output of `volumes`. Two groups can share a zone, and a volume has the name of the one that created it.
of_this_group() {
    jq --arg zone "$zone" --arg group "$GROUP" --arg groups "^klamm-$CLUSTER-[abc]\$" \
        'map(select(.zone == $zone and (.name == $group or (.name // "" | test($groups) | not))))'
}

volume_field() {
    volumes | jq -r --arg id "$volume" --arg field "$1" '.[] | select(.id == $id) | .[$field] // empty'
}

tag() {
    aws ec2 create-tags --resources "$volume" --tags "Key=$1,Value=$2"
}

# Prints the value of a parameter of the cluster; nothing if it does not exist.
parameter() {
    aws ssm get-parameters --names "/klamm/$CLUSTER/$1" --with-decryption --output json | jq -r '.Parameters[].Value'
}

secret() {
    aws secretsmanager get-secret-value --secret-id "$1" --query SecretString --output text
}

put_metric() {
    aws cloudwatch put-metric-data --namespace Klamm/Hosts --metric-name "$1" --value "$2" \
        --dimensions "AutoScalingGroupName=$GROUP"
}

complete_hook() {
    local error
    hook=''
    if error=$(aws autoscaling complete-lifecycle-action --auto-scaling-group-name "$GROUP" --instance-id "$instance" \
        --lifecycle-hook-name "$1" --lifecycle-action-result "$2" 2>&1); then
        log "completed the hook $1: $2"
    else
        # After a reboot, or in a retained instance.
        [[ $error == *"No active Lifecycle Action"* ]] || fail "$error"
    fi
}
