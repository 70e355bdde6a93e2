# Checks Docker, memory, disk and inotify, which only the user can change. common.sh sources it.
# It runs before the first download, and so also on bash 3.2 without GNU's tools.
# shellcheck shell=bash disable=SC2154  # common.sh sets the variables

lacks=
lack() { lacks+=$(print_error "$@")$'\n'; } # lack WHAT REMEDY...
refuse_if_lacking() {
  [ "$lacks" ] || return 0
  printf %s "$lacks" >&2
  exit 2
}

engine_says() { # engine_says FIELD: of `docker info`, or nothing
  [ "$engine_answers" ] || return 0
  bounded 60 docker info --format "{{.$1}}" 2>/dev/null || true
}
is_number() { [[ $1 =~ ^[0-9]+$ ]]; }

engine_answers=
check_docker() {
  local why code=0 remedies
  if ! command -v docker >/dev/null; then
    lack "Docker is not installed" "Laptop: install Docker Desktop or Docker Engine (https://docs.docker.com/get-docker/)." \
      "Debian, also without systemd: sudo cluster/node-image/engine.sh start"
    return
  fi
  # The first form prints little, so WSL2's advice on standard output can be shown. But old clients fail only in the second
  why=$(bounded 120 docker info --format '{{.ID}}' 2>&1 && bounded 120 docker info 2>&1 >/dev/null) || code=$?
  if [ $code = 0 ]; then engine_answers=yes; return; fi
  why=$(sed '/^[[:space:]]*$/d' <<< "$why" | head -n 8 | paste -sd ' ' -)
  case $(uname -s):$why in
    Linux:*ermission\ denied*)
      lack "Docker runs, but $(id -un) may not use it" "Docker says: $why" "sudo usermod -aG docker $(id -un), then log in again."
      return ;;
    *WSL*) remedies=("Start Docker Desktop, and turn on this distribution under Settings, Resources, WSL integration.") ;;
    Darwin:*) remedies=("Start Docker Desktop: open -a Docker") ;;
    *) remedies=("Start Docker Desktop, or: sudo systemctl start docker" "Without systemd: sudo cluster/node-image/engine.sh start") ;;
  esac
  lack "Docker is installed, but its engine does not answer" "Docker says: ${why:-nothing}" "${remedies[@]}"
}
need_docker() { check_docker; refuse_if_lacking; }

# kind ignores our network with Podman, and a snap cannot read the images' files in ~/.cache
check_engine() {
  local client program podman="the kind cluster does not work with Podman"
  local install="Docker Engine or Docker Desktop (https://docs.docker.com/get-docker/)"
  local without="All lessons but 05 and 05b also run without kind: make lab"
  client=$(command -v docker) || client=
  program=$(realpath "$client" 2>/dev/null) || program=
  if [ "$kind_provider" = podman ]; then
    lack "$podman, which KIND_EXPERIMENTAL_PROVIDER selects" "Unset that variable, and use $install." "$without"
  elif [ ! "$client" ] && command -v podman >/dev/null; then
    lack "Docker is not installed, and $podman" "Install $install." "$without"
  elif [[ $(bounded 60 docker --version 2>&1 || true) == *[Pp]odman* || $program == */podman ]]; then
    lack "$podman, which $client runs" "Replace that command (the package podman-docker) with $install." "$without"
  elif [[ $(bounded 60 docker version 2>&1 || true) == *[Pp]odman* ]]; then
    lack "$podman, to which docker connects" "Use $install, and select it with DOCKER_HOST or \`docker context use\`." "$without"
  elif [[ $client == */snap/bin/docker || $program == */snap ]] || { check_docker; [[ $(engine_says DockerRootDir) == /var/snap/* ]]; }; then
    lack "the kind cluster does not work with Docker as a snap" "Replace the snap with $install." "$without"
  fi
}

# Docker Desktop and Colima run their engine in a virtual machine, so this system's limits say nothing
is_in_virtual_machine() { [ "$(uname -s)" != Linux ] || [ "$(engine_says OperatingSystem)" = "Docker Desktop" ] || [ "$(colima_profile)" ]; }
colima_profile() { engine_says Name | sed -n 's/^colima$/default/p; s/^colima-//p'; } # nothing for another engine

check_memory() { # check_memory REGIONS
  local needed=$((700 + $1 * 550)) bytes free smaller="Or create a smaller cluster first: cluster/up.sh --regions 2 --replicas 0"
  if is_in_virtual_machine; then
    bytes=$(engine_says MemTotal)
    is_number "$bytes" || return 0
    [ $((bytes / 1048576)) -ge $needed ] || lack "Docker has $((bytes / 1048576)) MB of memory, and the cluster needs about $needed MB" \
      "Give it more: in Docker Desktop under Settings, Resources, with WSL2 in .wslconfig, or by colima start --memory 4." "$smaller"
  else
    free=$(awk '/^MemAvailable/ { print int($2 / 1024) }' /proc/meminfo)
    [ "$free" -ge $needed ] || lack "$free MB of memory are free, and the cluster needs about $needed MB" "Close other programs." "$smaller"
  fi
}

check_disk() { # check_disk REGIONS
  local needed=$((3500 + $1 * 1500)) free
  if is_in_virtual_machine; then return; fi
  free=$(df -Pm "$(engine_says DockerRootDir)" 2>/dev/null | awk 'NR == 2 { print $4 }') || true
  [ "${free:-$needed}" -ge $needed ] || lack "$free MB of disk are free where Docker keeps its files, and the cluster needs about $needed MB" \
    "Free some: docker system df shows what takes it."
}

# Beyond the limit, nodes do not join and pods end with "too many open files". All nodes count against root's limit.
# A node takes about 17 instances. Under cgroup v2, containerd takes one more for each container, and a pod has two
inotify_limit=/proc/sys/fs/inotify/max_user_instances
needed_inotify() { # needed_inotify REGIONS REPLICAS
  local nodes=$(($1 + 1)) pods=$((9 + $1 * (7 + $2))) of_host=20 needed cgroup
  needed=$((of_host + 17 * nodes))
  cgroup=$(engine_says CgroupVersion)
  if [ ! "$cgroup" ] && [ -e /sys/fs/cgroup/cgroup.controllers ]; then cgroup=2; fi
  [ "$cgroup" != 2 ] || needed=$((needed + 2 * pods + nodes))
  echo $needed
}

check_inotify() { # check_inotify REGIONS REPLICAS: this system's limit, which is known before any download
  local allowed needed
  if is_in_virtual_machine; then return; fi
  needed=$(needed_inotify "$1" "$2")
  allowed=$(awk '{ print $1 }' $inotify_limit 2>/dev/null) || true
  [ "${allowed:-$needed}" -ge "$needed" ] || lack "Linux allows $allowed inotify instances per user, and needs about $needed with this cluster" \
    "sudo sysctl fs.inotify.max_user_instances=512" \
    "To keep that after a reboot: echo fs.inotify.max_user_instances=512 | sudo tee /etc/sysctl.d/90-kind.conf"
}

need_inotify_for_nodes() { # need_inotify_for_nodes NODE_IMAGE REGIONS REPLICAS: a container sees the limit of any engine's kernel
  local allowed needed profile remedies
  allowed=$(bounded 120 docker run --rm --network none --entrypoint cat "$1" $inotify_limit 2>/dev/null) || return 0
  needed=$(needed_inotify "$2" "$3")
  if ! is_number "$allowed" || [ "$allowed" -ge "$needed" ]; then return; fi
  profile=$(colima_profile)
  if [ "$profile" ]; then
    remedies=("colima ssh --profile $profile -- sudo sysctl fs.inotify.max_user_instances=512"
      "To keep that after a restart, add the sysctl command under provision, with mode system: colima start --profile $profile --edit")
  else
    remedies=("docker run --rm --privileged --entrypoint sh $1 -c 'echo 512 > $inotify_limit'"
      "That lasts until the machine of Docker's engine restarts.")
  fi
  lack "Docker's machine allows $allowed inotify instances per user, and needs about $needed with this cluster" "${remedies[@]}"
  refuse_if_lacking
}

check_room() { # check_room REGIONS REPLICAS: for a new cluster
  check_memory "$1"
  check_disk "$1"
  check_inotify "$1" "$2"
}

# Reports all that is missing at once
refuse_unfit_machine() { # refuse_unfit_machine REGIONS REPLICAS: of the cluster, if it has to be created
  local existing=
  check_engine
  if [ "$engine_answers" ]; then existing=$(nodes) || lack "Docker does not list its containers" "Restart Docker."; fi
  if [ ! "$existing" ]; then
    check_room "$1" "$2"
  elif [ -s "$work/size" ]; then # a reboot may have reset the limit
    # shellcheck disable=SC2046  # two numbers
    check_inotify $(cat "$work/size")
  fi
  refuse_if_lacking
}
