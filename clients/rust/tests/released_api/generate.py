"""Writes items.rs, which names every public item of `client` and `wire`. Run it at each release:

    RUSTC_BOOTSTRAP=client,wire,values,model_types,merkle_log \\
    RUSTDOCFLAGS='-Z unstable-options --output-format json' \\
        cargo doc --no-deps -p client -p wire -p values -p model-types -p merkle-log
    python3 clients/rust/tests/released_api/generate.py target/doc

The previous items.rs must compile first, which shows that the new one loses nothing.
"""

import json
import re
import sys
import textwrap
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

Json = Any

# The version of rustdoc's unstable output that this script understands.
FORMAT_VERSION = 57
CRATES = ["client", "wire", "values", "model_types", "merkle_log"]

# Items from other crates that items.rs can use without a path.
IMPORTS = """\
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::str::FromStr;

use client::wire::*;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::{any, require_send};
"""
IN_SCOPE = [
    "AsRef", "BTreeMap", "BTreeSet", "Box", "Clone", "Copy", "Debug", "Default", "DeserializeOwned", "Display",
    "Eq", "Fn", "FnMut", "FnOnce", "From", "FromIterator", "FromStr", "Hash", "Into", "IntoIterator", "Iterator",
    "Option", "Ord", "PartialEq", "PartialOrd", "Result", "Send", "Serialize", "Sized", "String", "Sync", "TryFrom",
    "Vec",
]  # fmt: skip
IGNORED_TRAITS = ["Freeze", "RefUnwindSafe", "StructuralPartialEq", "Unpin", "UnsafeUnpin", "UnwindSafe"]


@dataclass(frozen=True)
class Item:
    crate: str
    id: int

    @property
    def json(self) -> Json:
        return DOCUMENTS[self.crate]["index"][str(self.id)]

    @property
    def kind(self) -> str:
        return next(iter(self.json["inner"]))

    @property
    def inner(self) -> Json:
        return self.json["inner"][self.kind]

    def children(self, ids: list[int | None]) -> list["Item"]:
        return [Item(self.crate, id) for id in ids if id is not None]


def load(folder: Path) -> dict[str, Json]:
    documents = {crate: json.loads((folder / f"{crate}.json").read_text()) for crate in CRATES}
    if any(document["format_version"] != FORMAT_VERSION for document in documents.values()):
        sys.exit(f"rustdoc's format must be version {FORMAT_VERSION}: update this script")
    return documents


def resolve(crate: str, id: int) -> Item | None:
    """Finds the definition of an item that `crate` refers to, if it is in one of CRATES."""
    if str(id) in DOCUMENTS[crate]["index"]:
        return Item(crate, id)
    wanted = DOCUMENTS[crate]["paths"][str(id)]
    owner = wanted["path"][0]
    for other, found in DOCUMENTS.get(owner, {"paths": {}})["paths"].items():
        if (found["path"], found["kind"]) == (wanted["path"], wanted["kind"]):
            return Item(owner, int(other))
    return None


def exports(module: Item, prefix: str) -> Iterator[tuple[str, Item]]:
    """Yields the public path and the definition of each item, following re-exports and aliases."""
    for item in module.children(module.inner["items"]):
        name = item.json["name"]
        if item.kind == "extern_crate" or (item.kind == "use" and item.inner["source"] == "wire"):
            continue
        if item.kind == "use":
            use, target = item.inner, resolve(item.crate, item.inner["id"])
            if target is None:
                sys.exit(f"{use['source']} is re-exported: add its crate to CRATES")
            if use["is_glob"]:
                yield from exports(target, prefix)
                continue
            name, item = use["name"], target
        if item.kind == "type_alias" and (path := item.inner["type"].get("resolved_path")):
            item = (not path["args"] and resolve(item.crate, path["id"])) or item
        if item.kind == "module":
            yield from exports(item, f"{prefix}{name}::")
        else:
            yield prefix + name, item


def members(item: Item) -> list[Item]:
    """Returns the public fields of a struct or variant, or the variants of an enum."""
    if item.kind == "enum":
        return item.children(item.inner["variants"])
    if item.kind not in ("struct", "variant") or isinstance(item.inner["kind"], str):
        return []
    (shape,) = item.inner["kind"].values()
    return item.children(shape if isinstance(shape, list) else shape["fields"])


def impls(item: Item) -> list[Item]:
    all_impls = item.children(item.inner.get("impls", []))
    return [impl for impl in all_impls if not impl.inner["blanket_impl"]]


def methods(item: Item) -> Iterator[tuple[Item, Item]]:
    """Yields each inherent method or constant, after the `impl` block that has it."""
    for impl in impls(item):
        if not impl.inner["trait"]:
            yield from ((impl, method) for method in impl.children(impl.inner["items"]))


def mentioned(crate: str, value: Json) -> Iterator[Item]:
    if isinstance(value, dict):
        if "resolved_path" in value and (item := resolve(crate, value["resolved_path"]["id"])):
            yield item
        value = list(value.values())
    if isinstance(value, list):
        for part in value:
            yield from mentioned(crate, part)


def requests() -> set[Item]:
    """Returns the types that callers construct: request bodies, arguments, and their parts."""
    pending = [item for item in NAMES if "deny_unknown_fields" in str(item.json["attrs"])]
    for item in NAMES:
        for _, method in methods(item) if item.crate == "client" else []:
            pending += mentioned("client", method.inner.get("sig", {}).get("inputs"))
    found: set[Item] = set()
    while pending:
        # The client's own types, such as its errors, are never sent.
        if (item := pending.pop()) not in found and item.crate != "client":
            found.add(item)
            pending += members(item)
            if item.kind in ("struct_field", "type_alias"):
                pending += mentioned(item.crate, item.inner)
    return found


class Renderer:
    """Renders the types in one item, and collects the generic parameters that they need."""

    def __init__(self, crate: str, *generics: Json, self_type: Json = None) -> None:
        self.crate, self.self_type = crate, self_type
        self.parameters: dict[str, list[str]] = {}
        for parameter in (parameter for each in generics for parameter in each["params"]):
            if (kind := parameter["kind"].get("type")) and not kind["is_synthetic"]:
                self.parameters[parameter["name"]] = self.bounds(kind["bounds"])
        for predicate in (predicate for each in generics for predicate in each["where_predicates"]):
            bound = predicate["bound_predicate"]
            self.parameters[self.type(bound["type"])] += self.bounds(bound["bounds"])

    def generics(self) -> str:
        declared = (
            f"{name}: {' + '.join(dict.fromkeys(bounds))}" if bounds else name
            for name, bounds in self.parameters.items()
        )
        return f"[{', '.join(declared)}] " if self.parameters else ""

    def bounds(self, bounds: list[Json]) -> list[str]:
        return [
            "?" * (bound["trait_bound"]["modifier"] == "maybe") + self.path(bound["trait_bound"]["trait"], "'static ")
            if "trait_bound" in bound
            else "'static"
            for bound in bounds
        ]

    def path(self, path: Json, lifetime: str = "") -> str:
        crate, *modules, name = DOCUMENTS[self.crate]["paths"][str(path["id"])]["path"]
        if crate in CRATES:
            name = NAMES.get(resolve(self.crate, path["id"]), "_")
        elif name == "Deserialize":
            return "DeserializeOwned"
        elif crate in ("alloc", "core", "std") and (name not in IN_SCOPE or modules[0] == "io"):
            name = f"std::{modules[0]}::{name}"
        elif name not in IN_SCOPE:
            name = f"{crate.removesuffix('_core')}::{name}"
        return name if name == "_" else name + self.arguments(path["args"], lifetime)

    def arguments(self, arguments: Json, lifetime: str) -> str:
        if not arguments:
            return ""
        if call := arguments.get("parenthesized"):
            output = f" -> {self.type(call['output'])}" if call["output"] else ""
            return f"({', '.join(map(self.type, call['inputs']))}){output}"
        angle = arguments["angle_bracketed"]
        parts = ["'static" for each in angle["args"] if "lifetime" in each and lifetime]
        parts += [self.type(each["type"], lifetime) for each in angle["args"] if "type" in each]
        for each in angle["constraints"]:
            value = self.type(each["binding"]["equality"]["type"], lifetime)
            parts.append(f"{each['name']} = {value}")
        return f"<{', '.join(parts)}>" if parts else ""

    def type(self, type_: Json, lifetime: str = "") -> str:
        """`lifetime` is given to references in places where Rust does not infer one."""
        ((kind, inner),) = type_.items()
        match kind:
            case "resolved_path":
                return self.path(inner, lifetime)
            case "generic" if inner == "Self":
                return self.type(self.self_type, lifetime)
            case "generic" | "primitive":
                return inner
            case "borrowed_ref":
                own = "'static " if inner["lifetime"] == "'static" else lifetime
                return f"&{own}{'mut ' * inner['is_mutable']}{self.type(inner['type'], lifetime)}"
            case "qualified_path":
                return f"{self.type(inner['self_type'])}::{inner['name']}"
            case "dyn_trait":
                return "dyn " + " + ".join(self.path(each["trait"]) for each in inner["traits"])
            case "function_pointer":
                inputs = ", ".join(self.type(input_) for _, input_ in inner["sig"]["inputs"])
                return f"fn({inputs}) -> {self.output(inner['sig']['output'])}"
            case "slice":
                return f"[{self.type(inner, lifetime)}]"
            case "array":
                length = inner["len"] if inner["len"].isdigit() else "_"
                return f"[{self.type(inner['type'], lifetime)}; {length}]"
            case "tuple":
                return f"({', '.join(self.type(part, lifetime) for part in inner)})"
            case "impl_trait":
                bounds = self.bounds(inner)
                name = f"Impl{len(self.parameters)}"
                self.parameters[name] = bounds
                return name
        sys.exit(f"cannot render {type_}: update this script")

    def output(self, type_: Json) -> str:
        if type_ is None:
            return "()"
        return "_" if "impl_trait" in str(type_) else self.type(type_)


def turbofish(type_: str) -> str:
    return type_.replace("<", "::<", 1)


def function(path: str, item: Item, renderer: Renderer) -> str:
    signature = item.inner["sig"]
    inputs = ", ".join(renderer.type(type_) for _, type_ in signature["inputs"])
    kind = "async fn" if item.inner["header"]["is_async"] else "fn"
    output = renderer.output(signature["output"])
    return f"function! {{ {renderer.generics()}{path}: {kind}({inputs}) -> {output} }}"


def data(path: str, item: Item, renderer: Renderer, type_: str) -> Iterator[str]:
    """Checks the fields of a struct or variant. `type_` is the struct or the variant's enum."""
    kind, fields = item.inner["kind"], members(item)
    if kind == "plain":
        return
    if kind == "unit":
        yield f"constant! {{ {path}: {type_} }}"
        return
    (shape,) = kind.values()
    if isinstance(shape, list):
        if None not in shape:
            inputs = ", ".join(renderer.type(field.inner) for field in fields)
            yield f"function! {{ {renderer.generics()}{path}: fn({inputs}) -> {type_} }}"
    elif fields or not shape["has_stripped_fields"]:
        names = (re.sub("^type$", "r#type", field.json["name"]) for field in fields)
        types = (renderer.type(field.inner) for field in fields)
        listed = ", ".join(map("{}: {}".format, names, types))
        is_open = shape["has_stripped_fields"] or "non_exhaustive" in item.json["attrs"]
        rest = "" if item in REQUESTS and not is_open else "; .."
        yield f"fields! {{ {renderer.generics()}{path} {{ {listed}{rest} }} }}"


def checks(name: str, item: Item) -> Iterator[str]:
    if item.kind == "constant":
        yield f"constant! {{ {name}: {Renderer(item.crate).type(item.inner['type'])} }}"
        return
    renderer = Renderer(item.crate, item.inner["generics"])
    if item.kind == "function":
        yield function(name, item, renderer)
        return
    type_ = f"{name}<{', '.join(renderer.parameters)}>" if renderer.parameters else name
    if item.kind == "type_alias":
        target = renderer.type(item.inner["type"])
        yield f"function! {{ {renderer.generics()}std::convert::identity: fn({type_}) -> {target} }}"
    elif item.kind == "struct":
        yield from data(turbofish(type_), item, renderer, type_)
    elif item.kind == "enum":
        plain = [each.json["name"] for each in members(item) if each.inner["kind"] == "plain"]
        if plain:
            yield f"variants! {{ {renderer.generics()}{type_}: {' '.join(plain)} }}"
        for variant in members(item):
            yield from data(f"{turbofish(type_)}::{variant.json['name']}", variant, renderer, type_)
    elif item.kind == "trait":
        for member in item.children(item.inner["items"]):
            renderer = Renderer(item.crate, self_type={"generic": "T"})
            renderer.parameters["T"] = [name]
            yield associated("T", member, renderer)
    else:
        sys.exit(f"cannot check the {item.kind} {name}: update this script")
    for impl, method in methods(item):
        generics = [each.inner["generics"] for each in (impl, method) if "generics" in each.inner]
        renderer = Renderer(item.crate, *generics, self_type=impl.inner["for"])
        owner = renderer.type(impl.inner["for"]).replace(NAMES[item], name, 1)
        yield associated(turbofish(owner), method, renderer)


def associated(owner: str, member: Item, renderer: Renderer) -> str:
    path = f"{owner}::{member.json['name']}"
    if member.kind == "function":
        return function(path, member, renderer)
    type_ = renderer.type(member.inner["type"])
    return f"constant! {{ {renderer.generics()}{path}: {type_} }}"


def trait_checks() -> Iterator[str]:
    """Checks the traits of every type. Types that have the same traits share one check."""
    traits: dict[tuple[str, str], set[str]] = defaultdict(set)
    for item in NAMES:
        for impl in (impl.inner for impl in impls(item)):
            trait = impl["trait"]
            if not trait or impl["is_negative"] or trait["path"] in IGNORED_TRAITS:
                continue
            renderer = Renderer(item.crate, impl["generics"], self_type=impl["for"])
            type_, bound = renderer.type(impl["for"], "'static "), renderer.path(trait, "'static ")
            if "_" not in re.split(r"\W", f"{type_} {bound} {renderer.generics()}"):
                traits[renderer.generics(), type_].add(bound)
    types: dict[tuple[str, str], list[str]] = defaultdict(list)
    for (generics, type_), bounds in sorted(traits.items()):
        types[generics, " + ".join(sorted(bounds))].append(type_)
    for (generics, bounds), each in sorted(types.items()):
        yield f"implement! {{ {generics}({bounds}) for {', '.join(each)} }}"


def root(crate: str) -> Item:
    return Item(crate, DOCUMENTS[crate]["root"])


DOCUMENTS = load(Path(sys.argv[1]))
EXPORTS = dict([*exports(root("wire"), ""), *exports(root("client"), "client::")])
NAMES = {item: name for name, item in EXPORTS.items()}
REQUESTS = requests()

lines = [line for name in sorted(EXPORTS) for line in checks(name, EXPORTS[name])]
wrapped = (
    textwrap.fill(line, 120, subsequent_indent="    ", break_on_hyphens=False) for line in [*lines, *trait_checks()]
)
header = "//! Generated by `generate.py`. Do not edit.\n\n"
Path(__file__).with_name("items.rs").write_text(f"{header}{IMPORTS}\n" + "\n".join(wrapped) + "\n")
