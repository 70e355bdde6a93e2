# Finds or fetches a Python that is new enough, and a pip for it. venv.sh and clean.sh source it.
# macOS comes with Python 3.9, and Ubuntu 22.04 with 3.10 and without pip.
# shellcheck shell=sh disable=SC2154  # venv.sh sets scratch

# A distribution may ship a release candidate
new_enough() { "$1" -c 'import sys; sys.exit(sys.version_info < (3, 15, 0, "final"))' 2>/dev/null; }
can_fetch() { "$1" -c 'import sys; sys.exit(sys.version_info < (3, 9))' 2>/dev/null; }

# Where venv.sh has made the environment, or nothing if it is the user's own. Its programs contain that path
made_in() { sed -n 's/^command = .* -m venv --without-pip --clear //p' "$venv/pyvenv.cfg" 2>/dev/null || true; }

say_how_to_reach_pypi() {
    say "If pip reached no package index, set HTTPS_PROXY to the address of your proxy, or PIP_INDEX_URL to that of a mirror."
    say "If it refused a certificate, set PIP_CERT to the file with your organisation's certificates."
}

choose_python() { # sets python: one that is new enough, or else one that can fetch it
    if [ -f "${PYTHON:-}" ]; then
        set -- "$PYTHON"
    elif [ "${PYTHON:-}" ]; then
        # shellcheck disable=SC2086  # it may name several
        set -- $PYTHON
    else
        set -- python3 python3.15 "${HOME:-}/miniforge3/bin/python3" python3.14 python3.13 python3.12 python3.11 python3.10 python3.9
    fi
    for fits in new_enough can_fetch; do
        for candidate; do
            if $fits "$candidate"; then
                python=$(command -v "$candidate")
                # An activated .venv may be the one that has to be made again
                case $python in "$venv"/*) python=$("$python" -c 'import os, sys; print(os.path.realpath(sys.executable))') ;; esac
                return
            fi
        done
    done
    say "PGHC needs Python 3.9 or later; $1 is $( ("$1" --version) 2>/dev/null || echo 'not installed')."
    say "Install it with \`xcode-select --install\` on a Mac, or \`sudo apt-get install python3\` on Debian and Ubuntu."
    say "Or name one that you have, by adding PYTHON=/path/to/python3 to your make command."
    exit 2
}

# Needs no root. A new system has no lists of packages, or outdated ones, and then gets its own in the scratch directory
unpack_from_apt() ( # unpack_from_apt PACKAGE...
    mkdir -p "$scratch/apt/lists/partial" && cd "$scratch/apt" || exit
    with_new_lists() { apt-get -o Dir::State::Lists="$PWD/lists" -o Dir::Cache="$PWD" "$@"; }
    apt-get download "$@" || { with_new_lists update; with_new_lists download "$@"; } || exit
    for package in ./*.deb; do dpkg -x "$package" .; done
)

wheel_in() { ls "$1/$2"-*.whl 2>/dev/null | tail -n 1; } # wheel_in DIRECTORY PACKAGE

find_pip_wheel() { # find_pip_wheel PYTHON: sets pip_wheel to the interpreter's own, or the system's, or one from apt
    for wheels in "$("$1" -c 'import ensurepip; print(ensurepip.__path__[0])' 2>/dev/null)/_bundled" \
        "$("$1" -c 'import sysconfig; print(sysconfig.get_config_var("WHEEL_PKG_DIR"))')" /usr/share/python-wheels; do
        pip_wheel=$(wheel_in "$wheels" pip)
        [ -z "$pip_wheel" ] || return 0
    done
    if command -v apt-get >/dev/null; then
        say "This Python has no pip. Using the one in the system's package python3-pip-whl."
        unpack_from_apt python3-pip-whl python3-setuptools-whl >/dev/null 2>&1 || true
        pip_wheel=$(wheel_in "$scratch/apt/usr/share/python-wheels" pip)
        [ -z "$pip_wheel" ] || return 0
    fi
    say "This Python cannot install packages: it has neither pip nor ensurepip."
    say "On Debian and Ubuntu run: sudo apt-get update && sudo apt-get install python3-venv"
    exit 2
}

old_pip() { # the pip of $python, or else that of $pip_wheel
    if [ -z "$pip_wheel" ]; then
        "$python" -m pip "$@"
    elif "$python" "$pip_wheel/pip" --version >/dev/null 2>&1; then
        "$python" "$pip_wheel/pip" "$@"
    else # Ubuntu 22.04's pip needs distutils, which its Python may lack. setuptools has a copy
        PYTHONPATH=$pip_wheel:$(wheel_in "${pip_wheel%/*}" setuptools) SETUPTOOLS_USE_DISTUTILS=local \
            "$python" -c 'import runpy, setuptools; runpy.run_module("pip", run_name="__main__")' "$@"
    fi
}

systems_certificates() { ls /etc/ssl/certs/ca-certificates.crt 2>/dev/null || true; } # on a Mac, a new pip asks the keychain

install_rattler() ( # into the scratch directory
    export PIP_REQUIRE_VIRTUALENV=0 PIP_ROOT_USER_ACTION=ignore
    if [ -z "${REQUESTS_CA_BUNDLE:-}${CURL_CA_BUNDLE:-}" ] && ! (export PIP_QUIET=0; old_pip config list) | grep '\.cert=' >/dev/null; then
        export PIP_CERT="${SSL_CERT_FILE:-$(systems_certificates)}" # an old pip trusts only its own list
    fi
    if ! old_pip install --quiet --no-deps --no-compile --only-binary :all: --require-hashes --target "$scratch/rattler" \
        --requirement requirements/python.txt; then
        say "py-rattler, which fetches the new Python, could not be installed. The lines above say why."
        say_how_to_reach_pypi
        exit 2
    fi
)

fetch_python() { # sets python to conda-forge's, which the old $python installs into the cache, once
    # Not in conda/, which users delete to get newer servers
    pythons=${XDG_CACHE_HOME:-$HOME/.cache}/pghc/python
    [ "$(id -u)" != 0 ] || pythons=/var/cache/pghc/python
    if ! { mkdir -p "$pythons" && touch "$pythons/lock"; }; then
        say "The cache $pythons cannot be written. Set XDG_CACHE_HOME to a directory that you can write to."
        exit 2
    fi
    # Machines may share a home, and the programs contain their own path
    pythons=$(cd "$pythons" && pwd)
    version=3.15
    fetched=$pythons/$version-$(uname -s)-$(uname -m)-$(printf %s "$pythons" | cksum | cut -d ' ' -f 1)
    exec 8>>"$pythons/lock"
    "$python" scripts/install/wait_for_lock.py "fetches Python" <&8
    if ! "$fetched/bin/python3" -c 'import sqlite3, ssl, venv' 2>/dev/null; then
        say "$("$python" --version) is too old, so Python $version is fetched from conda-forge into $pythons (70 MB, once)."
        pip_wheel=
        "$python" -m pip --version >/dev/null 2>&1 || find_pip_wheel "$python"
        install_rattler
        PYTHONPATH=$scratch/rattler "$python" scripts/install/fetch_python.py "$version" "$fetched" "$(systems_certificates)"
    fi
    exec 8>&-
    python=$fetched/bin/python3
}
