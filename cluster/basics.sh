# Sourced by every script here before any syntax that an old bash would reject. macOS comes with bash 3.2 and without timeout.
# shellcheck shell=bash
fail() { # fail WHAT REMEDY...
  printf 'error: %s\n' "$1" >&2
  [ $# -lt 2 ] || printf '  %s\n' "${@:2}" >&2
  exit 2
}
case $(uname -s) in MINGW* | MSYS* | CYGWIN*)
  fail "PGHC does not run on Windows outside WSL2" "Run it in WSL2 (wsl --install), or with the two Docker commands of README.md." ;;
esac
if [ "${BASH_VERSINFO[0]}" -lt 5 ] || ! command -v timeout >/dev/null; then
  fail "bash 5 (this is $BASH_VERSION) and timeout are needed" "macOS: brew install bash coreutils"
fi

export KUBERC=off # a user's ~/.kube/kuberc may change what kubectl does: with `delete --interactive` it deletes nothing here

# BuildKit needs Docker's plugin buildx, which Debian's packages lack. Without it, the deprecated builder is the only one.
# An attestation would add a second platform to each image, which the nodes have no use for.
choose_builder() {
  export DOCKER_BUILDKIT=0 BUILDX_NO_DEFAULT_ATTESTATIONS=1
  if timeout 20 docker buildx version >/dev/null 2>&1; then DOCKER_BUILDKIT=1; fi
}

# The scripts overwrite and delete files in their directories, so they use only a directory that is new, empty or marked as theirs.
# Earlier versions left no mark: their directories are known by one of the FILES.
claim() { # claim DIRECTORY VARIABLE FILES...: VARIABLE is the setting that chose the directory
  local file ours=
  for file in .made-by-pghc "${@:3}"; do [ ! -e "$1/$file" ] || ours=yes; done
  [ "$ours" ] || [ ! "$(ls -A "$1" 2>/dev/null)" ] ||
    fail "$1 holds files that PGHC has not made; nothing was changed" "Set $2 to a new directory."
  { mkdir -p "$1" && touch "$1/.made-by-pghc"; } 2>/dev/null || fail "$1 cannot be written" "Set $2 to a directory of your own."
}
