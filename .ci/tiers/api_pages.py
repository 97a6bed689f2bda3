"""Checks that every type of ours in a documented signature has a page in the rustdoc of `roadstead`.

Run it after `cargo doc --no-deps`, without `--document-private-items`, which adds private fields to the pages. Rustdoc
links a type without such a page to the crate that defines it, or not at all. Trait implementations are not checked.
"""

import html
import os
import re
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# Types of dependencies, which `--no-deps` leaves unlinked, that share their name with a type of ours.
FOREIGN = {"Error", "Receiver"}

DEFINITION = re.compile(r"^\s*pub (?:struct|enum|trait) (\w+)", re.MULTILINE)
TRAIT_IMPLEMENTATIONS = re.compile(r'<h2 id="(?:\w+-implementations|implementors|foreign-impls|aliased-type)"')
# Methods and variants, and fields.
MEMBERS = (r'<h[34] class="code-header">(.*?)</h[34]>', r'class="anchor field">[^<]*</a><code>(.*?)</code>')
DECLARATION = r'<pre class="rust item-decl"><code>(.*?)</code>'
LINK = re.compile(r'<a [^>]*?href="([^"]*)"[^>]*>(.*?)</a>')
# Not the name that a variant or an alias declares, and not an associated type.
TYPE_NAME = re.compile(r"(?<=\W)(?<!::)(?<!type )[A-Z]\w*\b(?! =)")


def signatures(page: Path) -> Iterator[str]:
    text = TRAIT_IMPLEMENTATIONS.split(page.read_text(encoding="utf-8"))[0]
    has_members = page.name.startswith(("struct.", "enum.", "trait."))
    for pattern in MEMBERS if has_members else (DECLARATION,):
        yield from re.findall(pattern, text, re.DOTALL)


def types_without_page(signature: str, ours: set[str]) -> set[str]:
    elsewhere = {name for target, name in LINK.findall(signature) if "/roadstead_" in target}
    unlinked = html.unescape(re.sub(r"<[^>]*>", "", LINK.sub("_", signature)))
    return elsewhere | ours.intersection(TYPE_NAME.findall(unlinked))


def problems(docs: Path, ours: set[str]) -> list[str]:
    found = [(page, it) for page in docs.rglob("*.html") for it in signatures(page)]
    if not found:
        return [f"found no signatures in {docs}; run `cargo doc --no-deps` first"]
    missing = {(page.relative_to(docs), name) for page, it in found for name in types_without_page(it, ours)}
    return [f"{page}: {name} has no page; export it in impl/src, or hide its user" for page, name in sorted(missing)]


def main() -> None:
    sources = [*ROOT.glob("spec/src/**/*.rs"), *ROOT.glob("impl/crates/*/src/**/*.rs")]
    ours = {name for it in sources for name in DEFINITION.findall(it.read_text(encoding="utf-8"))}
    docs = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "doc/roadstead"
    if found := problems(docs, ours - FOREIGN):
        sys.exit("\n".join(found))
    print("every type in a documented signature has a page")


if __name__ == "__main__":
    main()
