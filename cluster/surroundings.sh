# Sourced first by the scripts here: of the caller's environment counts what is listed, and nothing else reaches docker, kind,
# kubectl, pip or Go.
# shellcheck shell=bash
for one in $(compgen -A function); do unset -f "$one"; done # exported ones go before programs
. "$(dirname "${BASH_SOURCE[0]}")/basics.sh"
meant='PATH|HOME|USER|LOGNAME|TERM|TMPDIR|XDG_*|PGHC_*'                           # where programs and files are; our own
meant+='|DOCKER_HOST|DOCKER_CONTEXT|DOCKER_CONFIG|DOCKER_CERT_PATH|DOCKER_TLS_VERIFY' # which engine
meant+='|DOCKER_AUTH_CONFIG|REMOTE_CONTAINERS_IPC|DBUS_SESSION_BUS_ADDRESS|DISPLAY|WSL*' # Docker's credential helpers: of the desktop,
meant+='|GNUPGHOME|GPG_TTY|PASSWORD_STORE_*|AWS_*|AZURE_*|CLOUDSDK_*|GOOGLE_APPLICATION_CREDENTIALS' # of `pass`, and of the clouds
meant+='|*_proxy|*_PROXY|SSL_CERT_*|*_CA_BUNDLE|PIP_*|PYTHON'                     # how packages are fetched here
meant+='|GOPROXY|GOPRIVATE|GONOPROXY|GONOSUMDB|GOSUMDB|GOPATH|GOCACHE|GOMODCACHE'
shopt -s extglob # bash 3.2 needs it for @(...)
for one in $(compgen -e); do
  # shellcheck disable=SC2053  # a pattern; basics.sh has set KUBERC
  if [[ $one != @($meant|KUBERC) ]]; then unset -v "$one" 2>/dev/null || export -n "${one?}"; fi
done
unset one meant CDPATH
export LC_ALL=C
export PGHC_CACHE=${PGHC_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/pghc}
[[ $PGHC_CACHE == /* ]] || PGHC_CACHE=$(pwd)/$PGHC_CACHE # the scripts change their directory
umask 022 # what is copied into an image is read there by another user
