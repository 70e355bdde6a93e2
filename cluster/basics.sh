# Sourced by every script here first. macOS comes with bash 3.2 and without timeout.
# shellcheck shell=bash
print_error() { # print_error WHAT REMEDY...
  printf 'error: %s\n' "$1"
  [ $# -lt 2 ] || printf '  %s\n' "${@:2}"
}
fail() { print_error "$@" >&2; exit 2; }
case $(uname -s) in MINGW* | MSYS* | CYGWIN*)
  fail "PGHC does not run on Windows outside WSL2" "Run it in WSL2 (wsl --install), or with the two Docker commands of docs/install.md." ;;
esac

has_tools() { [ "${BASH_VERSINFO[0]}" -ge 5 ] && type timeout realpath sha256sum >/dev/null 2>&1; }

# Without bash 5 and GNU's coreutils, the script begins again with those of conda-forge. Until then it must suit bash 3.2
need_tools() { # need_tools ARGUMENT...: the script's own
  local checkout tools remedy="Or install them yourself. macOS: brew install bash coreutils"
  if has_tools; then return; fi
  checkout=$(dirname "${BASH_SOURCE[0]}")/..
  tools=$(CDPATH='' cd "$checkout" && scripts/install/venv.sh run >&2 && .venv/bin/python -m pghc.host.programs.conda bash 'bash>=5' coreutils) ||
    fail "bash 5 and GNU's coreutils are needed, and could not be fetched" "The reason is in the lines above. $remedy"
  [[ -x $tools/bash && ! $BASH -ef $tools/bash ]] || fail "programs are missing in $tools" "Delete ${tools%/*}, and try again. $remedy"
  export PATH=$tools:$PATH
  exec "$tools/bash" "$0" "$@"
}

bounded() { # bounded SECONDS COMMAND...
  if command -v timeout >/dev/null; then timeout --foreground "$@"; return; fi
  ( # for the checks before `need_tools`
    end=$((SECONDS + $1))
    "${@:2}" &
    trap 'kill -KILL $!; exit 130' INT TERM HUP # a command in the background ignores Ctrl-C
    while kill -0 $! 2>/dev/null; do
      [ $SECONDS -lt $end ] || kill -KILL $!
      sleep 0.1
    done
    wait $!
  )
}

export KUBERC=off # a user's ~/.kube/kuberc may change what kubectl does: with `delete --interactive` it deletes nothing here

# BuildKit needs Docker's plugin buildx, which Debian's packages lack. Without it, the deprecated builder is the only one.
# An attestation would add a second platform to each image, which the nodes have no use for.
choose_builder() {
  export DOCKER_BUILDKIT=0 BUILDX_NO_DEFAULT_ATTESTATIONS=1
  if timeout 20 docker buildx version >/dev/null 2>&1; then DOCKER_BUILDKIT=1; fi
}

# The scripts overwrite and delete files in their directories, so they use only a directory that is new, empty or marked as theirs.
claim() { # claim DIRECTORY VARIABLE: VARIABLE is the setting that chose the directory
  [ -e "$1/.made-by-pghc" ] || [ ! "$(ls -A "$1" 2>/dev/null)" ] ||
    fail "$1 holds files that PGHC has not made; nothing was changed" "Set $2 to a new directory."
  { mkdir -p "$1" && touch "$1/.made-by-pghc"; } 2>/dev/null || fail "$1 cannot be written" "Set $2 to a directory of your own."
}
