"""``python -m blackstart``."""

import os
import sys

# ``python -m`` puts the working directory first, where its files would shadow installed modules.
if not sys.flags.safe_path and sys.path[0] == os.getcwd():  # noqa: PTH109 - pathlib may be shadowed
    del sys.path[0]

from blackstart.cli.main import main
from blackstart.runtime.signals import end_with_parent

end_with_parent()
main()
