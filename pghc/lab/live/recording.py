"""A history as one HTML file that plays in a browser, without a server and without other files."""

import gzip
from base64 import b64encode
from pathlib import Path

from msgspec.json import encode

from pghc.lab.live.bundle import script, style
from pghc.lab.live.saved import load_saved

_PAGE = """\
<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; script-src 'unsafe-inline'; \
style-src 'unsafe-inline'; img-src data:">
<title>PGHC: a recording</title>
<link rel="icon" href="data:,">
<style>
%(style)s
</style>
</head>
<body class="pghc-page">
<main id="pghc-recording"></main>
<script type="module">
%(script)s
const bytes = Uint8Array.from(atob("%(kept)s"), (each) => each.charCodeAt(0));
const unpacked = new Blob([bytes]).stream().pipeThrough(new DecompressionStream("gzip"));
const kept = await new Response(unpacked).json();
play(document.getElementById("pghc-recording"), kept.view, kept.events);
</script>
</body>
</html>
"""


def recording(path: Path) -> str:
    """The history in ``path`` as HTML. Raises `BadInput` if the file is not a history."""
    view, stream = load_saved(path)
    _, events = stream.since(0)
    kept = b'{"view":' + encode(view) + b',"events":[' + events + b"]}"
    return _PAGE % {
        "style": style(),
        "script": script(),
        "kept": b64encode(gzip.compress(kept, mtime=0)).decode(),
    }
