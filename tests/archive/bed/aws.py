"""The parts of AWS that moto simulates: Glue, and an S3 that accepts any credentials and records its requests."""

import json
import sys
import urllib.parse
from collections.abc import Iterator
from pathlib import Path

from harness.process import Process, free_port
from harness.store import ACCESS_KEY, BUCKET, SECRET_KEY, client_at

# Broker settings with credentials.
KEYS = {"klamm_archive_s3_access_key_id": ACCESS_KEY, "klamm_archive_s3_secret_access_key": SECRET_KEY}


class Aws:
    """A server with an empty bucket."""

    def __init__(self, directory):
        port = free_port()
        self.endpoint = f"127.0.0.1:{port}"
        self.url = f"http://{self.endpoint}"
        self._requests = directory / "aws-requests"
        environment = {"MOTO_ENABLE_RECORDING": "yes", "MOTO_RECORDER_FILEPATH": str(self._requests)}
        words = [sys.executable, "-m", "moto.server", "-H", "127.0.0.1", "-p", port]
        self._process = Process(words, directory / "aws.log", env=environment)
        self._process.wait_for(port)
        self.client("s3").create_bucket(Bucket=BUCKET)

    def kill(self):
        self._process.kill()

    def client(self, service):
        """Creates a boto3 client for a service."""
        return client_at(self.url, service)

    def settings(self):
        """Broker settings without credentials."""
        return {"klamm.archive.url": f"s3://{BUCKET}/klamm", "klamm.archive.s3.endpoint": self.url}

    def upload(self, folder):
        """Puts the files of a folder into the bucket."""
        client = self.client("s3")
        for file in filter(Path.is_file, folder.rglob("*")):
            client.put_object(Bucket=BUCKET, Key=str(file.relative_to(folder)), Body=file.read_bytes())

    def download(self, folder):
        client = self.client("s3")
        for key in client.get_paginator("list_objects_v2").paginate(Bucket=BUCKET).search("Contents[].Key"):
            (folder / key).parent.mkdir(parents=True, exist_ok=True)
            (folder / key).write_bytes(client.get_object(Bucket=BUCKET, Key=key)["Body"].read())

    def requests(self, path):
        """Returns the headers of all requests whose path begins with `path`, with their names in lower case."""
        requests = recorded_requests(self._requests.read_text())
        return [
            {name.lower(): value for name, value in request["headers"].items()}
            for request in requests
            if urllib.parse.urlsplit(request["url"]).path.startswith(path)
        ]


def recorded_requests(recording: str) -> Iterator[dict]:
    """moto's threads write a request and its line feed separately, so one line may have several requests."""
    decoder = json.JSONDecoder()
    # The text after the last line feed may be a request that is still being written.
    *lines, _unfinished = recording.split("\n")
    for line in lines:
        position = 0
        while position < len(line):
            request, position = decoder.raw_decode(line, position)
            yield request
