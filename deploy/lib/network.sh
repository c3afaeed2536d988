# shellcheck shell=bash
# Checks an existing VPC and an existing hosted zone. In a network with a mistake, instances would start and time out.

# These zones cannot have an endpoint for a service of another region.
readonly ZONES_WITHOUT_ROUTE53="usw1-az2 apne1-az3 apne2-az2 apne2-az4"
# A function for jq: whether a block of addresses begins within another.
# shellcheck disable=SC2016
readonly IS_IN='def number: split("/")[0] | split(".") | reduce .[] as $part (0; . * 256 + ($part | tonumber));
    def is_in($block): (number - ($block | number)) as $at | $at >= 0 and $at < pow(2; 32 - ($block | split("/")[1] | tonumber));'

check_network() {
    local vpc all subnets endpoints
    vpc=$(value VpcId)
    if [[ -z $vpc ]]; then
        (($(value VpcCidr | cut -d / -f 2) <= 22)) || fail "a new VPC needs at least a /22 in VpcCidr" 2
    else
        all=$(aws ec2 describe-subnets --filters "Name=vpc-id,Values=$vpc" --output json)
        subnets=$(choose_subnets "$vpc" "$all") || exit
        take_zones "$subnets"
        take_block "$vpc" "$subnets"
        check_groups "$vpc"
        subnets=$(add_route_tables "$vpc" "$subnets")
        endpoints=$(aws ec2 describe-vpc-endpoints --filters "Name=vpc-id,Values=$vpc" --output json |
            jq '.VpcEndpoints | map(select((.State | ascii_downcase) == "available"))')
        check_way_to_aws "$vpc" "$subnets" "$all" "$endpoints"
        warn_without_s3_gateway "$subnets" "$endpoints"
        check_resolver "$vpc"
    fi
    [[ -z $(value HostedZoneId) ]] || check_hosted_zone "$(value HostedZoneId)" "$vpc"
}

# choose_subnets VPC ALL_SUBNETS: prints those of SubnetIds, in that order.
choose_subnets() {
    local all=$2 missing
    missing=$(jq -r --arg ids "$(value SubnetIds)" '($ids | split(",")) - [.Subnets[].SubnetId] | join(", ")' <<<"$all")
    [[ -z $missing ]] || fail "$1 has no subnet $missing in this account and region. It has: $(jq -r '
        [.Subnets[] | "\(.SubnetId) (\(.AvailabilityZone))"] | if . == [] then "none" else join(", ") end' <<<"$all")" 2
    jq --arg ids "$(value SubnetIds)" '[($ids | split(",")[]) as $id | .Subnets[] | select(.SubnetId == $id)]' <<<"$all"
}

take_zones() {
    local a b c full
    read -r a b c <<<"$(jq -r 'map(.AvailabilityZone) | join(" ")' <<<"$1")"
    [[ $a != "$b" && $b != "$c" && $a != "$c" ]] ||
        fail "the subnets are in $a, $b and $c: name subnets in three zones, or the loss of one would stop the cluster" 2
    derive ZoneA "$a"
    derive ZoneB "$b"
    derive ZoneC "$c"
    # A network load balancer asks for that many.
    full=$(jq -r 'map(select(.AvailableIpAddressCount < 8).SubnetId) | join(", ")' <<<"$1")
    [[ -z $full ]] || has_stack network || fail "$full has fewer than 8 free addresses: name a larger subnet" 2
}

# The security groups name the brokers by one block of addresses.
take_block() {
    local block
    block=$(aws ec2 describe-vpcs --vpc-ids "$1" --output json | jq -r --argjson subnets "$2" "$IS_IN"'
        .Vpcs[0].CidrBlockAssociationSet[] | select(.CidrBlockState.State == "associated") | .CidrBlock
        | select(. as $block | all($subnets[].CidrBlock; is_in($block)))')
    [[ -n $block ]] || fail "the subnets are in different address blocks of $1: name three from one block" 2
    derive VpcCidr "$block"
}

# derive PARAMETER VALUE: sets a parameter that follows from the subnets.
derive() {
    ! is_given "$1" || [[ $(value "$1") == "$2" ]] || fail "$1=$(value "$1") contradicts SubnetIds, which give $2: leave it out" 2
    parameters+=("$1=$2")
}

check_groups() {
    local ids missing
    ids=$(value SecurityGroupIds)
    [[ -n $ids ]] || return 0
    missing=$(aws ec2 describe-security-groups --filters "Name=vpc-id,Values=$1" --output json |
        jq -r --arg ids "$ids" '($ids | split(",")) - [.SecurityGroups[].GroupId] | join(", ")')
    [[ -z $missing ]] || fail "$1 has no security group $missing: correct SecurityGroupIds" 2
}

# add_route_tables VPC SUBNETS: prints the subnets, each with its route table in `Table`.
add_route_tables() {
    aws ec2 describe-route-tables --filters "Name=vpc-id,Values=$1" --output json | jq --argjson subnets "$2" '
        .RouteTables as $tables | $subnets | map(.SubnetId as $id
            | .Table = ($tables | map(select(any(.Associations[]; .SubnetId == $id))) + map(select(any(.Associations[]; .Main))))[0])'
}

# check_way_to_aws VPC SUBNETS ALL_SUBNETS ENDPOINTS: hosts need an endpoint for each service, or a default route. With
# ServiceCidr, the operator has another way.
check_way_to_aws() {
    local subnets=$2 near missing closed
    [[ -z $(value ServiceCidr) ]] || return 0
    near=$(jq --arg block "$(value VpcCidr)" "$IS_IN"'[.Subnets[] | select(.CidrBlock // "0/0" | is_in($block)).SubnetId]' <<<"$3")
    # A gateway serves only its route tables, and the brokers' security group allows only the interfaces in their block.
    missing=$(jq -r --arg needed "$(services)" --argjson subnets "$subnets" --argjson near "$near" '
        ($needed | split(" ")) - [.[]
            | select(if .VpcEndpointType == "Gateway" then [$subnets[].Table.RouteTableId] - .RouteTableIds == []
                else .PrivateDnsEnabled and .SubnetIds - $near == [] end)
            | .ServiceName | sub("^com[.]amazonaws[.]([a-z]+(-[a-z]+)+-[0-9]+[.])?"; "")] | join(", ")' <<<"$4")
    [[ -n $missing ]] || return 0
    # An internet gateway serves only instances with a public address.
    closed=$(jq -r 'map(select(.MapPublicIpOnLaunch as $is_public | any(.Table.Routes[]; .DestinationCidrBlock == "0.0.0.0/0"
        and .State == "active" and ($is_public or (.GatewayId // "" | startswith("igw-") | not))) | not).SubnetId) | join(", ")' <<<"$subnets")
    [[ -z $closed ]] || fail "hosts in $closed cannot reach AWS. Add a route to a NAT gateway, or endpoints with private DNS for: $missing.
If the endpoints are in another VPC or address block, name their addresses in ServiceCidr" 2
    log "$1 has no endpoint near these subnets for $missing. So hosts use its default route, and may connect to port 443 of all addresses"
    parameters+=(ServiceCidr=0.0.0.0/0)
}

# warn_without_s3_gateway SUBNETS ENDPOINTS: the cluster works without one, so only the bill would show the mistake.
warn_without_s3_gateway() {
    local tables lacking
    tables=$(jq '[.[] | select(.VpcEndpointType == "Gateway" and (.ServiceName | endswith(".s3"))).RouteTableIds[]]' <<<"$2")
    lacking=$(jq -r --argjson tables "$tables" 'map(select(.Table.RouteTableId | IN($tables[]) | not).SubnetId) | join(", ")' <<<"$1")
    [[ -z $lacking ]] || log "warning: there is no gateway endpoint for S3 in $lacking. Add one: a NAT gateway bills all traffic
of the archive, and makes the relay cost more than it saves (docs/sizing.md)"
}

# Prints the services that hosts call. A new VPC has a gateway for the first, and an interface endpoint for each other.
services() {
    local names="s3 ec2 autoscaling secretsmanager ssm ssmmessages logs monitoring"
    [[ $runtime != ecs ]] || names+=" ecs ecs-agent ecs-telemetry ecr.api ecr.dkr"
    [[ -z $(value Domain) ]] || names+=" route53"
    [[ -z $(value LambdaFunctions) ]] || names+=" lambda"
    [[ $(value GlueEndpoint) != true && $(value GlueSchemas) != true ]] || names+=" glue"
    echo "$names"
}

check_resolver() {
    local options servers attribute is_set
    options=$(aws ec2 describe-vpcs --vpc-ids "$1" --query 'Vpcs[0].DhcpOptionsId' --output text)
    # Only AWS's own resolver is exempt from security groups.
    if [[ $options != default && -z $(value SecurityGroupIds) ]]; then
        servers=$(aws ec2 describe-dhcp-options --dhcp-options-ids "$options" --output json | jq -r '
            [.DhcpOptions[].DhcpConfigurations[] | select(.Key == "domain-name-servers").Values[].Value] - ["AmazonProvidedDNS"] | join(", ")')
        [[ -z $servers ]] || fail "$1 has its own DNS servers, $servers: name a group in SecurityGroupIds that lets hosts reach them" 2
    fi
    [[ -n $(value Domain) ]] || return 0
    for attribute in enableDnsSupport enableDnsHostnames; do
        is_set=$(aws ec2 describe-vpc-attribute --vpc-id "$1" --attribute $attribute --output json | jq '[.[].Value?] | any')
        [[ $is_set == true ]] || fail "$1 does not resolve private names: set its attribute $attribute" 2
    done
}

# check_hosted_zone ID VPC
check_hosted_zone() {
    local zone name
    zone=$(aws route53 get-hosted-zone --id "$1" --output json) || fail "correct HostedZoneId, or leave it out for a new zone" 2
    name=$(jq -r .HostedZone.Name <<<"$zone")
    [[ .$(value Domain). == *".$name" ]] || fail "$(value Domain) is not in the hosted zone ${name%.}: set Domain=$cluster.${name%.}" 2
    jq -e --arg vpc "$2" '(.HostedZone.Config.PrivateZone | not) or any(.VPCs[]; .VPCId == $vpc)' <<<"$zone" >/dev/null ||
        fail "the private zone ${name%.} is not associated with the brokers' VPC: do that, and name the VPC in VpcId" 2
}

# An endpoint of a new VPC serves all its subnets, so it can leave out one zone.
place_route53_endpoint() {
    local lacking
    lacking=$(aws ec2 describe-availability-zones --output json | jq -r --arg ids "$ZONES_WITHOUT_ROUTE53" \
        --arg a "$(value ZoneA)" --arg b "$(value ZoneB)" --arg c "$(value ZoneC)" '
        [.AvailabilityZones[] | select(.ZoneId | IN($ids | split(" ")[])).ZoneName] as $names
        | {$a, $b, $c} | with_entries(select(.value | IN($names[]))) | keys | join(" ")')
    [[ $lacking != *" "* ]] ||
        fail "two of the zones cannot reach Route 53 (${ZONES_WITHOUT_ROUTE53// /, }): choose others, or a VpcId with a NAT gateway" 2
    parameters+=("ZoneWithoutRoute53=${lacking:-none}")
}
