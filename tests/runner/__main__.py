"""For tests in Rust: `python3 tests/runner REQUIREMENTS` prints the path of a Python with the file's packages."""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
from runner import install

print(install.python(Path(sys.argv[1])))
