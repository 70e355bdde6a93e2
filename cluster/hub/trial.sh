#!/usr/bin/env bash
# Start a trial JupyterHub on loopback, with one container per student. Ctrl-C stops the hub and all containers.
# The students' volumes stay, and so do the hub's password and database. docs/lab/class.md leads on to a real class.
# Arguments go to jupyterhub.
. "$(dirname "$0")/../basics.sh"
[ "$(uname)" = Linux ] || fail "this hub needs Linux, where it can reach the containers' network" "For one student, run the image itself: see docs/install.md."
need_tools "$@"
login_variables=() # common.sh removes them from the environment, and only the hub gets them back
for variable in $(compgen -e); do
  case $variable in OAUTH* | JUPYTERHUB_* | *_CLIENT_ID | *_CLIENT_SECRET) login_variables+=("$variable=${!variable}") ;; esac
done
. "$(dirname "$0")/../common.sh"
export PGHC_HUB_NAME=${PGHC_HUB_NAME:-pghc-class} PGHC_HUB_PORT=${PGHC_HUB_PORT:-8000} PGHC_IMAGE=${PGHC_IMAGE:-pghc-lab}
[[ $PGHC_HUB_NAME =~ ^[a-z0-9][a-z0-9-]{0,40}$ ]] || fail "the name $PGHC_HUB_NAME must be of a-z, 0-9 and hyphens" "Change PGHC_HUB_NAME."
state=${XDG_STATE_HOME:-$HOME/.local/state}/pghc-hub/$PGHC_HUB_NAME
mark=pghc.hub=$PGHC_HUB_NAME

# The containers and the proxy must end with the hub, even a killed one. Standard input is a pipe that closes with this script
remove_all() {
  trap '' INT TERM HUP
  local hub='' containers
  read -r hub && read -r _
  kill -- "-$hub" 2>/dev/null || true
  for _ in {1..150}; do
    kill -0 -- "-$hub" 2>/dev/null || break
    sleep 0.2
  done
  kill -KILL -- "-$hub" 2>/dev/null || true
  if is "$(cat proxy.pid 2>/dev/null || echo none)" configurable-http-proxy; then kill "$(cat proxy.pid)"; fi
  for _ in {1..30}; do # Docker refuses to remove a container whose removal the hub has begun
    mapfile -t containers < <(bounded 20 docker ps --all --quiet --filter "label=$mark")
    [ ${#containers[@]} != 0 ] || break
    bounded 120 docker rm --force "${containers[@]}" >/dev/null 2>&1 || sleep 1
  done
  bounded 20 docker network rm "$PGHC_HUB_NAME" >/dev/null
}

need_docker
claim "$state" XDG_STATE_HOME
cd "$state"
exec {lock}> lock
flock --nonblock $lock || fail "the hub $PGHC_HUB_NAME runs already" "Stop it with Ctrl-C, or set PGHC_HUB_NAME and PGHC_HUB_PORT for a second one."
bounded 20 docker image inspect "$PGHC_IMAGE" >/dev/null 2>&1 || "$here/hub/image.sh"
"$root/scripts/install/venv.sh" hub
proxy=$(cd "$root" && .venv-hub/bin/python -m pghc.host.programs.conda proxy 'configurable-http-proxy>=5')

umask 077
[ -s password ] || "$root/.venv-hub/bin/python" -c 'import secrets; print(secrets.token_urlsafe(15))' > password
if [ ! "$(bounded 20 docker network ls --quiet --filter "label=$mark")" ]; then
  # The containers reach neither the internet nor each other
  bounded 20 docker network create --internal --label "$mark" --opt com.docker.network.bridge.enable_icc=false "$PGHC_HUB_NAME" >/dev/null ||
    fail "Docker could not make the network $PGHC_HUB_NAME; nothing was started" "If the name is taken, set PGHC_HUB_NAME."
fi

set -m # in a process group of its own, it also outlives a Ctrl-C
exec {guard}> >(set +e; remove_all)
remover=$!
set +m
trap 'exec {guard}>&-; wait $remover' EXIT
if [ -e settings.py ]; then
  echo "The hub starts at http://127.0.0.1:$PGHC_HUB_PORT, with your settings in $state/settings.py"
else
  echo "The hub starts at http://127.0.0.1:$PGHC_HUB_PORT. Log in as student1 to student60, with the password in $state/password"
fi
for variable in "${login_variables[@]}"; do export "${variable?}"; done
PATH=$proxy:$PATH background "$root/.venv-hub/bin/jupyterhub" --config "$here/hub/jupyterhub_config.py" \
  --ConfigurableHTTPProxy.pid_file=proxy.pid "$@" {guard}>&- < /dev/null
echo "${jobs[-1]}" >&$guard
wait "${jobs[-1]}"
