"""Checks the Secret with the generated PIN of the embedded tokens. check.py runs these checks."""

import base64
import copy
from collections.abc import Callable, Iterator

import helm_python as helm

from installations import ARBITER, VAULT_SEAL, Values, sealed
from render import Object, Release, render
from sites import NAME, expect

GENERATED = f"{NAME}-generated-pin"
SHARED = "strongroom-pin"
OWN_SECRET = {"hsm": {"pinSecret": {"name": "mine"}}}
DEVICE = {"hsm": {"kind": "pkcs11", "module": "/opt/hsm/pkcs11.so"}}
ON_VOLUME = "The PIN is stored on the data volume"
# What `pod_pin` returns if the pod cannot start.
WAITS = "waits for a Secret"

Upgrade = Callable[[Values, list[Object]], Release]


def problems(upgrade_reusing_values: Upgrade) -> Iterator[str]:
    for check in (installation, names, not_generated, reinstallation, offline, deleted, own_secret):
        yield from (f"PIN, {check.__name__}: {problem}" for problem in check())
    for upgrade in (upgrade_with_defaults, upgrade_reusing_values):
        for check_upgrade in (upgrades, earlier_chart):
            for problem in check_upgrade(upgrade):
                yield f"PIN, {check_upgrade.__name__}, {upgrade.__name__}: {problem}"


def installation() -> Iterator[str]:
    """The pods get a random PIN that only an install hook creates, and that the notes do not show."""
    release = render({}, there=[])
    created = pin_secrets(release.objects)
    yield from expect(list(created), [GENERATED])
    for one in created.values():
        pin = pin_of(one)
        hook = {"helm.sh/hook": "pre-install", "helm.sh/resource-policy": "keep"}
        yield from expect(one["metadata"]["annotations"], hook)
        yield from expect(pod_pin(release, [one]), pin)
        if len(pin) < 32 or pin == pin_of(installed()[1]):
            yield "the PIN is short, or two installations share it"
        if pin in release.notes or one["data"]["pin"] in release.notes:
            yield "the notes show the PIN"
        selector = stateful_set(release.objects)["spec"]["selector"]["matchLabels"]
        if not selector.items() <= one["metadata"]["labels"].items():
            yield "the command that destroys the cluster misses the Secret"
    yield from expect([GENERATED in release.notes, ON_VOLUME in release.notes], [True, False])


def names() -> Iterator[str]:
    """No release gets the PIN of another one, not even that of the release `strongroom`."""
    first = pin_secrets(render({}, name="strongroom", there=[]).objects)
    yield from expect(list(first), ["strongroom-generated-pin"])
    second = render({}, there=[*first.values(), claim(0, "strongroom")])
    yield from expect(list(pin_secrets(second.objects)), [GENERATED])
    yield from expect(pod_pin(render({}), list(first.values())), None)


def not_generated() -> Iterator[str]:
    for values, there, pin in (
        ({}, [secret(SHARED, "shared")], "shared"),
        ({"hsm": {"pinSecret": {"key": "other"}}}, [secret(SHARED, "shared", key="other")], "shared"),
        ({}, [claim(0)], None),
        ({}, [claim(6)], None),
        (OWN_SECRET, [], WAITS),
        (OWN_SECRET, [secret("mine", "chosen")], "chosen"),
        (DEVICE, [], WAITS),
        (DEVICE, [secret(SHARED, "device"), secret(GENERATED, "left")], "device"),
        (sealed(VAULT_SEAL), [], None),
        (ARBITER, [], None),
    ):
        release = render(values, there=there)
        yield from expect((values, pin_secrets(release.objects), pod_pin(release, there)), (values, {}, pin))
    yield from refuses({}, [secret(SHARED, "shared", key="other")], 'has no key "pin"')


def upgrades(upgrade: Upgrade) -> Iterator[str]:
    """An upgrade keeps the PIN and the pods, even after someone has created `strongroom-pin`."""
    first, generated = installed()
    for added in ([], [secret(SHARED, "later")], [secret(SHARED, "later", key="other")]):
        there = [*first.objects, claim(0), *added]
        release = upgrade({}, there)
        yield from expect(pin_secrets(release.objects), {})
        yield from expect(pin_volume(release.objects), pin_volume(first.objects))
        yield from expect(pod_pin(release, there), pin_of(generated))
        yield from expect(f"does not use the Secret {SHARED}" in release.notes, bool(added))


def earlier_chart(upgrade: Upgrade) -> Iterator[str]:
    """A release of chart 0.5.0 neither gets nor needs a generated PIN, and can still switch to a Secret."""
    running = copy.deepcopy(stateful_set(render({}).objects))
    volume = pin_volume([running])
    volume.pop("projected", None)
    volume["secret"] = {"secretName": SHARED, "optional": True, "items": [{"key": "pin", "path": "pin"}]}
    release = upgrade({}, [running])
    yield from expect(pin_secrets(release.objects), {})
    yield from expect([pod_pin(release, []), ON_VOLUME in release.notes], [None, True])
    yield from expect(pod_pin(release, [secret(SHARED, "later")]), "later")
    yield from expect(pin_secrets(upgrade({}, release.objects).objects), {})
    mine = secret("mine", "chosen")
    yield from expect(pod_pin(upgrade(OWN_SECRET, [running, mine]), [mine]), "chosen")
    yield from refuses({}, [running, secret(SHARED, "used"), secret(GENERATED, "left")], "the same PIN")


def reinstallation() -> Iterator[str]:
    kept = secret(GENERATED, "kept")
    for there in ([kept], [kept, claim(0)], [kept, claim(0), secret(SHARED, "later")]):
        release = render({}, there=there)
        yield from expect([pin_secrets(release.objects), pod_pin(release, there)], [{}, "kept"])
    without_secret = render({}, there=[claim(0)])
    yield from expect(["Restore the PIN" in without_secret.notes, pod_pin(without_secret, [kept])], [True, "kept"])


def offline() -> Iterator[str]:
    """Without a cluster, the rendering is stable, and its pods use whichever PIN their tokens have."""
    release = render({})
    shared = secret(SHARED, "shared")
    yield from expect([pin_secrets(release.objects), release], [{}, render({})])
    for there, pin in (([], None), ([shared], "shared"), ([shared, secret(GENERATED, "generated")], "generated")):
        yield from expect(pod_pin(release, there), pin)


def deleted() -> Iterator[str]:
    """Neither the chart nor a new pod replaces a deleted PIN."""
    first, generated = installed()
    rest = [one for one in first.objects if one is not generated]
    yield from expect(pod_pin(first, [secret(SHARED, "later")]), WAITS)
    for values in ({}, OWN_SECRET):
        yield from refuses(values, rest, f"{GENERATED} is missing")
    yield from refuses({}, [*rest, secret(GENERATED, "restored", key="other")], 'in its key "pin"')
    forced = render({"upgrade": {"anyway": True}}, there=rest)
    yield from expect([pin_secrets(forced.objects), pod_pin(forced, [])], [{}, WAITS])


def own_secret() -> Iterator[str]:
    """A generated PIN can move to another Secret, but a Secret with another PIN is refused."""
    first, generated = installed()
    for there in (first.objects, [generated, claim(0)]):
        yield from refuses(OWN_SECRET, there, "the same PIN")
        yield from refuses(OWN_SECRET, [*there, secret("mine", "other")], "the same PIN")
    mine = secret("mine", pin_of(generated))
    moved = render(OWN_SECRET, there=[*first.objects, mine])
    yield from expect(pod_pin(render(OWN_SECRET, there=[*moved.objects, mine]), [mine]), pin_of(generated))


def pod_pin(release: Release, there: list[Object]) -> str | None:
    """Returns the PIN that the kubelet would mount from these Secrets. A later source replaces an earlier one."""
    secrets = {one["metadata"]["name"]: one["data"] for one in there if one["kind"] == "Secret"}
    volume = pin_volume(release.objects)
    files = {}
    for source in volume.get("projected", {}).get("sources", [volume] if volume else []):
        reference = source["secret"]
        data = secrets.get(reference.get("name") or reference["secretName"], {})
        if not data and not reference.get("optional"):
            return WAITS
        items = reference.get("items", [{"key": key, "path": key} for key in data])
        files |= {item["path"]: data[item["key"]] for item in items if item["key"] in data}
    return base64.b64decode(files["pin"]).decode() if "pin" in files else None


def refuses(values: Values, there: list[Object], reason: str) -> Iterator[str]:
    try:
        render(values, there=there)
    except helm.HelmError as error:
        if reason not in str(error):
            yield f"{values} is refused without {reason!r}: {error}"
    else:
        yield f"{values} must be refused with {reason!r}"


def upgrade_with_defaults(values: Values, there: list[Object]) -> Release:
    return render(values, there=there)


def installed() -> tuple[Release, Object]:
    """Returns a new release and its generated Secret, or a stand-in so that the other checks still run."""
    release = render({}, there=[])
    return release, pin_secrets(release.objects).get(GENERATED, secret(GENERATED, "not generated"))


def pin_secrets(objects: list[Object]) -> dict[str, Object]:
    return {one["metadata"]["name"]: one for one in objects if one["kind"] == "Secret" and "pin" in one["data"]}


def pin_volume(objects: list[Object]) -> Object:
    volumes = stateful_set(objects)["spec"]["template"]["spec"]["volumes"]
    return next((volume for volume in volumes if volume["name"] == "pin"), {})


def stateful_set(objects: list[Object]) -> Object:
    return next(one for one in objects if one["kind"] == "StatefulSet")


def pin_of(one: Object) -> str:
    return base64.b64decode(one["data"]["pin"]).decode()


def secret(name: str, pin: str, key: str = "pin") -> Object:
    data = {key: base64.b64encode(pin.encode()).decode()}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "data": data}


def claim(ordinal: int, name: str = NAME) -> Object:
    return {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": f"data-{name}-{ordinal}"}}
