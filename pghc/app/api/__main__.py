"""``python -m pghc.app.api FILE`` starts a node. Backends write its view, host and port to FILE (mode 0600)."""

import json
import sys
from pathlib import Path

from pghc.app.api.server import serve
from pghc.app.api.settings import Settings
from pghc.topology import View

if __name__ == "__main__":
    orders = json.loads(Path(sys.argv[1]).read_text())
    serve(View.from_dict(orders["view"]), Settings.from_environment(host=orders["host"], port=orders["port"]))
