"""Checks the Job that applies configuration files. check.py runs these checks."""

import json
import tomllib
from collections.abc import Iterator

from installations import APPLY, EKS, EXAMPLES, Values
from render import Object, render
from sites import expect

NAME = "demo-strongroom"


def problems() -> Iterator[str]:
    for check in (absence, isolation, verbatim_files, reruns, arguments, network_policy, example_access):
        yield from (f"apply, {check.__name__}: {problem}" for problem in check())


def of_kind(kind: str, values: Values) -> list[Object]:
    return [one for one in render(values).objects if one["kind"] == kind]


def job(values: Values) -> Object:
    (only,) = of_kind("Job", values)
    return only


def absence() -> Iterator[str]:
    """No Job runs without files or without servers, and files never restart a node."""
    yield from expect(of_kind("Job", {}), [])
    yield from expect(of_kind("Job", {"apply": APPLY, "maintenance": True}), [])
    yield from expect(of_kind("StatefulSet", {"apply": APPLY}), of_kind("StatefulSet", {}))


def isolation() -> Iterator[str]:
    """Nothing that gives the nodes access to a cloud, or their TLS key, reaches the Job."""
    cloud: Values = {
        "serviceAccount": {"annotations": {"role": "cloud-access"}},
        "podLabels": {"identity": "cloud-access"},
        "podAnnotations": {"role": "cloud-access"},
        "extraEnv": [{"name": "KEY", "value": "cloud-access"}],
        "extraVolumes": [{"name": "cloud-access", "emptyDir": {}}],
        "access": {"tokenReview": {"enabled": True}},
        "tls": {"secretName": "api-tls"},
    }
    values = EKS | cloud | {"apply": APPLY | {"caCertificate": ""}}
    pod = job(values)["spec"]["template"]
    (account,) = [one for one in of_kind("ServiceAccount", values) if one["metadata"]["name"] == f"{NAME}-apply"]
    yield from expect(pod["spec"]["serviceAccountName"], f"{NAME}-apply")
    yield from expect("cloud-access" in json.dumps([pod, account]), False)
    yield from expect(f"{NAME}-apply" in json.dumps(of_kind("ClusterRoleBinding", values)), False)
    volumes = {volume.pop("name"): volume for volume in pod["spec"]["volumes"]}
    kinds = {name: list(volume) for name, volume in volumes.items()}
    yield from expect(kinds, {"session": ["emptyDir"], "token": ["projected"], "files": ["configMap"]})
    sources = volumes["token"]["projected"]["sources"]
    yield from expect([source["serviceAccountToken"]["audience"] for source in sources], ["strongroom"])
    for container in pod["spec"]["initContainers"] + pod["spec"]["containers"]:
        references = [variable["valueFrom"] for variable in container["env"] if "valueFrom" in variable]
        yield from expect(references, [{"secretKeyRef": {"name": "api-tls", "key": "ca.crt"}}])


def verbatim_files() -> Iterator[str]:
    """Neither Helm nor YAML interprets a user's text."""
    text = '  # {{ fail "x" }} $(HOME) \\n \u00e9\u0085\U0001f511\r\n---\nkind: Secret\n\ttext = """a: b"""\n\n'
    files = {"a.toml": text, "1.json": '{"key": []}', "empty.toml": ""}
    maps = {one["metadata"]["name"]: one["data"] for one in of_kind("ConfigMap", {"apply": APPLY | {"files": files}})}
    yield from expect(maps[f"{NAME}-apply"], files)


def reruns() -> Iterator[str]:
    """Helm and Argo CD run the Job every time, and `kubectl apply` whenever it changes."""
    metadata = job({"apply": APPLY})["metadata"]
    yield from expect(metadata["annotations"]["helm.sh/hook"], "post-install,post-upgrade")
    yield from expect(metadata["annotations"]["helm.sh/hook-delete-policy"], "before-hook-creation")
    for values, is_new in (
        ({"apply": APPLY}, False),
        ({"apply": APPLY | {"files": {"shop.toml": ""}}}, True),
        ({"apply": APPLY | {"prune": True}}, True),
        ({"apply": APPLY, "image": {"tag": "99.0.0"}}, True),
    ):
        yield from expect(job(values)["metadata"]["name"] != metadata["name"], is_new)


def arguments() -> Iterator[str]:
    """The Job reads the chosen ConfigMap, and prunes only on request."""
    external = {"files": {}, "configMapName": "mine", "prune": True}
    for changes, config_map, prunes in (({}, f"{NAME}-apply", False), (external, "mine", True)):
        pod = job({"apply": APPLY | changes})["spec"]["template"]["spec"]
        (container,) = pod["containers"]
        (folder,) = [mount["mountPath"] for mount in container["volumeMounts"] if mount["name"] == "files"]
        yield from expect(container["args"][:4], ["apply", "-f", folder, "--yes"])
        yield from expect("--prune" in container["args"], prunes)
        yield from expect([one["configMap"]["name"] for one in pod["volumes"] if "configMap" in one], [config_map])


def network_policy() -> Iterator[str]:
    """The Job reaches the API even if the callers are restricted."""
    values = EKS | {"apply": APPLY}
    (policy,) = of_kind("NetworkPolicy", values)
    (rule,) = [rule for rule in policy["spec"]["ingress"] if rule["ports"][0]["port"] == "api"]
    labels = job(values)["spec"]["template"]["metadata"]["labels"]
    yield from expect({"podSelector": {"matchLabels": labels}} in rule["from"], True)


def example_access() -> Iterator[str]:
    """The example binds the account that the manual's release creates."""
    objects = render({"apply": APPLY}, name="strongroom").objects
    (account,) = [one["spec"]["template"]["spec"]["serviceAccountName"] for one in objects if one["kind"] == "Job"]
    bindings = tomllib.loads((EXAMPLES / "apply-access.toml").read_text())["binding"]
    subjects = {binding["subject"] for binding in bindings}
    yield from expect(subjects, {f"service:kubernetes/system:serviceaccount:kms:{account}"})
