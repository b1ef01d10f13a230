"""pip's build backend: maturin, once the blocking client is generated."""

import os

from generate_blocking import generate
from maturin import *  # type: ignore[import-untyped, import-not-found, unused-ignore] # noqa: F403

os.environ["MATURIN_NO_MISSING_BUILD_BACKEND_WARNING"] = "1"
generate()
