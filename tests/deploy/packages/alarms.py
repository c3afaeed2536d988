"""The alert rules for Prometheus, and the same alarms for CloudWatch."""

import json
import operator
import re

import yaml

from runner.programs import DEPLOY, ROOT, eventually, need, run
from runner.suite import scratch
from service import installed

SERIES = re.compile(r"\b(?:klamm|process)_\w+")
# A single broker has no other brokers.
ONLY_IN_CLUSTERS = {"klamm_peer_up", "klamm_peer_down_seconds"}
# Without subscriptions, mirrors, ports for devices and refused clients, there are none of these.
ONLY_IN_USE = ("klamm_push_", "klamm_mirror_", "klamm_ingest_", "klamm_refused_clients")
# Prometheus derives these from the history of each broker's series.
ONLY_IN_CLOUDWATCH = {"klamm_not_ready_seconds", "klamm_peer_down_seconds", "klamm_recent_loss"}


def test_the_rules_pass_their_tests_and_each_alert_has_one():
    run(promtool(), "check", "rules", "--lint-fatal", DEPLOY / "alarms.yml")
    run(promtool(), "test", "rules", DEPLOY / "alarms.test.yml")
    assert_same(re.findall(r'alertname="(\w+)"', (DEPLOY / "alarms.test.yml").read_text()), alerts())


def test_each_alert_says_what_to_do_and_is_documented():
    for name, alert in alerts().items():
        assert alert["annotations"].get("summary") and alert["annotations"].get("action"), name
    page = (ROOT / "docs/monitoring.md").read_text()
    assert_same(re.findall(r"^\| `(Klamm\w+)` \| (page|ticket) \|", page, re.MULTILINE), severities())


def test_cloudwatch_has_the_same_alarms():
    alarms = resources("AWS::CloudWatch::Alarm")
    found = [(f"Klamm{name}", alarm["AlarmDescription"].split(":")[0]) for name, alarm in alarms.items()]
    assert_same(found, severities())
    # Prometheus needs the start time to recognise a counter that begins above 0.
    expected = series_of_rules() - {"process_start_time_seconds"} | ONLY_IN_CLOUDWATCH
    assert_same(SERIES.findall(json.dumps(alarms)), expected)
    for name, alarm in alarms.items():
        assert alarm["AlarmActions"] == ["Topic"], name


def test_the_cloudwatch_agent_forwards_exactly_the_series_that_are_used():
    parameters = resources("AWS::SSM::Parameter")
    text, _ = parameters["ScrapeConfiguration"]["Value"]
    parameters["ScrapeConfiguration"]["Value"] = text.replace("${Scheme}", "https")
    for name, parameter in parameters.items():
        assert len(parameter["Value"]) < 4000, f"{name} is too large for a standard parameter"
    file = scratch() / "scrape.yaml"
    file.write_text(parameters["ScrapeConfiguration"]["Value"])
    run(promtool(), "check", "config", file)
    [job] = yaml.safe_load(file.read_text())["scrape_configs"]
    [kept] = [step["regex"] for step in job["metric_relabel_configs"] if step["action"] == "keep"]
    assert_same(kept.split("|"), series_of_cloudwatch())

    agent = json.loads(parameters["AgentConfiguration"]["Value"])
    processor = agent["logs"]["metrics_collected"]["prometheus"]["emf_processor"]
    [declaration] = processor["metric_declaration"]
    assert re.search(declaration["label_matcher"], job["job_name"])
    assert all(re.search("|".join(declaration["metric_selectors"]), name) for name in kept.split("|"))
    namespaces = re.findall(r'"Namespace": "(\w+)"', json.dumps(resources("AWS::CloudWatch::Alarm")))
    namespaces += [line[0] for line in dashboard_lines()]
    assert_same(namespaces, [processor["metric_namespace"]])


def test_cloudwatch_tells_a_roll_from_a_broker_that_stays_away():
    def minutes(state, lengths, has_durations=True):
        """One broker after the other is `down` or `unready`, each for a number of minutes."""
        for seconds in (60 * minute for length in lengths for minute in range(length)):
            values = {"klamm_ready": int(state != "unready"), "klamm_peer_up": int(state != "down")}
            if has_durations:
                values["klamm_not_ready_seconds"] = seconds * (state == "unready")
                values["klamm_peer_down_seconds"] = seconds * (state == "down")
            yield values

    for alarm, state, limit in [
        ("BrokerNotReady", "unready", 7),
        ("BrokerNotReady", "down", 7),
        ("BrokerAway", "down", 32),
    ]:
        for each in [1, 2, 4]:
            assert not fires(alarm, minutes(state, [each] * 18)), (alarm, state, each)
        assert fires(alarm, minutes(state, [limit])), (alarm, state)
        assert fires(alarm, minutes(state, [limit - 2], has_durations=False)), (alarm, state)


def test_cloudwatch_reports_a_loss_before_the_first_scrape():
    counters = {"klamm_acknowledged_losses_total": 0, "klamm_unclean_elections_total": 0}
    # The agent drops the first value of a counter, and then sends its increase.
    assert fires("RecordsLost", [{"klamm_recent_loss": 1}, counters | {"klamm_recent_loss": 1}])
    assert not fires("RecordsLost", [{"klamm_recent_loss": 0}, counters | {"klamm_recent_loss": 0}])
    assert fires("RecordsLost", [counters | {"klamm_acknowledged_losses_total": 1}]), "on a host without the gauge"


def test_cloudwatch_compares_the_failures_of_the_relay_with_its_reads():
    def period(**fallbacks):
        requests = {"get": 1000, "put": 500, "delete": 500, "list": 45}
        return {
            "klamm_relay_fallbacks_total": forwarded_sum("klamm_relay_fallbacks_total", "cause", fallbacks),
            "klamm_relay_requests_total": forwarded_sum("klamm_relay_requests_total", "verb", requests),
        }

    for cause in ["write_failed", "read_failed", "late", "buffer_full"]:
        assert fires("RelayUnreliable", [period(**{cause: 101})] * 3), cause
    assert not fires("RelayUnreliable", [period(late=99, too_small=500, route_changed=500)] * 3)
    assert not fires("RelayUnreliable", [period(late=900), period(late=900), period()])
    assert not fires("RelayUnreliable", [{}] * 3), "with a release that has no relay"


def test_cloudwatch_reports_a_stopped_archive_whatever_has_stopped_it():
    for series in ["klamm_archive_unusable", "klamm_archive_failing_partitions"]:
        assert fires("ArchiveFailing", [{series: 1}] * 10), series
        assert not fires("ArchiveFailing", [{series: 1}] * 9 + [{series: 0}]), series


def test_a_failing_relay_does_not_roll_back_a_deployment():
    assert "Relay" not in resources("AWS::CloudWatch::CompositeAlarm")["Unhealthy"]["AlarmRule"]


def test_all_series_are_documented():
    documented = re.findall(r"^\| `(\w+)` \|", (ROOT / "docs/metrics.md").read_text(), re.MULTILINE)
    unknown = (series_of_rules() | series_of_cloudwatch()) - set(documented)
    assert not unknown, f"not in docs/metrics.md: {sorted(unknown)}"


def test_a_real_broker_has_all_series_and_causes_no_alert():
    with installed() as machine:
        # Its own disk, because the free space of the real one is not the test's business.
        machine.run("mount", "-t", "tmpfs", "-o", "size=4g", "tmpfs", "/var/lib/klamm")
        machine.run("systemctl", "start", "klamm")
        machine.run("/usr/bin/klamm", "produce", "orders", stdin="one\n")
        machine.run("/usr/bin/klamm", "consume", "orders", "--group", "billing", "--exit-at-end")
        machine.run("/usr/bin/klamm", "produce", "orders", stdin="two\n")
        eventually("the group's lag is measured", lambda: "\nklamm_group_lag_records{" in machine.get("/metrics"))
        samples = re.findall(r"^(\w+)(?:\{(.*)\})? (\S+)$", machine.get("/metrics"), re.MULTILINE)
    used = series_of_rules() | series_of_cloudwatch()
    expected = {name for name in used - ONLY_IN_CLUSTERS if not name.startswith(ONLY_IN_USE)}
    missing = expected - {name for name, _, _ in samples}
    assert not missing, f"not in /metrics: {sorted(missing)}"
    assert ("klamm_partitions", 'state="offline"', "0") in samples

    # The same scrape for longer than any rule waits.
    target = 'job="klamm",cluster="a",instance="b"'
    series = [
        {"series": f"{name}{{{target},{labels}}}", "values": f"{float(value):f}x40"}
        for name, labels, value in [*samples, ("up", "", "1")]
        if name in used | {"up"}
    ]
    silence = {"expr": "ALERTS", "eval_time": "35m", "exp_samples": []}
    test = {"interval": "1m", "input_series": series, "promql_expr_test": [silence]}
    file = scratch() / "healthy.yml"
    file.write_text(yaml.safe_dump({"rule_files": [str(DEPLOY / "alarms.yml")], "tests": [test]}))
    run(promtool(), "test", "rules", file)


def fires(name, minutes):
    """Evaluates an alarm with an expression. A minute maps series to their values over all brokers.

    At each evaluation, the newest minute has no data yet, so `FILL` fills it.
    """
    alarm = resources("AWS::CloudWatch::Alarm")[name]
    result, *inputs = alarm["Metrics"]
    expression = result["Expression"].replace(" AND ", " and ").replace(" OR ", " or ")
    compare = {"LessThanThreshold": operator.lt, "GreaterThanThreshold": operator.gt}[alarm["ComparisonOperator"]]
    functions = {"IF": lambda test, yes, no: yes if test else no, "FILL": lambda at, gap: gap if at is None else at}

    def breaches(minute):
        values = {each["Id"]: minute.get(each["MetricStat"]["Metric"]["MetricName"]) for each in inputs}
        return compare(eval(expression, functions | values), float(alarm["Threshold"]))

    breached = [breaches(minute) for minute in minutes]
    with_data = int(alarm["EvaluationPeriods"]) - 1
    needed = int(alarm.get("DatapointsToAlarm", alarm["EvaluationPeriods"]))
    return any(sum(breached[max(0, end - with_data) : end]) >= needed for end in range(len(breached) + 1))


def forwarded_sum(name, label, counts):
    """Adds up the series of a metric that the agent does not drop. `counts` has one for each value of the label."""
    text, _ = resources("AWS::SSM::Parameter")["ScrapeConfiguration"]["Value"]
    [job] = yaml.safe_load(text)["scrape_configs"]
    steps = [step for step in job["metric_relabel_configs"] if step["source_labels"] == ["__name__", label]]
    dropped = "|".join(step["regex"] for step in steps if step["action"] == "drop")
    return sum(count for value, count in counts.items() if not re.fullmatch(dropped, f"{name};{value}"))


def promtool():
    """`cargo ci --install` unpacks it instead of installing it."""
    unpacked = ROOT / "target/ci/promtool"
    return unpacked if unpacked.exists() else need("promtool")


def assert_same(left, right):
    left, right = set(left), set(right)
    assert left and left == right, f"only in one of the two: {sorted(left ^ right)}"


def rules():
    return [rule for group in yaml.safe_load((DEPLOY / "alarms.yml").read_text())["groups"] for rule in group["rules"]]


def alerts():
    return {rule["alert"]: rule for rule in rules() if "alert" in rule}


def severities():
    return [(name, alert["labels"]["severity"]) for name, alert in alerts().items()]


def series_of_rules():
    return {name for rule in rules() for name in SERIES.findall(rule["expr"])}


def series_of_cloudwatch():
    in_alarms = SERIES.findall(json.dumps(resources("AWS::CloudWatch::Alarm")))
    return set(in_alarms) | {line[1] for line in dashboard_lines()}


def dashboard_lines():
    widgets = json.loads(resources("AWS::CloudWatch::Dashboard")["Dashboard"]["DashboardBody"])["widgets"]
    return [line for widget in widgets for line in widget["properties"].get("metrics", [])]


def resources(kind):
    """The properties of the template's resources of one type. A function such as `!Ref X` is read as its argument."""
    template = yaml.load((DEPLOY / "watch.yaml").read_text(), yaml.BaseLoader)
    return {
        name: resource["Properties"] for name, resource in template["Resources"].items() if resource["Type"] == kind
    }
