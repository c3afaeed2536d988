"""The calls of the AWS services that the scripts use. Each is checked against the policies in the stacks."""

import base64
import dataclasses
import itertools
import platform
import re
import secrets
import shutil
import threading

from . import iam
from .template import REGION, Stack, arn

# May do everything, like the person who creates a cluster.
OPERATOR = "operator"
PIPELINE = "pipeline"
# The default instance type and image have this machine's architecture, because the host script asks `uname`.
OWN, FOREIGN = ("arm64", "x86_64") if platform.machine() == "aarch64" else ("x86_64", "arm64")


class Refused(Exception):
    """An error response: its code and message."""


@dataclasses.dataclass
class Volume:
    id: str
    zone: str
    tags: dict
    directory: object
    holder: object = None
    has_file_system: bool = False
    # The number of listings that do not have the volume yet, or still show it as creating.
    lag: int = 2


@dataclasses.dataclass
class Group:
    name: str
    zone: str
    properties: dict
    user_data: str
    desired: int

    def hook(self, transition):
        hooks = self.properties["LifecycleHookSpecificationList"]
        return next(hook for hook in hooks if hook["LifecycleTransition"].endswith(transition))


class Cloud:
    """A method `ec2_create_volume(need, request)` serves CreateVolume of EC2. `need` checks a permission."""

    def __init__(self, directory):
        self.directory = directory
        self.lock = threading.RLock()
        # Everything that the scripts must never do. A check fails as soon as there is an entry.
        self.violations = []
        self.stacks, self.groups, self.machines, self.volumes = {}, {}, {}, {}
        self.parameters, self.objects, self.commands, self.task_definitions = {}, {}, {}, {}
        self.metrics, self.images = [], []
        self.service = None
        self.secret = secrets.token_hex(32)
        # The other secrets, by their names.
        self.secrets = {}
        # The zones that offer every instance type.
        self.zones = [REGION + letter for letter in "abc"]
        # Calls that fail once each, as (service, action).
        self.failures = []
        self._change_sets = {}
        self._numbers = itertools.count(1)

    def new_id(self, kind):
        return f"{kind}-{next(self._numbers):017x}"

    def call(self, caller, service, action, request):
        if caller in self.machines and self.machines[caller].state == "Terminated":
            raise Refused("AuthFailure", "the instance is gone")
        if (service, action) in self.failures:
            self.failures.remove((service, action))
            raise Refused("Planted", "a planted failure")
        name = re.sub("(?<!^)(?=[A-Z])", "_", action).lower()
        prefix = {"monitoring": "cloudwatch"}.get(service, service)

        def need(resource="*", context=None, action=f"{prefix}:{action}"):
            if caller != OPERATOR and not iam.allows(self._statements(caller), action, resource, context or {}):
                self.violations.append(f"{caller} may not call {action} on {resource} with {context}")
                raise Refused("AccessDenied", action)

        need.caller = caller
        return getattr(self, f"{prefix}_{name}")(need, request)

    def tool(self, caller, name, *arguments):
        if caller in self.machines:
            return self.machines[caller].tool(name, *arguments)
        assert name == "docker", name
        if arguments[0] == "push":
            self.images.append(arguments[1])
        return 0, ""

    def resources(self, kind):
        return {key: value for stack in self.stacks.values() for key, value in stack.of_type(kind).items()}

    def _statements(self, caller):
        role = "pipelinerole" if caller == PIPELINE else "hostrole"
        policies = self.resources("IAM::RolePolicy").values()
        own = [policy for policy in policies if policy["RoleName"].endswith(role)]
        return [statement for policy in own for statement in policy["PolicyDocument"]["Statement"]]

    # CloudFormation

    def cloudformation_describe_stacks(self, need, request):
        name = request["StackName"]
        need(arn("cloudformation", f"stack/{name}"))
        if name not in self.stacks:
            raise Refused("ValidationError", f"Stack with id {name} does not exist")
        stack = self.stacks[name]
        outputs = [{"OutputKey": key, "OutputValue": value} for key, value in stack.outputs.items()]
        given = [{"ParameterKey": key, "ParameterValue": value} for key, value in stack.given.items()]
        return {"Stacks": [{"StackName": name, "StackStatus": stack.status, "Outputs": outputs, "Parameters": given}]}

    def cloudformation_get_template_summary(self, need, request):
        need()
        return {"Parameters": [{"ParameterKey": key} for key in self._previous_parameters(request["StackName"])]}

    def cloudformation_create_change_set(self, need, request):
        need()
        name, given = request["StackName"], {}
        for entry in members(request, "Parameters.member"):
            key = entry["ParameterKey"]
            given[key] = entry["ParameterValue"] if "ParameterValue" in entry else self._previous_parameters(name)[key]
        try:
            stack = self.evaluate(name, request["TemplateBody"], given)
        except LookupError as error:
            raise Refused("ValidationError", f"missing or wrong: {error}") from error
        stack.status = f"{request['ChangeSetType']}_COMPLETE"
        self._change_sets[name] = stack
        return {"Id": name}

    def evaluate(self, name, text, given):
        exports = {key: value for stack in self.stacks.values() for key, value in stack.exports.items()}
        return Stack(name, text, given, exports, self.parameters)

    def _previous_parameters(self, name):
        return self.stacks[name].given

    def cloudformation_describe_change_set(self, need, _):
        need()
        return {"Status": "CREATE_COMPLETE"}

    def cloudformation_execute_change_set(self, need, request):
        need()
        self.apply(self._change_sets.pop(request["StackName"]))

    def apply(self, stack):
        self.stacks[stack.name] = stack
        self.parameters |= {each["Name"]: each["Value"] for each in stack.of_type("SSM::Parameter").values()}
        for properties in stack.of_type("AutoScaling::AutoScalingGroup").values():
            name = properties["AutoScalingGroupName"]
            template = stack.resources[properties["LaunchTemplate"]["LaunchTemplateId"]][1]["LaunchTemplateData"]
            (subnet,) = properties["VPCZoneIdentifier"]
            zone = self.resources("EC2::Subnet")[subnet]["AvailabilityZone"]
            desired = self.groups[name].desired if name in self.groups else int(properties["MinSize"])
            self.groups[name] = Group(name, zone, properties, template["UserData"], desired)
        for properties in stack.of_type("ECS::Service").values():
            definition = self._register(lower_keys(stack.resources[properties["TaskDefinition"]][1]))
            cluster = stack.resources[properties["Cluster"]][1]["ClusterName"]
            configuration = lower_keys(properties["DeploymentConfiguration"])
            configuration["minimumHealthyPercent"] = int(configuration["minimumHealthyPercent"])
            self.service.deploy(cluster, properties["ServiceName"], definition, configuration)

    # S3

    def s3_get_object(self, need, request):
        need(f"arn:aws:s3:::{request['Path']}")
        if request["Path"] not in self.objects:
            raise Refused("NoSuchKey", "The specified key does not exist.")
        return self.objects[request["Path"]]

    def s3_put_object(self, need, request):
        need(f"arn:aws:s3:::{request['Path']}")
        self.objects[request["Path"]] = request["Body"]

    def s3_list_bucket(self, need, request):
        need(f"arn:aws:s3:::{request['Bucket']}")
        is_there = f"{request['Bucket']}/{request['Prefix']}" in self.objects
        return {"Contents": {"Key": request["Prefix"]}} if is_there else {}

    # EC2

    def ec2_describe_managed_prefix_lists(self, need, _):
        need()
        names = {"pl-0a": "s3express", "pl-0b": "s3", "pl-0c": "dynamodb"}
        lists = [{"prefixListId": key, "prefixListName": f"com.amazonaws.{REGION}.{names[key]}"} for key in names]
        return {"prefixListSet": lists}

    def ec2_describe_instance_types(self, need, request):
        need()
        name = request["InstanceType.1"]
        processor = {"supportedArchitectures": [FOREIGN if name == "foreign.large" else OWN]}
        hypervisor = "xen" if name == "m4.large" else "nitro"
        return {"instanceTypeSet": [{"hypervisor": hypervisor, "processorInfo": processor}]}

    def ec2_describe_instance_type_offerings(self, need, _):
        need()
        return {"instanceTypeOfferingSet": [{"location": zone} for zone in self.zones]}

    def ec2_describe_images(self, need, request):
        need()
        return {"imagesSet": [{"architecture": FOREIGN if request["ImageId.1"] == "ami-foreign" else OWN}]}

    def ec2_describe_instances(self, need, request):
        need()
        found = [
            {"instancesSet": [{"instanceId": machine.id, "privateIpAddress": machine.address, "architecture": OWN}]}
            for machine in self.machines.values()
            if matches(request, machine.tags, "terminated" if machine.state == "Terminated" else "running")
        ]
        return {"reservationSet": found}

    def ec2_describe_volumes(self, need, request):
        need()
        found = []
        for volume in self.volumes.values():
            lag, volume.lag = volume.lag, max(0, volume.lag - 1)
            if lag < 2 and matches(request, volume.tags):
                attachments = [{"instanceId": volume.holder.id, "status": "attached"}] if volume.holder else []
                found.append(
                    {
                        "volumeId": volume.id,
                        "availabilityZone": volume.zone,
                        "status": "creating" if lag else "in-use" if volume.holder else "available",
                        "attachmentSet": attachments,
                        "tagSet": [{"key": key, "value": value} for key, value in volume.tags.items()],
                    }
                )
        return {"volumeSet": found}

    def ec2_create_volume(self, need, request):
        tags = {tag["Key"]: tag["Value"] for tag in members(request, "TagSpecification.1.Tag")}
        context = {f"aws:RequestTag/{key}": value for key, value in tags.items()}
        need(arn("ec2", "volume/*"), context | {"ec2:Encrypted": request.get("Encrypted")})
        need(arn("ec2", "volume/*"), {"ec2:CreateAction": "CreateVolume"}, "ec2:CreateTags")
        name = self.new_id("vol")
        self.volumes[name] = Volume(name, request["AvailabilityZone"], tags, self.directory / name)
        self.volumes[name].directory.mkdir()
        return {"volumeId": name}

    def ec2_create_tags(self, need, request):
        tags = {tag["Key"]: tag["Value"] for tag in members(request, "Tag")}
        self._volume(need, request["ResourceId.1"], {"aws:TagKeys": list(tags)}).tags |= tags

    def ec2_attach_volume(self, need, request):
        volume, machine = self._volume(need, request["VolumeId"]), self._instance(need, request["InstanceId"])
        if volume.holder:
            raise Refused("VolumeInUse", f"{volume.id} is already attached to an instance")
        assert volume.zone == machine.group.zone, "a volume is attached in another zone"
        assert not machine.volume(), "an instance attaches a second volume"
        volume.holder = machine
        machine.device(volume).touch()

    def ec2_detach_volume(self, need, request):
        volume, machine = self._volume(need, request["VolumeId"]), self._instance(need, request["InstanceId"])
        if volume.holder is not machine:
            raise Refused("IncorrectState", f"{volume.id} is not attached to {machine.id}")
        assert not machine.data.is_symlink(), "a mounted volume is detached"
        volume.holder = None
        machine.device(volume).unlink()

    def ec2_delete_volume(self, need, request):
        volume = self._volume(need, request["VolumeId"])
        if volume.holder:
            raise Refused("VolumeInUse", f"{volume.id} is attached")
        shutil.rmtree(self.volumes.pop(volume.id).directory)

    def _volume(self, need, name, context=None):
        need(arn("ec2", f"volume/{name}"), tag_context("aws:ResourceTag", self.volumes[name]) | (context or {}))
        return self.volumes[name]

    def _instance(self, need, name, prefix="aws:ResourceTag"):
        need(arn("ec2", f"instance/{name}"), tag_context(prefix, self.machines[name]))
        return self.machines[name]

    # Auto Scaling

    def autoscaling_describe_auto_scaling_groups(self, need, request):
        need()
        group = self.groups[request["AutoScalingGroupNames.member.1"]]
        own = [each for each in self.machines.values() if each.group.name == group.name and each.state != "Terminated"]
        instances = [{"InstanceId": machine.id, "LifecycleState": machine.state} for machine in own]
        # The hook begins after the load balancer has let go: here, once the instance has seen that it has not begun.
        for machine in own:
            if machine.state == "Terminating" and machine.id == need.caller:
                machine.state = "Terminating:Wait"
        return {"AutoScalingGroups": [{"DesiredCapacity": group.desired, "Instances": instances}]}

    def autoscaling_record_lifecycle_action_heartbeat(self, need, request):
        self._waiting(need, request).heartbeats += 1

    def autoscaling_complete_lifecycle_action(self, need, request):
        machine = self._waiting(need, request)
        machine.results.append(request["LifecycleActionResult"])
        if (machine.state, request["LifecycleActionResult"]) == ("Terminating:Wait", "CONTINUE"):
            assert not machine.volume(), "an instance lets itself be terminated with its volume"
        machine.end_hook(request["LifecycleActionResult"])

    def _waiting(self, need, request):
        machine, name = self.machines[request["InstanceId"]], request["AutoScalingGroupName"]
        need(arn("autoscaling", f"autoScalingGroup:1:autoScalingGroupName/{name}"))
        assert name == machine.group.name, name
        transition = {"Pending:Wait": "LAUNCHING", "Terminating:Wait": "TERMINATING"}.get(machine.state)
        if not transition or machine.group.hook(transition)["LifecycleHookName"] != request["LifecycleHookName"]:
            raise Refused("ValidationError", f"No active Lifecycle Action found with instance ID {machine.id}")
        return machine

    # Secrets Manager, CloudWatch, ECR

    def secretsmanager_get_secret_value(self, need, request):
        need(request["SecretId"])
        created = self.resources("SecretsManager::Secret")[request["SecretId"]]
        return {"SecretString": self.secrets.get(created.get("Name")) or created.get("SecretString", self.secret)}

    def cloudwatch_put_metric_data(self, need, request):
        need("*", {"cloudwatch:namespace": request["Namespace"]})
        self.metrics += [data | {"Namespace": request["Namespace"]} for data in request["MetricData"]]

    def ecr_get_authorization_token(self, need, _):
        need()
        return {"authorizationData": [{"authorizationToken": base64.b64encode(b"AWS:password").decode()}]}

    # Systems Manager

    def ssm_get_parameters(self, need, request):
        for name in request["Names"]:
            need(arn("ssm", f"parameter{name}"))
        names = [name for name in request["Names"] if name in self.parameters]
        return {"Parameters": [{"Name": name, "Value": self.parameters[name]} for name in names]}

    def ssm_get_parameter(self, need, request):
        if request["Name"].startswith("/aws/service/"):
            return {"Parameter": {"Value": "ami-own"}}
        if not (found := self.ssm_get_parameters(need, {"Names": [request["Name"]]})["Parameters"]):
            raise Refused("ParameterNotFound", "")
        return {"Parameter": found[0]}

    def ssm_put_parameter(self, need, request):
        need(arn("ssm", f"parameter{request['Name']}"))
        if request["Name"] in self.parameters and not request.get("Overwrite"):
            raise Refused("ParameterAlreadyExists", "")
        self.parameters[request["Name"]] = request["Value"]

    def ssm_delete_parameter(self, need, request):
        need(arn("ssm", f"parameter{request['Name']}"))
        if self.parameters.pop(request["Name"], None) is None:
            raise Refused("ParameterNotFound", "")

    def ssm_send_command(self, need, request):
        need(arn("ssm", f"document/{request['DocumentName']}"))
        (machine,) = [self._instance(need, name, "ssm:resourceTag") for name in request["InstanceIds"]]
        document = self.resources("SSM::Document")[request["DocumentName"]]["Content"]
        (script,) = document["mainSteps"][0]["inputs"]["runCommand"]
        for key, (value,) in request["Parameters"].items():
            assert re.search(document["parameters"][key]["allowedPattern"], value), value
            script = script.replace(f"{{{{ {key} }}}}", value)
        name = f"{next(self._numbers):036}"
        self.commands[name] = machine.run_command(script, name)
        return {"Command": {"CommandId": name}}

    def ssm_get_command_invocation(self, need, request):
        need()
        process = self.commands[request["CommandId"]]
        if process.poll() is None:
            return {"Status": "InProgress"}
        status = "Success" if process.returncode == 0 else "Failed"
        return {"Status": status, "StandardOutputContent": process.log.read_text(), "StandardErrorContent": ""}

    # ECS

    def ecs_describe_services(self, need, request):
        self._service(need, request["cluster"], request["services"][0])
        return {"services": [self.service.describe()]}

    def ecs_update_service(self, need, request):
        self._service(need, request["cluster"], request["service"])
        definition, configuration = request["taskDefinition"], request["deploymentConfiguration"]
        self.service.deploy(request["cluster"], request["service"], definition, configuration)
        return {"service": self.service.describe()}

    def _service(self, need, cluster, name):
        need(arn("ecs", f"service/{cluster}/{name}"))
        assert (cluster, name) == (self.service.cluster, self.service.name)

    def ecs_describe_task_definition(self, need, request):
        need()
        name = request["taskDefinition"]
        return {"taskDefinition": self.task_definitions[name] | {"taskDefinitionArn": name, "status": "ACTIVE"}}

    def ecs_register_task_definition(self, need, request):
        need(arn("ecs", f"task-definition/{request['family']}:*"))
        for role in [request["taskRoleArn"], request["executionRoleArn"]]:
            need(role, {"iam:PassedToService": "ecs-tasks.amazonaws.com"}, "iam:PassRole")
        return {"taskDefinition": {"taskDefinitionArn": self._register(request)}}

    def _register(self, definition):
        name = arn("ecs", f"task-definition/{definition['family']}:{len(self.task_definitions) + 1}")
        self.task_definitions[name] = definition
        return name

    def ecs_list_container_instances(self, need, request):
        need(arn("ecs", f"cluster/{request['cluster']}"))
        machine = self.machines[request["filter"].removeprefix("ec2InstanceId == ")]
        name = arn("ecs", f"container-instance/{request['cluster']}/{machine.id}")
        return {"containerInstanceArns": [name] if machine.ecs_status else []}

    def ecs_update_container_instances_state(self, need, request):
        (name,) = request["containerInstances"]
        need(name)
        self.machines[name.split("/")[-1]].ecs_status = request["status"]


def members(request, prefix):
    """Returns the list of structures in a form: `Tag.1.Key=a` becomes `[{"Key": "a"}]`."""
    found = {}
    for name, value in request.items():
        if name.startswith(f"{prefix}."):
            number, key = name.removeprefix(f"{prefix}.").split(".", 1)
            found.setdefault(number, {})[key] = value
    return list(found.values())


def matches(request, tags, state=None):
    values = {f"tag:{key}": value for key, value in tags.items()} | {"instance-state-name": state}
    return all(values.get(each.pop("Name")) in each.values() for each in members(request, "Filter"))


def tag_context(prefix, resource):
    return {f"{prefix}/{key}": value for key, value in resource.tags.items()}


def lower_keys(node):
    """Turns the properties of a resource into the fields of the ECS API."""
    if isinstance(node, dict):
        return {key[0].lower() + key[1:]: lower_keys(value) for key, value in node.items()}
    return [lower_keys(item) for item in node] if isinstance(node, list) else node
