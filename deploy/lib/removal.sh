# shellcheck shell=bash
# Deletes a cluster. Each step can be repeated, so an interrupted command is finished by the next one.

# A recovery needs these: the archive, and the secret with which the users in it are encrypted.
readonly KEPT_STACKS="security access archive"
# KMS allows 7 to 30.
readonly KEY_DAYS=30

delete() {
    local stack
    refuse_imports
    if $deletes_archive; then
        confirm "This deletes the cluster $cluster with its volumes, its secrets and ITS ARCHIVE, including all tables."
    else
        warn_of_losses
        confirm "This deletes the cluster $cluster and its volumes. Its archive and its secrets stay."
        await_archive
        save_parameters
    fi
    aws ssm delete-parameters --names "/klamm/$cluster/recovering" >/dev/null
    delete_instances
    for stack in zone-a zone-b zone-c; do delete_stack $stack; done
    delete_volumes
    if has_stack ecs; then deregister_instances; fi
    if has_stack names; then delete_records; fi
    for stack in ecs listeners names watch network; do delete_stack $stack; done
    if $deletes_archive; then
        delete_archive
    else
        aws ssm delete-parameters --names "/klamm/$cluster/stopping" >/dev/null
        echo "The cluster is deleted."
        if has_stack archive; then
            echo "Its archive is in s3://$(output archive Bucket)/klamm. deploy/cluster recover $cluster brings the cluster back,"
            echo "and deploy/cluster delete $cluster --archive deletes the rest."
        fi
    fi
}

# CloudFormation would refuse such a stack, after the volumes are gone.
refuse_imports() {
    local exports name found
    exports=$(jq -r --arg kept "$($deletes_archive || echo "$KEPT_STACKS")" \
        '.[] | select(.Name | IN($kept | split(" ")[]) | not).Outputs[]?.ExportName // empty' <<<"$stacks")
    for name in $exports; do
        if ! found=$(aws cloudformation list-imports --export-name "$name" --output json 2>&1); then
            [[ $found == *"is not imported by any stack"* ]] || fail "$found"
            continue
        fi
        found=$(jq -r --argjson stacks "$stacks" '.Imports - [$stacks[].StackName] | join(", ")' <<<"$found")
        [[ -z $found ]] || fail "nothing was deleted, because $name is imported by $found: change or delete that stack first"
    done
}

confirm() {
    local answer
    log "$1"
    ! $is_confirmed || return 0
    printf "Type the cluster's name to go on: " >&2
    read -r answer || fail "no answer, and nothing was deleted. In a script, add --yes" 2
    [[ $answer == "$cluster" ]] || fail "nothing was deleted"
}

# Sets $witness to a host that knows the state of the archive, if that matters.
warn_of_losses() {
    local hosts host
    witness='' output="no instance is running"
    [[ $(volumes | jq 'any(.Tags | from_entries | has("klamm:broker"))') == true ]] || return 0
    if $accepts_loss; then
        log "Records that are not in the archive yet will be lost."
        return
    fi
    hosts=$(instances)
    for host in $hosts; do
        if quietly_on "$host" unarchived; then
            witness=$host
            [[ -z $output ]] || log "These topics are not archived, and their records will be lost: ${output//$'\n'/, }"
            return
        fi
    done
    # An earlier attempt has waited for the archive, and then begun to delete.
    [[ -z $saved ]] || return 0
    fail "cannot tell what the archive lacks: $output
Nothing was deleted. Repair the cluster, or add --accept-loss"
}

await_archive() {
    [[ -n $witness ]] || return 0
    log "waiting until the archive has the last records, normally for up to five minutes"
    on "$witness" await-archive || fail "nothing was deleted. Try again, or add --accept-loss"
}

# `recover` creates the stacks with these values again. Without a release, no broker has run.
save_parameters() {
    local version values
    version=$(parameter version)
    [[ -n $version ]] || return 0
    values=$({ echo "$saved" && stack_parameters '^(network|watch|names|listeners|ecs|zone-a)$'; } |
        awk -F = -v own="^($OWN_PARAMETERS)\$" '$1 != "" && $1 !~ own { last[$1] = $0 } END { for (name in last) print last[name] }' | sort)
    aws ssm put-parameter --name "/klamm/$cluster/deleted" --type String --value "$values" --overwrite >/dev/null
}

# The last brokers cannot be drained, so their stacks would wait for the termination hooks for hours.
delete_instances() {
    local groups name ids
    groups=$(aws autoscaling describe-auto-scaling-groups --auto-scaling-group-names "klamm-$cluster-"{a,b,c} --output json |
        jq '.AutoScalingGroups | map(select(.Status == null))')
    for name in $(jq -r '.[].Instances[] | select(.LifecycleState == "Terminating:Retained").InstanceId' <<<"$groups"); do
        aws autoscaling terminate-instance-in-auto-scaling-group --instance-id "$name" \
            --no-should-decrement-desired-capacity >/dev/null
    done
    for name in $(jq -r '.[].AutoScalingGroupName' <<<"$groups"); do
        log "deleting the group $name"
        aws autoscaling delete-auto-scaling-group --auto-scaling-group-name "$name" --force-delete
    done
    ids=$(aws ec2 describe-instances --output json --filters "Name=tag:klamm:cluster,Values=$cluster" \
        "Name=tag:Name,Values=klamm-$cluster-a,klamm-$cluster-b,klamm-$cluster-c" \
        Name=instance-state-name,Values=pending,running,shutting-down,stopping,stopped | jq -r '[.Reservations[].Instances[].InstanceId] | join(" ")')
    [[ -n $ids ]] || return 0
    read -ra ids <<<"$ids"
    aws ec2 terminate-instances --instance-ids "${ids[@]}" >/dev/null
    aws ec2 wait instance-terminated --instance-ids "${ids[@]}"
}

delete_volumes() {
    local ids id
    ids=$(volumes | jq -r '.[].VolumeId')
    for id in $ids; do
        log "deleting $id"
        aws ec2 wait volume-available --volume-ids "$id"
        aws ec2 delete-volume --volume-id "$id"
    done
}

# ECS keeps an instance whose agent was not connected when it ended, and does not delete a cluster that has one.
deregister_instances() {
    local arns arn
    if ! arns=$(aws ecs list-container-instances --cluster "klamm-$cluster" --output json 2>&1); then
        [[ $arns == *ClusterNotFoundException* ]] || fail "$arns"
        return
    fi
    for arn in $(jq -r '.containerInstanceArns[]' <<<"$arns"); do
        aws ecs deregister-container-instance --cluster "klamm-$cluster" --container-instance "$arn" --force >/dev/null
    done
}

# The hosts' records. A hosted zone cannot be deleted with them, and the operator's own should not keep them.
delete_records() {
    local zone batch
    zone=$(stack_output names HostedZone)
    [[ -n $zone ]] || return 0
    batch=$(aws route53 list-resource-record-sets --hosted-zone-id "$zone" --output json | jq --arg domain "$(value Domain)." '
        {Changes: [.ResourceRecordSets[] | select(.Type == "A" and (.Name | sub("^vol-[0-9a-f]+[.]"; "/")) == "/" + $domain)
            | {Action: "DELETE", ResourceRecordSet: .}]}')
    [[ $(jq '.Changes | length' <<<"$batch") == 0 ]] ||
        aws route53 change-resource-record-sets --hosted-zone-id "$zone" --change-batch "$batch" >/dev/null
}

# The stacks go after their buckets: they are the only record of the buckets' names.
delete_archive() {
    local bucket key state stack
    for bucket in $(stack_output access Releases) $(stack_output archive RelayBucket) $(stack_output archive Bucket); do
        log "deleting s3://$bucket"
        state=$(aws s3 rm "s3://$bucket" --recursive --only-show-errors 2>&1 && aws s3api delete-bucket --bucket "$bucket" 2>&1) ||
            [[ $state == *NoSuchBucket* ]] || fail "$state"
    done
    key=$(stack_output archive Key)
    if [[ -n $key ]]; then
        state=$(aws kms describe-key --key-id "$key" --query KeyMetadata.KeyState --output text)
        [[ $state == PendingDeletion ]] || aws kms schedule-key-deletion --key-id "$key" --pending-window-in-days $KEY_DAYS >/dev/null
    fi
    aws ssm delete-parameters --names "/klamm/$cluster/"{version,settings,stopping,deleted} >/dev/null
    for stack in $KEPT_STACKS; do delete_stack "$stack"; done
    echo "The cluster and its archive are deleted.${key:+ KMS deletes the key in $KEY_DAYS days.}"
}

delete_stack() {
    has_stack "$1" || return 0
    log "deleting the stack klamm-$cluster-$1"
    aws cloudformation delete-stack --stack-name "klamm-$cluster-$1"
    aws cloudformation wait stack-delete-complete --stack-name "klamm-$cluster-$1" ||
        fail "the events of klamm-$cluster-$1 say what still uses it. Remove that, and run this command again"
}

# Like `output`, but from before this command, and empty for a stack that is missing or was never complete.
stack_output() {
    jq -r --arg name "$1" --arg key "$2" '.[] | select(.Name == $name).Outputs[]? | select(.OutputKey == $key).OutputValue' <<<"$stacks"
}
