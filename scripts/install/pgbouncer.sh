#!/bin/sh
# Installs Debian's or Ubuntu's PgBouncer for tests/integration/core/test_poolers.py. Without root or apt-get it only prints
# a note, and those tests are skipped. It takes only the program, because the package would start a service.
set -eu
PATH=$PATH:/usr/sbin
if command -v pgbouncer >/dev/null; then exit 0; fi
if ! command -v apt-get >/dev/null || [ "$(id -u)" != 0 ]; then
    echo "PgBouncer is not installed, and this script needs root and apt-get. Its tests will be skipped." >&2
    exit 0
fi
export DEBIAN_FRONTEND=noninteractive
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
chmod 777 "$folder" # apt-get downloads as another user
cd "$folder"
apt-get update -qq
apt-cache depends pgbouncer | sed -n 's/^ *Depends: \(lib.*\)/\1/p' |
    xargs apt-get install -y -qq --no-install-recommends --no-upgrade >/dev/null
apt-get download -qq pgbouncer
dpkg-deb --extract pgbouncer_*.deb .
install usr/sbin/pgbouncer /usr/local/bin/
