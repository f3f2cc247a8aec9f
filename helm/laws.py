"""What must be true of every rendered installation and no schema knows."""

import ipaddress
import re
import tomllib
from collections.abc import Iterator
from typing import Any

Object = dict[str, Any]

NAME = re.compile(r"[a-z]([-a-z0-9]{0,61}[a-z0-9])?")
REPLICAS_MAX = 7
HOST = re.compile(r"[A-Za-z0-9._-]{1,253}")


def broken(objects: list[Object], replicas: int) -> Iterator[str]:
    """One sentence for each law that does not hold."""
    kinds: dict[str, list[Object]] = {}
    for one in objects:
        kinds.setdefault(one["kind"], []).append(one)
    names = [(one["kind"], one["metadata"]["name"]) for one in objects]
    if len(set(names)) < len(names):
        yield f"two objects of one name: {names}"
    for kind, name in names:
        parts = name.split(":") if kind == "ClusterRoleBinding" else [name]
        if not all(NAME.fullmatch(part) for part in parts):
            yield f"{kind} {name} is no name"
    (stateful,) = kinds["StatefulSet"]
    files = node_files(objects)
    is_arbiter = tomllib.loads(files[f"{stateful['metadata']['name']}-0.toml"])["node"].get("arbiter", False)
    for pod in [stateful["spec"]["template"], *other_pods(objects)]:
        if pod["spec"]["automountServiceAccountToken"] is not False:
            yield "an account's token is mounted"
    yield from of_pods(stateful, "HTTP" if is_arbiter else "HTTPS")
    yield from of_services(kinds["Service"], stateful)
    yield from of_selectors(objects, stateful)
    yield from of_ports(objects, stateful)
    yield from of_references(objects, stateful)
    yield from of_budget(kinds.get("PodDisruptionBudget", []), replicas)
    yield from of_secrets(kinds.get("Secret", []))
    yield from of_configurations(files, stateful, replicas)
    yield from of_token_review(files, stateful, kinds.get("ClusterRoleBinding", []))
    yield from of_seal(files, objects, stateful)


def node_files(objects: list[Object]) -> dict[str, str]:
    """The nodes' configuration, from the only ConfigMap that does not hold the user's files."""
    (files,) = [
        one["data"] for one in objects if one["kind"] == "ConfigMap" and not one["metadata"]["name"].endswith("-apply")
    ]
    return dict(files)


def other_pods(objects: list[Object]) -> list[Object]:
    """The pods and pod templates that are not nodes."""
    jobs = [one["spec"]["jobTemplate"] for one in objects if one["kind"] == "CronJob"]
    jobs += [one for one in objects if one["kind"] == "Job"]
    return [job["spec"]["template"] for job in jobs] + [one for one in objects if one["kind"] == "Pod"]


def of_pods(stateful: Object, probe_scheme: str) -> Iterator[str]:
    pod = stateful["spec"]["template"]["spec"]
    container, *_ = pod["containers"]
    if pod["securityContext"]["runAsNonRoot"] is not True:
        yield "it may run as root"
    context = container["securityContext"]
    if not context["readOnlyRootFilesystem"] or context["allowPrivilegeEscalation"]:
        yield f"the container is not confined: {context}"
    if context["capabilities"] != {"drop": ["ALL"]}:
        yield "capabilities"

    # A hook knows no shell and no `$(VAR)`; what a probe ends must not be held for a day.
    hook = container["lifecycle"]["preStop"]["exec"]["command"]
    if hook[:2] != ["strongroom", "drain"] or any("$" in word for word in hook):
        yield f"preStop: {hook}"
    held = pod["terminationGracePeriodSeconds"]
    for probe in ("startupProbe", "livenessProbe"):
        if not container[probe]["terminationGracePeriodSeconds"] < held:
            yield f"{probe} waits as long as a drain"
    if "terminationGracePeriodSeconds" in container["readinessProbe"]:
        yield "a readiness probe ends nobody"
    asked = {probe: container[probe]["httpGet"] for probe in ("startupProbe", "livenessProbe", "readinessProbe")}
    if {one["scheme"] for one in asked.values()} != {probe_scheme}:
        yield f"a probe does not use {probe_scheme}"
    if not {one["port"] for one in asked.values()} <= {port["name"] for port in container["ports"]}:
        yield "a probe uses a port that is not open"
    if asked["readinessProbe"]["path"] != "/v1/sys/settled":
        yield "an update does not ask whether it may go on"

    mounts = {
        mount["name"]
        for one in pod["containers"] + pod.get("initContainers", [])
        for mount in one.get("volumeMounts", [])
    }
    volumes = {volume["name"] for volume in pod["volumes"]} | {"data"}
    if mounts != volumes:
        yield f"mounts {sorted(mounts)}, volumes {sorted(volumes)}"
    places = [mount["mountPath"] for mount in container["volumeMounts"]]
    if len(set(places)) < len(places):
        yield f"two mounts in one place: {places}"
    variables = [one["name"] for one in container["env"]]
    if len(set(variables)) < len(variables):
        yield f"a variable twice: {variables}"


def of_services(services: list[Object], stateful: Object) -> Iterator[str]:
    headless = [one for one in services if one["spec"].get("clusterIP") == "None"]
    if len(headless) != 1 or not headless[0]["spec"]["publishNotReadyAddresses"]:
        yield "peers do not find one another before they are ready"
    if headless[0]["metadata"]["name"] != stateful["spec"]["serviceName"]:
        yield "the pods have no names"


def of_selectors(objects: list[Object], stateful: Object) -> Iterator[str]:
    """What selects the nodes selects all of them, and no other pod of the chart."""
    nodes = stateful["spec"]["template"]["metadata"]["labels"]
    others = [pod["metadata"]["labels"] for pod in other_pods(objects)]
    for one in objects:
        spec = one.get("spec", {})
        selector = spec.get("selector") or spec.get("podSelector")
        if selector is None or one["kind"] == "ServiceMonitor":
            continue
        wanted = selector.get("matchLabels", selector).items()
        if one["metadata"]["name"].endswith("-external"):
            wanted -= {("statefulset.kubernetes.io/pod-name", one["metadata"]["name"].removesuffix("-external"))}
        if not wanted <= nodes.items():
            yield f"{one['kind']} does not find the nodes"
        if any(wanted <= labels.items() for labels in others):
            yield f"{one['kind']} selects a pod that is not a node"


def of_ports(objects: list[Object], stateful: Object) -> Iterator[str]:
    """Where a port has a name, the node listens on one of that name."""
    container, *_ = stateful["spec"]["template"]["spec"]["containers"]
    open_ports = {port["name"] for port in container["ports"]}
    for one in objects:
        spec = one.get("spec", {})
        named = {port["targetPort"] for port in spec.get("ports", [])}
        named |= {port["port"] for rule in spec.get("ingress", []) for port in rule["ports"]}
        named |= {endpoint["port"] for endpoint in spec.get("endpoints", [])}
        if not named <= open_ports:
            yield f"{one['kind']} {one['metadata']['name']} means the ports {sorted(named)}"


def of_references(objects: list[Object], stateful: Object) -> Iterator[str]:
    """What the pods take out of an object of the chart is in it."""
    made = {(one["kind"], one["metadata"]["name"]): one["data"] for one in objects if "data" in one}
    for volume in stateful["spec"]["template"]["spec"]["volumes"]:
        for source in volume.get("projected", {}).get("sources", [volume]):
            for field, kind in (("configMap", "ConfigMap"), ("secret", "Secret")):
                taken = source.get(field, {})
                data = made.get((kind, taken.get("name") or taken.get("secretName", "")))
                missing = [
                    item["key"] for item in taken.get("items", []) if data is not None and item["key"] not in data
                ]
                if missing:
                    yield f"volume {volume['name']}: {missing} is not in {kind} {taken}"


def of_budget(budgets: list[Object], replicas: int) -> Iterator[str]:
    for budget in budgets:
        spared = budget["spec"]["maxUnavailable"]
        if spared > 1 and replicas - spared <= replicas // 2:
            yield f"a drain of hosts takes {spared} of {replicas}"
        if spared < 1:
            yield "a drain of hosts never ends"


def of_secrets(secrets: list[Object]) -> Iterator[str]:
    for secret in secrets:
        if secret["data"].keys() not in ({"secret"}, {"pin"}):
            yield f"the chart makes a secret of {sorted(secret['data'])}"
        if secret["metadata"]["annotations"]["helm.sh/resource-policy"] != "keep":
            yield f"the Secret {secret['metadata']['name']} is deleted with the release"


def of_configurations(files: dict[str, str], stateful: Object, replicas: int) -> Iterator[str]:
    pod = stateful["spec"]["template"]["spec"]
    container, *_ = pod["containers"]
    places = [mount["mountPath"] for mount in container["volumeMounts"]]
    (volume,) = [one["projected"]["sources"] for one in pod["volumes"] if one["name"] == "config"]
    items = [item for source in volume for part in source.values() for item in part.get("items", [])]
    beside = {item["path"] for item in items} | files.keys()
    outbound = [one["projected"]["sources"] for one in pod["volumes"] if one["name"] == "outbound-credentials"]
    projections = [part for sources in outbound for source in sources for part in source.values()]
    credentials = {item["path"] for part in projections for item in part.get("items", [part])}
    nodes = {file: text for file, text in files.items() if file.endswith(".toml")}
    if len(nodes) != REPLICAS_MAX:
        yield f"{len(nodes)} configurations: a node that leaves by `replicas` does not find its own"
    members = [f"{stateful['metadata']['name']}-{ordinal}" for ordinal in range(replicas)]
    for file, text in nodes.items():
        settings = tomllib.loads(text)
        name = settings["node"]["name"]
        if file != f"{name}.toml":
            yield f"{file} is for {name}"
        if ("bootstrap" in settings) == ("join" in settings):
            yield f"{file} must have either [bootstrap] or [join]"
        if "bootstrap" in settings:
            if settings["bootstrap"]["expect"] != members:
                yield f"{file} expects {settings['bootstrap']['expect']}"
            met = dict(zip(members, settings["bootstrap"]["peers"], strict=True))
            if met.get(name, settings["peers"]["advertise"]) != settings["peers"]["advertise"]:
                yield f"{file}: expected at {met[name]}, is at {settings['peers']['advertise']}"
        if ("zone" in settings["node"]) == ("zone_file" in settings["node"]):
            yield f"{file}: a zone from two places, or from none"
        hosts = settings["api"]["names"] if "api" in settings else []
        yield from (f"{file}: {host} is in no certificate" for host in hosts if not is_host(host))
        if not all(settings[part]["listen"].startswith("[::]:") for part in settings.keys() & {"api", "peers"}):
            yield f"{file}: listens on one family only"
        exposed = not settings["admin"]["listen"].startswith("127.")
        if exposed != any(port["name"] == "admin" for port in container["ports"]):
            yield f"{file}: the admin listener and the pod's ports differ"
        if set(re.findall(r'/etc/strongroom/outbound/([^"]+)', text)) != credentials:
            yield f"{file} does not use exactly the mounted credentials {sorted(credentials)}"
        if ("folder" in settings.get("backup", {})) != ("/var/backups/strongroom" in places):
            yield f"{file} must name a backup folder exactly if one is mounted"
        for path in paths(settings):
            folder, _, name = path.rpartition("/")
            if folder.startswith("/etc/strongroom") and folder not in places:
                yield f"{file}: {path} is not mounted"
            if folder == "/etc/strongroom/config" and name not in beside:
                yield f"{file}: {path} is not there"


def of_token_review(files: dict[str, str], stateful: Object, bindings: list[Object]) -> Iterator[str]:
    """The nodes have a token of Kubernetes, and a right there, only where they are told to use it."""
    pod = stateful["spec"]["template"]["spec"]
    access = tomllib.loads(files[f"{stateful['metadata']['name']}-0.toml"]).get("access", {})
    sources = [source for volume in pod["volumes"] for source in volume.get("projected", {}).get("sources", [])]
    tokens = [source["serviceAccountToken"] for source in sources if "serviceAccountToken" in source]
    # The API server rejects a token for another audience, such as the one for the backup bucket.
    has_token = any("audience" not in token for token in tokens)
    if has_token != ("kubernetes" in access):
        yield "a token of Kubernetes without [access.kubernetes], or the other way round"
    for binding in bindings:
        (subject,) = binding["subjects"]
        if not has_token or binding["roleRef"]["name"] != "system:auth-delegator":
            yield f"a right that nothing needs: {binding['roleRef']}"
        if subject["name"] != pod["serviceAccountName"]:
            yield f"{subject} is not the account of the nodes"
        if not binding["metadata"]["name"].startswith(f"{subject['namespace']}:"):
            yield "releases in two namespaces share a ClusterRoleBinding"


def of_seal(files: dict[str, str], objects: list[Object], stateful: Object) -> Iterator[str]:
    """A sealed node has no other PIN, and only the server's container has the seal's identity."""
    pod = stateful["spec"]["template"]["spec"]
    hsm = tomllib.loads(files[f"{stateful['metadata']['name']}-0.toml"]).get("hsm", {})
    volumes = {volume["name"]: volume for volume in pod["volumes"]}
    if "seal" not in hsm:
        if "seal" in volumes:
            yield "a node without a seal has its credentials"
        return
    if "pin" in volumes or hsm.keys() & {"pin_file", "own_pin_file"}:
        yield "a sealed node has another PIN"
    projections = [part for source in volumes["seal"]["projected"]["sources"] for part in source.values()]
    mounted = [f"/etc/strongroom/seal/{item['path']}" for part in projections for item in part.get("items", [part])]
    if any(mounted.count(path) != 1 for key, path in hsm["seal"].items() if key.endswith("_file")):
        yield f"the seal's files must each be mounted once, but there are {mounted}"
    for other in other_pods(objects):
        spec = other["spec"]
        if spec.get("serviceAccountName") == pod["serviceAccountName"] or volumes["seal"] in spec.get("volumes", []):
            yield "a pod that is not a node has the seal's identity"


def keys(objects: list[Object]) -> set[str]:
    """The configuration's keys that are written, as `section.key`."""
    files = node_files(objects).items()
    sections = [part for file, text in files if file.endswith(".toml") for part in tomllib.loads(text).items()]
    values = [(f"{section}.{key}", value) for section, settings in sections for key, value in settings.items()]
    sections += [(name, table) for name, table in values if isinstance(table, dict)]
    sections = [(re.sub(r"^signing_tokens\..*", "signing_tokens.NAME", name), table) for name, table in sections]
    return {f"{section}.{key}" for section, settings in sections for key in settings}


def is_host(text: str) -> bool:
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return HOST.fullmatch(text) is not None
    return True


def paths(settings: Any) -> Iterator[str]:
    if isinstance(settings, dict):
        for value in settings.values():
            yield from paths(value)
    elif isinstance(settings, str) and settings.startswith("/"):
        yield settings
