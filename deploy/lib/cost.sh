# shellcheck shell=bash
# Estimates what an idle cluster costs. docs/sizing.md lists the assumed prices, and the costs of a load.

# List prices in us-east-1, in dollars.
readonly GIB_MONTH=0.08 IOPS_MONTH=0.005 MIB_PER_SECOND_MONTH=0.04 ENDPOINT_HOUR=0.01 BALANCER_HOUR=0.0225
readonly MONTH_HOURS=730 BROKERS=3
# Each instance also has a volume for its system.
readonly SYSTEM_GIB=30

print_cost() {
    local type price endpoints=0
    type=$(value InstanceType)
    price=$(instance_price "$type" 2>/dev/null) || price=''
    if [[ -z $(value VpcId) ]]; then
        endpoints=$((($(services | wc -w) - 1) * $(printf '%s\n' "$(value ZoneA)" "$(value ZoneB)" "$(value ZoneC)" | sort -u | wc -l)))
    fi
    echo "Estimated cost without any traffic, in dollars a month:"
    {
        [[ -z $price ]] || echo "$BROKERS $price $MONTH_HOURS instances $type"
        echo "$((BROKERS * ($(value VolumeGiB) + SYSTEM_GIB))) $GIB_MONTH 1 GiB of gp3"
        echo "$((BROKERS * ($(value VolumeMiBPerSecond) - 125))) $MIB_PER_SECOND_MONTH 1 further MiB/s of gp3"
        echo "$((BROKERS * ($(value VolumeIops) - 3000))) $IOPS_MONTH 1 further IOPS of gp3"
        echo "$endpoints $ENDPOINT_HOUR $MONTH_HOURS interfaces of VPC endpoints"
        echo "1 $BALANCER_HOUR $MONTH_HOURS network load balancer"
    } | LC_ALL=C awk '$1 > 0 {
            item = $0; sub(/^[^ ]+ [^ ]+ [^ ]+ /, "", item); total += $1 * $2 * $3
            printf "%9.2f  %d %s at %s %s\n", $1 * $2 * $3, $1, item, $2, ($3 == 1 ? "a month" : "an hour")
        }
        END { printf "%9.2f  in total\n", total }'
    if [[ -n $price ]]; then
        echo "The instances have today's on-demand price in $region, the rest has list prices of us-east-1."
    else
        echo "The total lacks $BROKERS instances $type: AWS's price list was not available. The rest has list prices of us-east-1."
    fi
    echo "Not included: traffic between zones, which is most of the bill from a few MB/s on (docs/sizing.md); S3, CloudWatch,"
    echo "KMS, Secrets Manager, Route 53, NAT gateways, further brokers and taxes."
}

# Prints the price of an hour. The list also has entries without one, for reserved capacity.
instance_price() {
    local filter filters=()
    for filter in "instanceType,Value=$1" "regionCode,Value=$region" operatingSystem,Value=Linux tenancy,Value=Shared \
        preInstalledSw,Value=NA capacitystatus,Value=Used; do
        filters+=("Type=TERM_MATCH,Field=$filter")
    done
    AWS_MAX_ATTEMPTS=2 aws pricing get-products --region us-east-1 --service-code AmazonEC2 --filters "${filters[@]}" --output json |
        jq -e '[.PriceList[] | fromjson | .terms.OnDemand[]?.priceDimensions[].pricePerUnit.USD | tonumber | select(. > 0)] | max'
}
