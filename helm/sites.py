"""Checks the releases of a cluster that spans several Kubernetes clusters. check.py runs these checks."""

import tomllib
from collections.abc import Iterator

from installations import ARBITER, FIRST_SITE, JOINING_SITE, STANDBYS, Values
from render import Object, render

NAME = "demo-strongroom"


def problems() -> Iterator[str]:
    for check in (addresses, secrets, arbiter_surface, peer_policy, placeholders, certificate_names):
        yield from (f"sites, {check.__name__}: {problem}" for problem in check())


def addresses() -> Iterator[str]:
    """The second pod advertises the ports that its Service routes to it, even while it is not ready."""
    for values, host, field, ports in (
        (FIRST_SITE, "[2001:db8::1]", "port", {"api": 8443, "peers": 8444}),
        (STANDBYS, "far.example", "nodePort", {"api": 30445, "peers": 30446}),
    ):
        objects = installed(values)
        settings = tomllib.loads(objects["ConfigMap", f"{NAME}-config"]["data"][f"{NAME}-1.toml"])
        service = objects["Service", f"{NAME}-1-external"]["spec"]
        for listener, port in ports.items():
            yield from expect(settings[listener]["advertise"], f"{host}:{port}")
        yield from expect(settings["node"]["zone"], values["zone"])
        yield from expect({port["targetPort"]: port[field] for port in service["ports"]}, ports)
        yield from expect(service["selector"]["statefulset.kubernetes.io/pod-name"], f"{NAME}-1")
        yield from expect(service["publishNotReadyAddresses"], True)


def secrets() -> Iterator[str]:
    """Only the first release creates or mounts the bootstrap secret, and an arbiter gets no PIN."""
    pin = f"{NAME}-generated-pin"
    for values, created, mounted in (
        (FIRST_SITE, {f"{NAME}-bootstrap", pin}, {f"{NAME}-bootstrap", "strongroom-pin", pin}),
        (JOINING_SITE | {"bootstrap": {"secretName": "earlier"}}, {pin}, {f"{NAME}-join", "strongroom-pin", pin}),
        (STANDBYS, {pin}, {"token", "strongroom-pin", pin}),
        (ARBITER, set(), {f"{NAME}-join"}),
    ):
        objects = installed(values)
        volumes = objects["StatefulSet", NAME]["spec"]["template"]["spec"]["volumes"]
        sources = [source for volume in volumes for source in volume.get("projected", {}).get("sources", [volume])]
        references = [source["secret"] for source in sources if "secret" in source]
        yield from expect({name for kind, name in objects if kind == "Secret"}, created)
        yield from expect({secret.get("name") or secret["secretName"] for secret in references}, mounted)


def arbiter_surface() -> Iterator[str]:
    objects = installed(ARBITER | {"console": {"enabled": False}, "access": {"failures_max": 0}})
    settings = tomllib.loads(objects["ConfigMap", f"{NAME}-config"]["data"][f"{NAME}-0.toml"])
    services = [one["spec"] for one in objects.values() if one["kind"] == "Service"]
    yield from expect(set(settings), {"node", "peers", "admin", "join", "log"})
    yield from expect({port["name"] for service in services for port in service["ports"]}, {"peers"})


def peer_policy() -> Iterator[str]:
    """The peer port opens to other sources only in a release with external addresses."""
    labels = {"app.kubernetes.io/name": "strongroom", "app.kubernetes.io/instance": "demo"}
    own = [{"podSelector": {"matchLabels": labels}}]
    for values, sources in (({}, own), (FIRST_SITE, None), (STANDBYS, own + STANDBYS["networkPolicy"]["peers"])):
        rules = installed(values)["NetworkPolicy", NAME]["spec"]["ingress"]
        yield from expect([rule.get("from") for rule in rules if rule["ports"][0]["port"] == "peers"], [sources])


def placeholders() -> Iterator[str]:
    external = FIRST_SITE["external"] | {"annotations": {"name": "{pod}"}, "spec": {"loadBalancerIP": "{host}"}}
    service = installed(FIRST_SITE | {"external": external})["Service", f"{NAME}-1-external"]
    yield from expect(service["metadata"]["annotations"], {"name": f"{NAME}-1"})
    yield from expect(service["spec"]["loadBalancerIP"], "2001:db8::1")


def certificate_names() -> Iterator[str]:
    values = FIRST_SITE | {"tls": {"certManager": {"issuerRef": {"name": "internal"}}}}
    certificate = installed(values)["Certificate", NAME]["spec"]
    yield from expect([certificate["dnsNames"][-1], certificate["ipAddresses"][-1]], FIRST_SITE["external"]["hosts"])


def installed(values: Values) -> dict[tuple[str, str], Object]:
    """Returns the objects of a new release, by kind and name."""
    return {(one["kind"], one["metadata"]["name"]): one for one in render(values, there=[]).objects}


def expect(actual: object, expected: object) -> Iterator[str]:
    if actual != expected:
        yield f"expected {expected}, got {actual}"
