"""Clusters in an existing VPC, and what their security groups let through."""

import dataclasses
import ipaddress

from fake.services.route53 import HostedZone
from fake.services.vpc import Network
from fake.template import REGION
from secured import SecuredWorld
from world import CLUSTER, FIRST_VERSION, World

A, B, C = (REGION + letter for letter in "abc")
VPC = ["VpcId=vpc-01", "SubnetIds=subnet-0c,subnet-0a,subnet-0b"]
ENDPOINTS = ("s3", "ec2", "autoscaling", "secretsmanager", "ssm", "ssmmessages", "logs", "monitoring")
BROKERS, BALANCER = (f"klamm-{CLUSTER}-network-{name}group" for name in ["broker", "bootstrap"])


def test_a_secured_cluster_starts_in_an_existing_network_and_leaves_nothing_behind():
    with SecuredWorld("orders.example.com") as world:
        _add_network(world)
        zone = world.cloud.hosted_zones["Z1"] = HostedZone("example.com", ["vpc-01"])
        others = dict.fromkeys(["www.example.com", "vol-1.billing.example.com"], (60, "10.0.0.9"))
        zone.records = dict(others)
        names = ["Secure=true", f"Domain={world.domain}", "HostedZoneId=Z1", "ConsoleCidr=10.7.0.0/24"]
        printed = world.create_stacks(*VPC, "SecurityGroupIds=sg-01,sg-02", *names)
        assert "console: https://orders.example.com:8443" in printed and "endpoints" not in printed
        for kind in ["VPC", "Subnet", "RouteTable", "VPCEndpoint"]:
            assert not world.cloud.resources(f"EC2::{kind}"), kind
        assert [world.group(letter).zone for letter in "abc"] == [C, A, B]
        assert world.group("a").launch_template["SecurityGroupIds"] == [BROKERS, "sg-01", "sg-02"]
        (balancer,) = world.cloud.resources("ElasticLoadBalancingV2::LoadBalancer").values()
        assert balancer["Subnets"] == ["subnet-0c", "subnet-0a", "subnet-0b"]
        assert balancer["SecurityGroups"] == [BALANCER, "sg-01", "sg-02"]

        # The subnets are in the VPC's second block, and AWS is behind a NAT gateway.
        assert _may_send(world, BROKERS, "100.64.1.5", 9192) and _may_send(world, BROKERS, "203.0.113.1", 443)
        assert not _may_send(world, BROKERS, "203.0.113.1", 80)
        assert not _may_receive(world, BROKERS, "100.64.1.5", 9092), "the operator's groups decide who is a client"
        assert _open_ports(world, "10.7.0.1") == {8443} and not _open_ports(world, "10.8.0.1")
        clients = ["DeviceCidr=10.8.0.0/16", "ClientCidr=10.8.0.0/16", "SchemaClientCidr=10.6.0.0/16"]
        world.operate("change", *clients, "OutboundCidr=10.9.0.0/16")
        assert _open_ports(world, "10.7.0.1") == {8443} and _open_ports(world, "10.8.0.1") == {9092, 443, 8883}
        assert _may_send(world, BROKERS, "10.9.0.1", 9098)
        assert _open_ports(world, "10.6.0.1") == {8081}
        assert "SubnetIds cannot change" in world.operate("change", "SubnetIds=subnet-0a,subnet-0b,subnet-0c", code=1)

        machines = world.launch_all()
        world.write_records(machines[0])
        world.check_cluster(*machines)
        assert len(zone.records) == len(others) + 3
        world.operate("delete", "--archive", "--yes")
        assert zone.records == others and world.cloud.hosted_zones == {"Z1": zone}
        assert not world.cloud.stacks and not world.cloud.volumes


def test_networks_in_which_a_cluster_could_not_work_are_refused():
    with World() as world:
        world.build(FIRST_VERSION)
        good = _add_network(world)
        world.cloud.hosted_zones = {"Z1": HostedZone("example.com", ["vpc-02"]), "Z2": HostedZone("example.com", [])}

        def create(*parameters, code=2, **changes):
            world.cloud.network = dataclasses.replace(good, **changes)
            return world.operate("create", FIRST_VERSION, *parameters, code=code)

        for parameters, message in [
            (VPC[:1], "VpcId needs SubnetIds"),
            (VPC[1:], "SubnetIds needs VpcId"),
            (["SecurityGroupIds=sg-01"], "SecurityGroupIds needs VpcId"),
            (["VpcCidr=10.0.0.0/24"], "at least a /22"),
            ([*VPC, "SubnetIds=subnet-0a,subnet-0b"], "Three subnets of VpcId in three zones"),
            ([*VPC, "SubnetIds=subnet-0a,subnet-0b,subnet-1a"], "name subnets in three zones"),
            ([*VPC, "SubnetIds=subnet-0a,subnet-0b,subnet-0b"], "name subnets in three zones"),
            (
                [*VPC, "SubnetIds=subnet-0a,subnet-0b,subnet-0f"],
                f"no subnet subnet-0f in this account and region. It has: subnet-0a ({A})",
            ),
            ([*VPC, "VpcId=vpc-02"], "It has: none"),
            ([*VPC, "SubnetIds=subnet-1a,subnet-0b,subnet-0c"], "different address blocks"),
            ([*VPC, "SubnetIds=subnet-0a,subnet-1b,subnet-0c"], "subnet-1b has fewer than 8 free addresses"),
            ([*VPC, f"ZoneA={A}"], "contradicts SubnetIds"),
            ([*VPC, "SecurityGroupIds=sg-01,sg-03"], "no security group sg-03"),
            ([*VPC, "SecurityGroupIds=sg-01,sg-01"], "has sg-01 twice"),
            ([*VPC, "GlueEndpoint=true"], "is for a new VPC"),
            ([*VPC, "HostedZoneId=Z1"], "HostedZoneId needs Domain"),
            ([*VPC, "Domain=orders.example.com", "HostedZoneId=Z3"], "correct HostedZoneId"),
            ([*VPC, "Domain=orders.myexample.com", "HostedZoneId=Z2"], "set Domain=orders.example.com"),
            ([*VPC, "Domain=orders.example.com", "HostedZoneId=Z1"], "not associated"),
        ]:
            assert message in create(*parameters), parameters
        assert "enableDnsHostnames" in create(*VPC, "Secure=true", attributes=["enableDnsSupport"])
        closed = {"main": "nat-1", "subnet-0a": None, "subnet-0b": "igw-1"}
        assert "hosts in subnet-0a, subnet-0b cannot reach AWS" in create(*VPC, default_routes=closed)
        assert "private DNS for: route53." in create(*VPC, "Secure=true", default_routes=closed, endpoints=ENDPOINTS)

        for changes, message in [
            ({"gateway_tables": ["main"]}, "private DNS for: s3."),
            ({"endpoint_subnet": "subnet-1a"}, "private DNS for: ec2, "),
            ({"name_server": "10.0.0.53"}, "its own DNS servers, 10.0.0.53"),
        ]:
            assert message in create(*VPC, default_routes=closed, endpoints=ENDPOINTS, **changes), changes
        world.cloud.zone_ids = {A: "apne2-az2", C: "apne2-az4"}
        assert "two of the zones cannot reach Route 53" in create("Secure=true")

        for more in [["ServiceCidr=10.200.0.0/16"], ["Domain=orders.example.com", "HostedZoneId=Z2"]]:
            endpoints = [*ENDPOINTS, "route53"] * (len(more) - 1)
            assert "default route" not in create(
                *VPC, *more, "--dry-run", code=0, default_routes=closed, endpoints=endpoints
            )
        assert not world.cloud.stacks


def test_subnets_without_a_gateway_to_s3_cause_a_warning():
    with World() as world:
        world.build(FIRST_VERSION)
        network = _add_network(world)
        network.default_routes["subnet-0a"] = "nat-2"

        def plan(*parameters, **changes):
            world.cloud.network = dataclasses.replace(network, **changes)
            return world.operate("create", FIRST_VERSION, *VPC, *parameters, "--dry-run")

        warning = "no gateway endpoint for S3 in"
        assert f"{warning} subnet-0c, subnet-0a, subnet-0b." in plan("ServiceCidr=0.0.0.0/0")
        assert f"{warning} subnet-0a." in plan(endpoints=["s3"], gateway_tables=["main"])
        assert warning not in plan(endpoints=["s3"])


def test_a_new_network_has_the_endpoints_that_the_estimate_counts():
    with World() as world:
        printed = world.create_stacks("Runtime=ecs", "Secure=true", "LambdaFunctions=orders-*", "GlueEndpoint=true")
        endpoints = world.cloud.resources("EC2::VPCEndpoint").values()
        interfaces = sum(len(each.get("SubnetIds", [])) for each in endpoints)
        assert interfaces == 45 and f"{interfaces} interfaces of VPC endpoints" in printed
        assert {each["ServiceName"]: each.get("ServiceRegion") for each in endpoints}[
            "com.amazonaws.route53"
        ] == "us-east-1"
        world.cloud.zone_ids = {B: "apne1-az3"}
        world.operate("change")
        endpoint = world.cloud.resources("EC2::VPCEndpoint")[f"klamm-{CLUSTER}-network-route53endpoint"]
        assert [name[-1] for name in endpoint["SubnetIds"]] == ["a", "c"]
        assert _open_ports(world, "10.92.7.1") == {9092} and not _open_ports(world, "10.93.0.1")
        policy = world.cloud.resources("IAM::RolePolicy")[f"klamm-{CLUSTER}-access-functions"]
        assert policy["RoleName"].endswith("taskrole")
        assert policy["PolicyDocument"]["Statement"][0]["Resource"][0].endswith(":function:orders-*")


def _add_network(world):
    world.cloud.network = Network("vpc-01", ["10.0.0.0/16", "100.64.0.0/20"], ["sg-01", "sg-02"], {"main": "nat-1"})
    world.cloud.subnets = {
        "subnet-0a": {"AvailabilityZone": A, "CidrBlock": "100.64.0.0/24"},
        "subnet-0b": {"AvailabilityZone": B, "CidrBlock": "100.64.1.0/24"},
        "subnet-0c": {"AvailabilityZone": C, "CidrBlock": "100.64.15.0/24"},
        "subnet-1a": {"AvailabilityZone": A, "CidrBlock": "10.0.0.0/24"},
        "subnet-1b": {"AvailabilityZone": B, "CidrBlock": "100.64.2.0/28", "AvailableIpAddressCount": 7},
    }
    return world.cloud.network


def _open_ports(world, address):
    """Returns the ports of the load balancer through which an address reaches a broker."""
    targets, ports = world.cloud.resources("ElasticLoadBalancingV2::TargetGroup"), set()
    for listener in world.cloud.resources("ElasticLoadBalancingV2::Listener").values():
        target = targets[listener["DefaultActions"][0]["TargetGroupArn"]]
        for port in [target["Port"], int(target["HealthCheckPort"])]:
            assert _may_send(world, BALANCER, BROKERS, port) and _may_receive(world, BROKERS, BALANCER, port), port
        if _may_receive(world, BALANCER, address, listener["Port"]):
            ports.add(listener["Port"])
    return ports


def _may_send(world, group, peer, port):
    return _has_rule(world, "SecurityGroupEgress", group, peer, port)


def _may_receive(world, group, peer, port):
    return _has_rule(world, "SecurityGroupIngress", group, peer, port)


def _has_rule(world, kind, group, peer, port):
    """The peer is an address or another group."""
    rules = [rule for rule in world.cloud.resources(f"EC2::{kind}").values() if rule["GroupId"] == group]
    rules += world.cloud.resources("EC2::SecurityGroup")[group][kind]

    def names_peer(rule):
        if "CidrIp" in rule and peer not in {BROKERS, BALANCER}:
            return ipaddress.ip_address(peer) in ipaddress.ip_network(rule["CidrIp"])
        return peer in {rule.get("SourceSecurityGroupId"), rule.get("DestinationSecurityGroupId")}

    return any(int(rule["FromPort"]) <= port <= int(rule["ToPort"]) and names_peer(rule) for rule in rules)
