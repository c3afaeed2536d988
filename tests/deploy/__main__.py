"""The tests of `tests/deploy/aws` and `tests/deploy/packages` together. Each folder also runs by itself."""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
from runner import suite

suite.main(__doc__, Path(__file__).with_name("aws"), Path(__file__).with_name("packages"))
