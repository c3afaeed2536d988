"""The real AWS command line, without its second of start-up time for each call.

command_line.py serve SOCKET       loads it once, and forks for each call
command_line.py SOCKET ARGUMENT…   runs a call there, with this process's environment and standard streams
"""

import _socket
import marshal
import os
import sys

SERVICES = [
    "autoscaling",
    "cloudformation",
    "cloudwatch",
    "ec2",
    "ecr",
    "ecs",
    "iam",
    "route53",
    "s3",
    "secretsmanager",
    "ssm",
]


def load():
    """Imports are in the functions, so that a call does not pay for those of the server."""
    import contextlib
    import gc

    from awscli.clidriver import create_clidriver

    # awscli has its own copy of botocore, and registers it under this name.
    from botocore import xform_name
    from botocore.exceptions import DataNotFoundError

    driver = create_clidriver()
    loader = driver.session.get_component("data_loader")
    # Each of these calls fills a cache.
    for service in SERVICES:
        for operation in driver.session.get_service_model(service).operation_names:
            xform_name(operation)
            xform_name(operation, "-")
        for kind in ["paginators-1", "waiters-2"]:
            with contextlib.suppress(DataNotFoundError):
                loader.load_service_model(service, kind, driver.session.get_service_model(service).api_version)
        loader.load_service_model(service, "endpoint-rule-set-1", api_version=None)
    driver.session.get_available_services()
    loader.load_data_with_path("endpoints")
    gc.disable()
    return driver


def serve(path):
    import signal
    import socket

    driver = load()
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as listener:
        listener.bind(f"{path}.new")
        listener.listen(64)
        # The socket appears when it accepts calls. pathlib would slow down the start of each call.
        os.rename(f"{path}.new", path)  # noqa: PTH104
        while True:
            with listener.accept()[0] as connection:
                if os.fork() == 0:
                    try:
                        connection.send(bytes([execute(driver, connection)]))
                    finally:
                        os._exit(0)


def execute(driver, connection):
    import socket

    request, streams, _, _ = socket.recv_fds(connection, 1 << 17, 3)
    arguments, environment = marshal.loads(request)
    for number, stream in enumerate(streams):
        os.dup2(stream, number)
    os.environ.clear()
    os.environ.update(environment)
    try:
        return driver.main(arguments)
    except SystemExit as error:
        return error.code
    finally:
        sys.stdout.flush()
        sys.stderr.flush()


def call(path, arguments):
    # Importing `socket` would take longer than the rest of this process.
    connection = _socket.socket(_socket.AF_UNIX, _socket.SOCK_SEQPACKET)
    connection.connect(path)
    streams = b"".join(number.to_bytes(4, sys.byteorder) for number in range(3))
    request = marshal.dumps((arguments, dict(os.environ)))
    connection.sendmsg([request], [(_socket.SOL_SOCKET, _socket.SCM_RIGHTS, streams)])
    return (connection.recv(1) or b"\xff")[0]


if __name__ == "__main__":
    sys.exit(serve(sys.argv[2]) if sys.argv[1] == "serve" else call(sys.argv[1], sys.argv[2:]))
