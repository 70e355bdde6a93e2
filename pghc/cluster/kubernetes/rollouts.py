"""Tells which writer the API pods run, because a user can roll out another one with ``kubectl set env``.

A replaced pod keeps answering for some seconds, so a rollout has ended only when that pod is gone.
"""

from collections.abc import Sequence

from pghc.cluster.kubernetes.access import Access, Json, waiting
from pghc.errors import Unavailable
from pghc.host.concurrency import polls

WRITER_VARIABLE = "PGHC_API_WRITER"
#: The file in which ``cluster/up.sh`` notes the writer that it has installed. An older cluster may lack it.
INSTALLED_WRITER = "writer"
#: For a new pod to start, and for the old one to end.
ROLLOUT_SECONDS = 180.0


def needs_undoing(access: Access) -> bool:
    """Whether an API Deployment is paused or lacks the installed writer, or a pod lacks that of its Deployment."""
    note = access.files / INSTALLED_WRITER
    installed = note.read_text() if note.exists() else ""
    deployments = _of_api(access.get("deployments"))
    for deployment in deployments:
        if deployment["spec"].get("paused") or _wanted_writer(deployment) != installed:
            return True
    return bool(_old_pods([*deployments, *_of_api(access.get("pods"))]))


def old_pods(access: Access) -> list[str]:
    """The API pods that may still answer with another writer than their Deployment's, as REGION/NAME."""
    found = _old_pods(_of_api(access.get("deployments,pods")))
    return [f"{pod['metadata']['namespace']}/{pod['metadata']['name']}" for pod in found]


def wait_for_rollout(access: Access, region: str) -> None:
    """Return when no API pod of the region has another writer than its Deployment. Raises `Unavailable`."""
    node = access.facts().topology.region(region).api
    for _ in polls(ROLLOUT_SECONDS, 1.0):
        objects = [each for each in _of_api(access.get("deployments,pods")) if each["metadata"]["namespace"] == region]
        old = _old_pods(objects)
        if not old:
            return
        for pod in objects:
            if pod not in old and waiting(pod) == "CrashLoopBackOff":
                raise Unavailable(
                    f"{node}: the new pod keeps crashing, so the old one still answers. Nothing was sent",
                    f"`kubectl logs {pod['metadata']['name']} -n {region}` says why. `lab.reset()` undoes the rollout.",
                    node=node,
                )
    raise Unavailable(
        f"{node}: a pod with the old writer still runs after {ROLLOUT_SECONDS:g} s. Nothing was sent",
        f"`kubectl describe deployment api -n {region}` says why. `lab.reset()` undoes the rollout.",
        node=node,
    )


def _of_api(objects: Sequence[Json]) -> list[Json]:
    return [each for each in objects if each["metadata"].get("labels", {}).get("app.kubernetes.io/component") == "api"]


def _old_pods(objects: Sequence[Json]) -> list[Json]:
    """The pods among the API's Deployments and pods that have not ended, and lack their Deployment's writer."""
    wanted = {each["metadata"]["namespace"]: _wanted_writer(each) for each in objects if each["kind"] == "Deployment"}
    old = []
    for pod in objects:
        region = pod["metadata"]["namespace"]
        if pod["kind"] != "Pod" or region not in wanted:
            continue
        has_ended = pod["status"].get("phase") in ("Succeeded", "Failed")  # an evicted pod stays in the list
        if not has_ended and _writer(pod["spec"]) != wanted[region]:
            old.append(pod)
    return old


def _wanted_writer(deployment: Json) -> str:
    return _writer(deployment["spec"]["template"]["spec"])


def _writer(pod_spec: Json) -> str:
    """The value of the writer's variable, or an empty string if the pod does not set it."""
    for container in pod_spec["containers"]:
        for variable in container.get("env", []):
            if variable["name"] == WRITER_VARIABLE:
                return str(variable.get("value", ""))
    return ""
