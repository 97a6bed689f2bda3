import tempfile
import unittest
from pathlib import Path

from api_pages import problems

PLACES = [
    ("struct.A.html", '<h4 class="code-header">pub fn f() -&gt; Option&lt;{}&gt;</h4>'),
    ("struct.A.html", '<a href="#structfield.f" class="anchor field">§</a><code>f: {}</code>'),
    ("enum.A.html", '<h3 class="code-header">Inner({})</h3>'),
    ("fn.f.html", '<pre class="rust item-decl"><code>pub fn f(\n    it: {},\n)</code></pre>'),
]


def check(name, text):
    with tempfile.TemporaryDirectory() as docs:
        Path(docs, name).write_text(text, encoding="utf-8")
        return "".join(problems(Path(docs), {"Inner"}))


class ApiPages(unittest.TestCase):
    def test_a_type_without_a_page_is_reported(self):
        for name, place in PLACES:
            for it in ["Inner", '<a class="struct" href="../roadstead_base/struct.Inner.html">Inner</a>']:
                self.assertIn(f"{name}: Inner has no page", check(name, place.format(it)))

    def test_exported_and_foreign_types_pass(self):
        for name, place in PLACES:
            for it in ["Bytes", '<a class="struct" href="node/struct.Inner.html">Inner</a>']:
                self.assertEqual(check(name, place.format(it)), "")

    def test_unrecognized_markup_is_an_error(self):
        self.assertIn("found no signatures", check("struct.A.html", "<p>Inner</p>"))
