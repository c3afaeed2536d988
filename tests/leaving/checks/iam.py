"""Follows docs/iam.md and docs/msk.md: logins with an IAM role, the mirror's policy, and the table of metrics.

Nothing here reaches AWS. `TOKEN_SECONDS=300` gives the tokens their real lifetime.
"""

import json
import os
import re
import shlex
import shutil
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from recipes import manual, programs
from recipes.sts import Sts
from testbed import Testbed

from harness.cluster import SOON, Broker
from harness.process import free_port
from runner.programs import LIMIT_SECONDS, ROOT, attempt, binary, eventually, run

# KafkaJS logs in again 10 s before a token expires, so with less it would do that before every request.
TOKEN_SECONDS = int(os.environ.get("TOKEN_SECONDS", "15"))
ROLE = "arn:aws:iam::123456789012:role/billing"
MSK_CLUSTER = "prod/abcd1234-0123-abcd-5678-1234abcd5678-1"
# The placeholder in the brokers' settings.
ISSUER = "https://ID.tokens.sts.global.api.aws"


def policy_of_billing(**resources):
    """Returns the output of `aws iam get-role-policy` for a role that has these actions on MSK's resources."""
    statements = [
        {
            "Effect": "Allow",
            "Action": [f"kafka-cluster:{action}" for action in actions],
            "Resource": f"arn:aws:kafka:eu-west-1:123456789012:{kind}/{MSK_CLUSTER}{name}",
        }
        for kind, (name, actions) in ({"cluster": ("", ["Connect"])} | resources).items()
    ]
    document = {"Version": "2012-10-17", "Statement": statements}
    return json.dumps({"RoleName": "billing", "PolicyName": "kafka", "PolicyDocument": document})


POLICY = policy_of_billing(
    topic=("/orders", ["DescribeTopic", "ReadData", "WriteData"]), group=("/billing", ["DescribeGroup", "AlterGroup"])
)


def start_sts(bed, role=ROLE):
    policy = json.loads(manual.block("iam.md", "1. Allow the role to get tokens", "json"))
    return bed.enter_context(Sts(role, policy, TOKEN_SECONDS))


def settings_for(sts):
    return manual.properties(manual.block("iam.md", "2. Configure the brokers", "properties").replace(ISSUER, sts.url))


def acl_steps():
    """Returns the page's commands for a role of the cluster's account, and its check for any other role."""
    usual, (with_arn,) = (block.splitlines() for block in manual.blocks("iam.md", "3. Create the ACLs", "sh"))
    # `Secured` writes the file that the `aws` command would.
    return [line for line in usual if not line.startswith("aws ")], with_arn


def acl_commands(report):
    return [line for line in report.splitlines() if line.startswith("klamm acl add")]


class Secured:
    """A broker from `klamm secure init` that trusts the mock's tokens, and has the topic `orders`."""

    def __init__(self, bed, sts):
        self._bed = bed
        home = bed.path("cluster")
        home.mkdir()
        self.broker = Broker(home, 0, {})
        run(binary(), "secure", "init", "--brokers", self.broker.address, cwd=home)
        self.folder = home / "secured"
        (generated,) = self.folder.glob("*/server.properties")
        settings = manual.properties(generated.read_text())
        for name in ["ssl.keystore.location", "klamm.initial.users", "log.dirs"]:
            settings[name] = self.folder / settings[name]
        own = {"listeners": f"SASL_SSL://{self.broker.address}", "klamm.admin.listener": self.broker.admin_address}
        self.broker.settings = SOON | settings | own | {"klamm.http.listeners": ""} | settings_for(sts)
        self.broker.start()
        bed.callback(self.broker.kill)
        (self.folder / "billing.json").write_text(POLICY)
        (home / "klamm").symlink_to(binary())
        self.wait_until_ready()
        self.shell("klamm topic create orders --partitions 1")

    def wait_until_ready(self):
        eventually("the broker is ready", lambda: self.try_shell("klamm topic list").returncode == 0)

    def try_shell(self, *lines):
        path = f"{self.folder.parent}:{os.environ['PATH']}"
        admin = {"KLAMM_BOOTSTRAP": self.broker.address, "KLAMM_CLIENT_CONFIG": "admin.librdkafka"}
        return attempt("sh", "-ec", "\n".join(lines), cwd=self.folder, PATH=path, **admin)

    def shell(self, *lines):
        """Runs commands as the administrator."""
        done = self.try_shell(*lines)
        assert done.returncode == 0, f"{lines} exited with {done.returncode}: {done.stderr}"
        return done.stdout

    def client(self, recipe):
        folder = self._bed.path(recipe.__name__)
        folder.mkdir()
        shutil.copy(self.folder / "ca.pem", folder)
        command = recipe(folder)

        def echo(sts, pauses=(0,), address=self.broker.address):
            """Writes and reads a record after each pause, which is in milliseconds."""
            limit = LIMIT_SECONDS + sum(pauses) // 1000
            return attempt(*command, address, *pauses, cwd=folder, limit=limit, **sts.variables())

        return echo

    def logins(self, outcome):
        series = rf'^klamm_logins_total{{.*mechanism="OAUTHBEARER",outcome="{outcome}"}} (\d+)'
        return sum(map(int, re.findall(series, self.broker.metrics(), re.MULTILINE)))

    def log(self):
        return self.broker.process.log.read_text()


def assert_echoed(done, count=1):
    assert done.returncode == 0, f"exited with {done.returncode}: {done.stdout[-1500:]}{done.stderr[-3000:]}"
    read = re.findall(r"^read (\d+)$", done.stdout, re.MULTILINE)
    assert read == [str(number) for number in range(count)], f"read {read[-20:]} of {count}: {done.stderr[-3000:]}"


def with_each_recipe(check):
    """Runs the recipes at the same time, each with its own broker, because they mostly wait."""

    def with_recipe(recipe):
        with Testbed() as bed:
            sts = start_sts(bed)
            cluster = Secured(bed, sts)
            cluster.shell(*acl_steps()[0])
            try:
                return f"{recipe.__name__}: {check(cluster, sts, cluster.client(recipe))}"
            except AssertionError as error:
                raise AssertionError(f"{recipe.__name__}: {error}") from error

    with ThreadPoolExecutor(len(programs.RECIPES)) as pool:
        return ", ".join(pool.map(with_recipe, programs.RECIPES))


def test_each_recipe_keeps_working_while_its_tokens_expire():
    def check(cluster, sts, echo):
        # One token expires while the client is busy, and another while it is idle.
        pauses = [200] * (TOKEN_SECONDS * 6) + [TOKEN_SECONDS * 1100, 0]
        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(echo, sts, pauses)
            eventually(
                "the first token has expired",
                lambda: running.done() or (sts.expiries and sts.expiries[0] < time.time()),
                LIMIT_SECONDS + TOKEN_SECONDS,
            )
            earlier = cluster.logins("accepted")
        assert_echoed(running.result(), len(pauses))
        assert "login refused" not in cluster.log(), cluster.log()[-3000:]
        assert cluster.logins("accepted") > earlier, "the login has outlasted its token"
        assert max(sts.expiries) > sts.expiries[0] + TOKEN_SECONDS, "the client has got no new token"
        return f"{cluster.logins('accepted')} logins"

    return with_each_recipe(check)


def test_an_expired_token_of_each_recipe_is_refused():
    def check(cluster, sts, echo):
        sts.is_stale = True
        done = echo(sts)
        assert done.returncode != 0, done.stdout
        assert cluster.logins("accepted") == 0
        # KafkaJS takes the first half of a refusal for a success, and sends its next request.
        is_kafkajs = Path(done.args[0]).name == "node"
        reasons = "the token has expired" + ("|a request without a login" if is_kafkajs else "")
        assert re.search(f'login refused .*reason="({reasons})', cluster.log()), done.stderr
        assert is_kafkajs or cluster.logins("refused") > 0
        return f"{cluster.logins('refused')} refused"

    return with_each_recipe(check)


def test_only_the_acls_for_the_arn_apply_to_a_role():
    with Testbed() as bed:
        sts = start_sts(bed)
        cluster = Secured(bed, sts)
        echo = cluster.client(programs.python)
        commands = acl_commands(cluster.shell("klamm migrate check --iam-policy billing.json"))
        cluster.shell(*(command for command in commands if "--user billing " in command))
        assert "billing" in cluster.shell("klamm acl list")
        assert "TOPIC_AUTHORIZATION_FAILED" in echo(sts).stderr
        cluster.shell(*commands)
        assert_echoed(echo(sts))


def test_a_role_with_a_path_in_another_account_gets_its_own_listener():
    with Testbed() as bed:
        (_, *then), check = acl_steps()
        other = start_sts(bed, re.search(r"arn:[^=]+", check)[0])
        cluster = Secured(bed, start_sts(bed))
        cluster.shell(check, *then)
        echo = cluster.client(programs.python)
        assert echo(other).returncode != 0
        assert "the token's issuer is not sasl.oauthbearer.expected.issuer" in cluster.log()

        broker = cluster.broker
        broker.process.stop()
        address = f"127.0.0.1:{free_port()}"
        for name in ["listeners", "advertised.listeners"]:
            broker.settings[name] += f",OTHER://{address}"
        broker.settings["listener.security.protocol.map"] = "SASL_SSL:SASL_SSL,OTHER:SASL_SSL"
        urls = {name: value for name, value in settings_for(other).items() if other.url in value}
        broker.settings |= {f"listener.name.other.{name}": url for name, url in urls.items()}
        broker.start()
        cluster.wait_until_ready()
        assert_echoed(echo(other, address=address))


def test_the_page_for_msk_shows_the_commands_of_the_report():
    steps, script = manual.blocks("msk.md", "IAM policies", "sh")
    (check,) = (line for line in steps.splitlines() if line.startswith("klamm "))
    policy = policy_of_billing(
        topic=("/orders-*", ["DescribeTopic", "ReadData"]), group=("/billing", ["DescribeGroup", "AlterGroup"])
    )
    with Testbed() as bed:
        (bed.directory / "billing.json").write_text(policy)
        report = run(binary(), *check.partition(" > ")[0].split()[1:], cwd=bed.directory)
    assert sorted(acl_commands(report)) == sorted(script.splitlines()), report


def mirrors_acls(bed, *statements):
    """Returns the arguments of the commands into which the check translates these statements of the mirror's policy."""
    policy = json.loads(manual.block("msk.md", "The mirror's IAM policy", "json"))
    policy["Statement"] = [statement for statement in policy["Statement"] if statement["Sid"] in statements]
    report = run(binary(), "migrate", "check", "--iam-policy", f"mirror={bed.file('policy.json', json.dumps(policy))}")
    # Any other finding would be about a part of the policy that has no effect.
    assert len(re.findall(r"\buser mirror:", report)) == 1, report
    return [shlex.split(command)[1:] for command in acl_commands(report)]


def test_the_mirrors_policy_grants_the_operations_that_the_manual_asks_for():
    asked = set()
    for _, permissions in manual.table("migration.md", "Logins and permissions"):
        operations, kind = re.fullmatch(r"(.+) on the (topic|group|cluster)s?", permissions).groups()
        asked |= {(kind, operation.lower()) for operation in operations.split(" and ")}
    granted = set()
    with Testbed() as bed:
        for words in mirrors_acls(bed, "Copy", "Fence", "ForwardAndRevert"):
            command = r"acl add --user mirror --(\S+)(?: \*)? --allow (\S+)"
            kind, operations = re.fullmatch(command, " ".join(words)).groups()
            granted |= {(kind, operation.replace("-", "")) for operation in operations.split(",")}
    # The page explains both.
    assert asked - granted == {("cluster", "alter"), ("group", "describeconfigs")}, asked - granted
    # An ACL for Read implies the first, and the check lists transactions.
    assert granted - asked == {("topic", "describe"), ("transactional-id", "describe")}, granted - asked


def test_each_statement_of_the_mirrors_policy_is_enough_for_its_steps():
    """Kafka 3.9 stands in for MSK, and the translated ACLs for the policy."""
    with Testbed() as bed:
        module = "org.apache.kafka.common.security.plain.PlainLoginModule"
        settings = {
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:ANONYMOUS",
            "sasl.enabled.mechanisms": "PLAIN",
            "listener.name.sasl.plain.sasl.jaas.config": f'{module} required user_mirror="example";',
        }
        kafka = bed.kafka("3.9", listeners={"SASL": "SASL_PLAINTEXT"}, settings=settings)
        login = bed.file(
            "login",
            f"bootstrap.servers=127.0.0.1:{kafka.cluster.ports['SASL']}\nsecurity.protocol=SASL_PLAINTEXT\n"
            "sasl.mechanisms=PLAIN\nsasl.username=mirror\nsasl.password=example\n",
        )
        klamm = bed.klamm()
        kafka.create("orders")
        kafka.write("orders", range(10))
        kafka.commit("billing", "orders", 4)

        def grant(*statements):
            for words in mirrors_acls(bed, *statements):
                run(binary(), *words, KLAMM_BOOTSTRAP=kafka.addresses)

        grant("Copy")
        klamm.mirror("create", "old", "--topics", "orders", "--from-config", login)
        klamm.wait_for_copy(kafka, "orders")
        eventually("the offset is copied", lambda: klamm.committed("billing") == {"orders": 4})
        klamm.wait_for_topic("orders", obstacles=[])
        assert "permission" in klamm.refusal("promote", "old", "orders")

        grant("Copy", "Fence")
        klamm.promote("orders")
        klamm.write("orders", ["own"])
        klamm.commit("billing", "orders", 11)

        grant("Copy", "Fence", "ForwardAndRevert")
        klamm.mirror("revert", "old", "orders")
        assert kafka.values("orders")[-1] == "own"
        eventually("the offset is back", lambda: kafka.committed("billing") == {"orders": 11})


def test_the_metrics_that_replace_those_of_msk_exist():
    page = (ROOT / "docs/metrics.md").read_text()
    labels = {}
    for name, kind, cell in re.findall(r"^\| `(\w+)` \| (\w+)[^|]*\|([^|]*)\|", page, re.MULTILINE):
        suffixes = ["", "_sum", "_count", "_bucket"] if kind == "histogram" else [""]
        labels |= {name + suffix: set(re.findall(r"\w+", cell)) for suffix in suffixes}
    metric = r"\b(?:klamm|process)_\w+"
    missing = set(re.findall(metric, manual.section("msk.md", "Metrics"))) - labels.keys()
    assert not missing, f"metrics.md lacks {sorted(missing)}"
    for msk, expression, _ in manual.table("msk.md", "Metrics"):
        names = re.findall(metric, expression)
        assert names, f"{msk} has no metric"
        used = re.findall(r"\w+", " ".join(re.findall(r"(?<=without )\(.*?\)|\w+(?==)", expression)))
        assert all(labels[name].issuperset(used) for name in names), f"{expression} uses an unknown label"
