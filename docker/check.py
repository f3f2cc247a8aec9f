"""The images and the Compose files, without an engine: linted, valid, and true to what they promise.

Run by `cargo xtask check`. What they do is tried by the stories `containers` of chaos-tests.
Docker versions differ in their handling of tmpfs, concurrent builds, `COPY` options and secret ownership.
"""

import pathlib
import re
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from typing import Any

import compose_spec
import yaml

ROOT = pathlib.Path(__file__).resolve().parent.parent
COMPOSE = ROOT / "docker-compose.yml"
SOFTHSM = ROOT / "docker-compose.softhsm.yml"
# The pages that show `docker build`.
BUILD_PAGES = [*(ROOT / "docs" / "operating").glob("deploy*.md"), ROOT / "helm" / "strongroom" / "README.md"]
NODES = ["n1", "n2", "n3"]
USER = "65532:65532"


def problems() -> Iterator[str]:
    yield from of_dockerfile((ROOT / "Dockerfile").read_text())
    yield from of_context((ROOT / ".dockerignore").read_text().split())
    yield from of_scripts(sorted((ROOT / "docker").glob("*.sh")))
    plain = yaml.safe_load(COMPOSE.read_text())
    softhsm = yaml.safe_load(SOFTHSM.read_text())
    for file in sorted(ROOT.glob("docker-compose*.yml")):
        yield from of_schema(file.name, yaml.safe_load(file.read_text()))
    yield from of_services(plain["services"])
    yield from of_documented_builds([plain["services"]["setup"], softhsm["services"]["setup"]])
    for kind, services in [("embedded", plain["services"]), ("pkcs11", softhsm["services"])]:
        yield from of_nodes(kind, services)


def of_dockerfile(text: str) -> Iterator[str]:
    hadolint = pathlib.Path(sys.executable).parent / "hadolint"
    lint = subprocess.run([hadolint, "-"], input=text, capture_output=True, text=True, check=False)
    if lint.returncode != 0:
        yield f"hadolint:\n{lint.stdout}{lint.stderr}"
    for word in ["# syntax=", "--chmod", "--mount", "<<"]:
        if word in text:
            yield f"Dockerfile: the builder of Debian 12 does not know {word}"

    stages = {
        name: body
        for _, name, body in re.findall(r"^FROM (\S+) AS (\S+)\n(.*?)(?=^FROM |\Z)", text, re.MULTILINE | re.DOTALL)
    }
    for base in re.findall(r"^FROM (\S+)", text, re.MULTILINE):
        if not (base.startswith("${") or base == "scratch" or base in stages):
            yield f"Dockerfile: no argument replaces the base {base}"
    if not text.endswith("\nFROM strongroom\n"):
        yield "Dockerfile: the default is not `strongroom`"
    # The lean image can not be built on the other one, and yet has to say the same of itself.
    said = [body[body.index("ENV ") :].split("\nVOLUME")[0].strip() for body in (stages["program"], stages["lean"])]
    if said[0] != said[1]:
        yield "Dockerfile: `program` and `lean` differ in what they say of themselves"
    for name in ["program", "softhsm", "lean"]:
        if re.findall(r"^USER (\S+)", stages[name], re.MULTILINE)[-1:] != [USER]:
            yield f"Dockerfile: {name} runs as another user than {USER}"
    for name in ["strongroom", "softhsm", "lean"]:
        if "VOLUME /var/lib/strongroom" not in stages[name]:
            yield f"Dockerfile: {name} has no volume"

    version = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    if f"\nARG VERSION={version}\n" not in text:
        yield f"Dockerfile: VERSION is not {version}"
    for file in [COMPOSE, SOFTHSM]:
        tags = set(re.findall(r"image: strongroom:([0-9.]+)", file.read_text()))
        if tags != {version}:
            yield f"{file.name}: images of {tags}, not of {version}"


def of_documented_builds(services: list[dict[str, Any]]) -> Iterator[str]:
    """Each documented `docker build` gives its target the same name as the Compose service that builds it."""
    images = {service["build"]["target"]: service["image"] for service in services}
    for page in BUILD_PAGES:
        commands = re.findall(r"^docker build .*$", page.read_text(), re.MULTILINE)
        if not commands:
            yield f"{page.relative_to(ROOT)}: there is no `docker build`"
        for command in commands:
            build = re.fullmatch(r"docker build (?:--target (\S+) )?--tag (\S+) \.", command)
            if not build or images.get(build[1] or "strongroom") != build[2]:
                yield f"{page.relative_to(ROOT)}: `{command}` must build one of {images}"


def of_context(patterns: list[str]) -> Iterator[str]:
    members = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["members"]
    missing = [member for member in members if not any(f"!{member}/".startswith(f"{it}/") for it in patterns)]
    if "*" not in patterns or missing:
        yield f".dockerignore: the build does not see {missing}, or sees everything"


def of_scripts(scripts: list[pathlib.Path]) -> Iterator[str]:
    for script in scripts:
        parsed = subprocess.run(["sh", "-n", script], capture_output=True, text=True, check=False)
        if parsed.returncode != 0:
            yield f"{script.name}: {parsed.stderr}"


def of_schema(name: str, document: dict[str, Any]) -> Iterator[str]:
    """By a strict reader of the Compose specification, which versions 2 and later of Compose follow."""
    try:
        compose_spec.PyCompose.from_yaml(yaml.safe_dump(document))
    except ValueError as error:
        yield f"{name}: {error}"


def of_services(services: dict[str, Any]) -> Iterator[str]:
    if [name for name, service in services.items() if "build" in service] != ["setup"]:
        yield "compose: one service builds the image, and the others wait for it"
    published = [port for service in services.values() for port in service.get("ports", [])]
    if len(set(published)) != len(NODES) or not all(port.startswith("127.0.0.1:") for port in published):
        yield f"compose: not three ports on loopback: {published}"
    for name, service in services.items():
        if service.get("read_only") is not True or service.get("cap_drop") != ["ALL"]:
            yield f"compose: {name} is not confined"
        if "no-new-privileges:true" not in service.get("security_opt", []):
            yield f"compose: {name} may gain privileges"
        if name in NODES and ("user" in service or "cap_add" in service):
            yield f"compose: {name} may do more than a node has to"


def of_nodes(kind: str, services: dict[str, Any]) -> Iterator[str]:
    """Each node has a volume of its own, and the configuration that fits its service."""
    volumes, zones = set(), set()
    for name in NODES:
        mounted = {target: source for source, target, *_ in (volume.split(":") for volume in services[name]["volumes"])}
        volumes.add(mounted["/var/lib/strongroom"])
        settings = tomllib.loads((ROOT / mounted["/etc/strongroom/node.toml"]).read_text())
        zones.add(settings["node"]["zone"])
        if settings["node"]["name"] != name or settings["hsm"]["kind"] != kind:
            yield f"compose: {name} has the configuration of {settings['node']['name']}, {settings['hsm']['kind']}"
        for section, port in [("api", 8443), ("peers", 8444)]:
            if settings[section]["advertise"] != f"{name}:{port}":
                yield f"compose: {name} advertises {settings[section]['advertise']}"
        bootstrap = settings["bootstrap"]
        if bootstrap["expect"] != NODES or bootstrap["peers"] != [f"{node}:8444" for node in NODES]:
            yield f"compose: {name} expects {bootstrap['expect']} at {bootstrap['peers']}"
        files = [bootstrap[f"{file}_file"] for file in ["secret", "operators", "grant"]]
        for file in [settings["hsm"]["pin_file"], *files]:
            if file not in mounted:
                yield f"compose: {name} is not given {file}"
    if len(volumes) != len(NODES) or len(zones) != len(NODES):
        yield f"compose: {kind}: the nodes share a volume or a zone"


def main() -> int:
    found = list(problems())
    for problem in found:
        print(f"docker: {problem}", file=sys.stderr)
    print(f"docker: {len(found)} problems")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
