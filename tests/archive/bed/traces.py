"""Searches files for a value that was erased, with Parquet and Avro decoded."""

import io

import fastavro
import pyarrow
import pyarrow.parquet


def files_with(texts, *folders):
    """Returns the files that have one of the texts. Producers must not compress, so that logs have them as they are."""
    found = []
    for file in (file for folder in folders for file in folder.rglob("*")):
        try:
            content = file.read_bytes()
        except FileNotFoundError, IsADirectoryError:
            continue
        if any(text.encode() in form for form in [content, decoded(content)] for text in texts):
            found.append(file)
    return found


def decoded(content):
    if content.startswith(b"PAR1") and content.endswith(b"PAR1"):
        table = pyarrow.parquet.ParquetFile(io.BytesIO(content)).read()
        # Arrow's own format has each text as it is.
        output = io.BytesIO()
        with pyarrow.ipc.new_stream(output, table.schema) as writer:
            writer.write_table(table)
        return output.getvalue()
    if content.startswith(b"Obj\x01"):
        return repr(list(fastavro.reader(io.BytesIO(content)))).encode()
    return b""
