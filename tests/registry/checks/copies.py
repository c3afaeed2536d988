"""`klamm schema copy` keeps ids and versions, wherever it is interrupted."""

import base64
import http.server
import itertools
import json
import threading
import urllib.parse

from api import SCHEMA_NOT_FOUND, Refused, labelled, refusal
from sites import Testbed

EVERYTHING = "/schemas?deleted=true&subjectPrefix=:*:"


def serve(bed, respond):
    """Starts a web server, and returns its address. `respond` returns a status and a body, or None to hang up."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            if response := respond(self, json.loads(body or "null")):
                status, answer = response
                self.send_response(status)
                self.end_headers()
                self.wfile.write(json.dumps(answer).encode())

        do_POST = do_PUT = do_DELETE = do_GET  # noqa: N815

        def log_message(self, *_):
            pass

    server = bed.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    bed.callback(server.shutdown)
    return f"127.0.0.1:{server.server_port}"


def fill(source):
    """Uses the ids 1 to 6 in the default context, and 1 in another."""
    source.register("orders", "first")
    source.register("orders", "second")
    source.register("same%2Fid", "second")
    source.register("part", "part")
    for subject, referenced in [("whole", "part"), (":.test:orders", ":.:same/id")]:
        references = [{"name": "Event", "subject": referenced, "version": 1}]
        source.request("POST", f"/subjects/{subject}/versions", {"schema": '["Event"]', "references": references})
    body = {"schemaType": "PROTOBUF", "schema": "message M {}", "metadata": {"properties": {"owner": "shop"}}}
    source.request("POST", "/subjects/frozen/versions", body)
    source.register("gone", "gone")
    for path in ["orders/versions/1", "whole", "part", "gone", "gone?permanent=true"]:
        source.request("DELETE", f"/subjects/{path}")
    source.request("PUT", "/config", {"compatibility": "FULL"})
    source.request("PUT", "/config/:.test:", {"compatibility": "FORWARD"})
    source.request("PUT", "/config/frozen", {"compatibility": "NONE", "normalize": True})
    source.request("PUT", "/mode/frozen", {"mode": "READONLY"})


def assert_same(source, target):
    settings = ["/config", "/config/:.test:", "/config/frozen", "/mode/frozen"]
    for path in [EVERYTHING, "/schemas?subjectPrefix=:*:", *settings]:
        assert target.get(path) == source.get(path), path
    for subject in ["orders", "same%2Fid", "part", "whole", ":.test:orders", "klamm-copy-placeholder"]:
        assert refusal(target.get, f"/mode/{subject}").status == 404
    assert refusal(target.get, "/mode/klamm-copy-reserved").status == 404
    assert refusal(target.get, "/schemas/ids/6").code == SCHEMA_NOT_FOUND


def test_a_copy_is_repeated_until_the_registries_conflict():
    with Testbed() as bed:
        source = bed.site(1).endpoint()
        site = bed.site(1)
        target = site.endpoint()
        fill(source)
        copy = ["schema", "copy", "--from", source.url]
        assert "reserve the ids up to 6" in site.klamm(*copy, "--dry-run")
        assert "keep their contexts" in site.try_klamm(*copy, "--registry", f"{target.url}/contexts/.old").stderr
        assert target.get(EVERYTHING) == []
        assert site.klamm(*copy) == "7 versions copied, 7 verified\n"
        assert_same(source, target)
        assert site.klamm(*copy, "--dry-run") == "nothing to copy\n"

        site.klamm("schema", "mode", "--set", "readonly")
        source.register("orders", "third")
        source.request("PUT", "/config", {"compatibility": "FULL_TRANSITIVE"})
        source.request("DELETE", "/subjects/orders/versions/2")
        assert site.klamm(*copy) == "1 version copied, 8 verified\n"
        assert_same(source, target)
        assert target.get("/mode")["mode"] == "READONLY"
        site.klamm("schema", "mode", "--set", "readwrite")

        assert target.register("here", "here") == source.register("there", "there")
        source.register("orders", "fourth")
        before = target.get(EVERYTHING)
        done = site.try_klamm(*copy)
        assert done.returncode == 1 and "id 8 is version 1 of there" in done.stderr, done
        assert target.get(EVERYTHING) == before


def test_a_copy_does_not_reuse_the_ids_of_deleted_schemas():
    for subject in ["orders", ":.test:orders"]:
        with Testbed() as bed:
            source = bed.site(1).endpoint()
            site = bed.site(1)
            target = site.endpoint()
            assert source.register(subject, "copied") == target.register(subject, "deleted")
            for query in ["", "?permanent=true"]:
                target.request("DELETE", f"/subjects/{subject}{query}")
            copy = ["schema", "copy", "--from", source.url]
            done = site.try_klamm(*copy)
            assert done.returncode == 1 and "--reuse-ids" in done.stderr, done
            assert target.get(EVERYTHING) == []
            assert site.klamm(*copy, "--reuse-ids") == "1 version copied, 1 verified\n"


def test_a_copy_continues_after_losing_its_target_at_any_write():
    with Testbed() as bed:
        source = bed.site(1).endpoint()
        fill(source)
        source.request("PUT", "/mode", {"mode": "READONLY"})
        for writes in itertools.count(1):
            site = bed.site(1)
            target = site.endpoint()
            copy = ["schema", "copy", "--from", source.url]
            done = site.try_klamm(*copy, "--registry", serve(bed, forwarding(target, writes)))
            if done.returncode == 0:
                break
            assert done.returncode == 3, done
            if "orders" in target.get("/subjects"):
                assert target.get("/schemas/ids/1?fetchMaxId=true&subject=orders")["maxId"] == 6
            site.klamm(*copy)
            assert_same(source, target)
            assert target.register("orders", "new") == 7
            site.kill()
        assert writes > 20
        return f"{writes - 1} interruptions"


def forwarding(target, writes):
    """Forwards requests up to this number of writes, and loses the response to the last one."""

    def respond(request, body):
        nonlocal writes
        if writes == 0:
            return None
        writes -= request.command != "GET"
        try:
            response = 200, target.request(request.command, request.path, body)
        except Refused as error:
            response = error.status, {"error_code": error.code, "message": error.message}
        return response if writes else None

    return respond


def test_an_old_registry_is_copied_except_for_what_klamm_refuses():
    # No contexts, modes, GUIDs or highest id; another spelling of schemas; and one subject in each page.
    text = json.dumps(json.loads(labelled("old")), sort_keys=True)
    routes = {
        "/config": {"compatibilityLevel": "FULL", "validateFields": True},
        "/subjects/broken/versions": [1],
        "/subjects/broken/versions/1": {"subject": "broken", "version": 1, "id": 100_002, "schema": "{"},
        "/subjects/old/versions": [3],
        "/subjects/old/versions/3": {"subject": "old", "version": 3, "id": 100_001, "schema": text, "references": None},
    }
    logins = []

    def respond(request, _):
        assert request.command == "GET"
        login = base64.b64decode(request.headers.get("Authorization", "").removeprefix("Basic ")).decode()
        logins.append(login)
        if login != "key:se/cret+":
            return 401, {"error_code": 401, "message": f"{login} is wrong"}
        if len(logins) == 5:
            return 429, {}
        url = urllib.parse.urlsplit(request.path)
        if url.path == "/subjects":
            return 200, ["broken", "old"][int(urllib.parse.parse_qs(url.query)["offset"][0]) :][:1]
        return (200, routes[url.path]) if url.path in routes else (404, "no such page")

    with Testbed() as bed:
        site = bed.site(1)
        address = serve(bed, respond)
        site.try_klamm("schema", "copy", "--from", address, "-Xbasic.auth.user.info=target:other")
        assert logins == [""]
        done = site.try_klamm("schema", "copy", "--from", f"http://key:wrong/cret@{address}")
        assert done.returncode == 1 and "--from-config" in done.stderr and "cret" not in done.stderr, done

        file = bed.directory / "old.properties"
        file.write_text(f"schema.registry.url=http://{address}\nbasic.auth.user.info=key:se/cret+")
        done = site.try_klamm("schema", "copy", "--from-config", file, "--output", "json")
        assert done.returncode == 4 and "cret" not in done.stderr, done
        assert json.loads(done.stdout)["differences"] == [
            "not done: import version 1 of broken with id 100002",
            "not done: set validateFields of the default context to true",
        ]
        target = site.endpoint()
        assert target.get("/subjects/old/versions/3")["schema"] == target.get("/schemas/ids/100001")["schema"] == text
        assert target.get("/config")["compatibilityLevel"] == "FULL"
        assert target.register("here", "new") == 100_003

        # The refused schema keeps its id for a later run. The next id is not the source's, even after its deletion.
        assert site.try_klamm("schema", "copy", "--from-config", file).returncode == 4
        for query in ["", "?permanent=true"]:
            target.request("DELETE", f"/subjects/here{query}")
        routes["/subjects/broken/versions/1"]["id"] = 100_003
        assert "--reuse-ids" in site.try_klamm("schema", "copy", "--from-config", file).stderr
