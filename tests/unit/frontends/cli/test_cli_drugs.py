"""`pmp drugs`: the table of monitored drugs is loaded, listed and asked (rule 44)."""

import json
import os
import sqlite3
from collections.abc import Callable, Iterator
from contextlib import closing
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from threading import Thread

import pytest
import structlog

from frontends.cli import main
from frontends.cli.program_staff import drug_downloads
from tests.helpers.archives import zipped
from tests.helpers.drug_files import oxycodone, powder
from workers.settings import Settings

pytestmark = pytest.mark.long

SAMPLES = Path(__file__).parents[3] / "samples" / "drugs"
Pmp = Callable[..., tuple[int, str, str]]


@pytest.fixture
def pmp(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Iterator[Pmp]:
    """Run a command on an empty store of the test's own."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("PMP_SETTINGS_FILE", raising=False)
    monkeypatch.setenv("PMP_STORE", str(tmp_path / "pmp.db"))

    def run(*argv: str) -> tuple[int, str, str]:
        capsys.readouterr()
        code = main(argv)
        return code, *capsys.readouterr()

    assert run("migrate")[0] == 0
    yield run
    structlog.reset_defaults()


def test_rule_44_the_fda_directory_is_loaded_and_asked(pmp: Pmp) -> None:
    """Products, then their packages; a package answers by its own entry, another of its product by the product's."""
    code, out, _ = pmp("drugs", "load", str(SAMPLES / "product.txt"), str(SAMPLES / "package.txt"), "--json")
    assert (code, json.loads(out)) == (0, {"loaded": 6, "read": 6})
    assert json.loads(pmp("drugs", "show", "99901-001-10", "--json")[1])["ndc"] == "99901000110"
    assert json.loads(pmp("drugs", "show", "99901000199", "--json")[1])["ndc"] == "999010001"
    assert pmp("drugs", "show", "99901-005-01")[0] == 1
    assert pmp("drugs", "show", "12")[0] == 2
    assert [one["ndc"] for one in json.loads(pmp("drugs", "list", "--schedule", "IV", "--json")[1])] == [
        "099910002",
        "09991000201",
    ]


def test_rule_44_the_example_is_loaded_whole_or_not_at_all(pmp: Pmp, tmp_path: Path) -> None:
    """A dry run and a faulty file load nothing; the faulty line is told."""
    assert pmp("drugs", "load")[0] == 2
    code, _, err = pmp("drugs", "load", "no-such-file")
    assert (code, "no-such-file cannot be read: No such file or directory." in err) == (1, True)
    assert pmp("drugs", "load", "--example", "--dry-run")[0] == 0
    faulty = tmp_path / "faulty.csv"
    faulty.write_text("ndc,name,schedule,class,monitoring,for_animals\nnone,NAME,II,,any_supply,yes\n")
    code, _, err = pmp("drugs", "load", "--example", str(faulty))
    assert code == 1
    assert "faulty.csv: line 2, ndc" in err
    assert json.loads(pmp("drugs", "list", "--json")[1]) == []
    assert pmp("drugs", "load", "--example")[0] == 0
    assert "GABAPENTIN" in pmp("drugs", "list")[1]
    assert "not scheduled" in pmp("drugs", "show", "99901000401")[1]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "cp1252"])
def test_rule_44_the_directory_may_be_in_any_of_its_encodings(pmp: Pmp, tmp_path: Path, encoding: str) -> None:
    """With Windows' line ends, too; names stay as they are."""
    lines = (SAMPLES / "product.txt").read_text("utf-8").replace("Example ", "Examplé™ ").splitlines()
    (tmp_path / "product.txt").write_bytes("".join(f"{line}\r\n" for line in lines).encode(encoding))
    assert pmp("drugs", "load", str(tmp_path / "product.txt"))[0] == 0
    known = json.loads(pmp("drugs", "list", "--json")[1])
    assert known
    assert all("\r" not in str(one) and "\ufffd" not in one["name"] for one in known)
    assert all("Examplé™ " in one["name"] for one in known)


def test_rule_44_a_later_load_replaces_whole_or_not_at_all(
    pmp: Pmp, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Loaded again, each number has what was said last; a store that fails on the way keeps what it had."""
    header, rows = "ndc,name,schedule,class,monitoring,for_animals", range(6000)
    table = tmp_path / "table.csv"

    def load(schedule: str, last: str) -> int:
        lines = [f"{ndc:09},NAME,{schedule},,over_48_hours,yes" for ndc in rows]
        table.write_text("\n".join([header, *lines[:-1], f"{rows[-1]:09},{last},{schedule},,over_48_hours,yes"]))
        return pmp("drugs", "load", str(table))[0]

    assert load("II", "NAME") == 0
    with closing(sqlite3.connect(tmp_path / "pmp.db")) as connection:
        connection.execute(
            "CREATE TRIGGER bad BEFORE INSERT ON drugs WHEN new.name = 'BAD' BEGIN SELECT RAISE(ABORT, 'bad'); END"
        )
    assert load("III", "BAD") != 0
    assert {one["schedule"] for one in json.loads(pmp("drugs", "list", "--json")[1])} == {"II"}
    assert load("III", "NAME") == 0
    known = json.loads(pmp("drugs", "list", "--json")[1])
    assert (len(known), {one["schedule"] for one in known}) == (len(rows), {"III"})


def test_strengths_reach_products_and_packages_and_unknown_drugs_are_named(pmp, tmp_path):
    (tmp_path / "drugs.csv").write_text(
        "ndc,name,schedule,class,monitoring,for_animals,ingredient,strength,form\n"
        "999010001,Plain,II,opioid,over_48_hours,yes,,,tablet\n"
        "99901000101,Plain,II,opioid,over_48_hours,yes,,,tablet\n"
        "99901000201,Patch,II,opioid,over_48_hours,yes,,,\n"
        "999010003,Mixed,II,opioid,over_48_hours,yes,hydrocodone/acetaminophen,10/325 mg,tablet\n"
    )
    (tmp_path / "strengths.csv").write_text(
        "ndc,ingredient,strength\n99901000102,oxycodone,30\n999010001,oxycodone,5\n999010002,fentanyl_patch,25\n"
        "999010003,hydrocodone,10\n999010009,morphine,15\n"
    )
    pmp("drugs", "load", "drugs.csv")
    code, out, err = pmp("strengths", "strengths.csv", "--json")
    assert (code, json.loads(out), "999010009" in err) == (0, {"loaded": 4, "not_loaded": ["999010009"]}, True)
    for ndc, contains in {
        "99901000101": "oxycodone 5 mg tablet",
        "99901000102": "oxycodone 30 mg tablet",
        "99901000199": "oxycodone 5 mg tablet",
        "99901000201": "fentanyl 25 mcg/h",
        "99901000301": "hydrocodone/acetaminophen 10/325 mg tablet",
    }.items():
        assert contains in pmp("drugs", "show", ndc)[1]


def test_the_right_strength_undoes_what_a_mistyped_one_implied_but_no_other_correction(pmp, tmp_path):
    def load(form):
        (tmp_path / "drugs.csv").write_text(
            "ndc,name,schedule,class,monitoring,for_animals,ingredient,strength,form\n"
            f"999010001,Plain,II,opioid,over_48_hours,yes,,,{form}\n"
        )
        pmp("drugs", "load", "drugs.csv")

    def set_strength(strength):
        (tmp_path / "strengths.csv").write_text(f"ndc,ingredient,strength\n999010001,oxycodone,{strength}\n")
        pmp("strengths", "strengths.csv")
        return pmp("drugs", "show", "99901000101")[1]

    load("tablet")
    assert "oxycodone 50 mg ER tablet" in set_strength(50)
    assert "oxycodone 5 mg tablet" in set_strength(5)
    load("ER tablet")
    set_strength(50)
    assert "oxycodone 10 mg ER tablet" in set_strength(10)
    pmp("drugs", "revert", "999010001")
    assert json.loads(pmp("drugs", "list", "--json")[1]) == []


@pytest.mark.parametrize(
    ("listed", "strength", "is_usable"), [("", "0.666666666666667", True), ("1 mg", "1", True), ("", "10", False)]
)
def test_a_strength_gives_a_dose_or_a_warning(pmp, tmp_path, listed, strength, is_usable):
    (tmp_path / "drugs.csv").write_text(
        "ndc,name,schedule,class,monitoring,for_animals,ingredient,strength,form\n"
        f"999010001,Syrup,II,opioid,over_48_hours,yes,hydrocodone,{listed},syrup\n"
    )
    (tmp_path / "strengths.csv").write_text(f"ndc,ingredient,strength\n999010001,hydrocodone,{strength}\n")
    pmp("drugs", "load", "drugs.csv")
    code, _, err = pmp("strengths", "strengths.csv")
    amounts = json.loads(pmp("drugs", "show", "99901000101", "--json")[1])["amounts"]
    assert (code, bool(amounts), "999010001" not in err) == (0, is_usable, is_usable)


@pytest.mark.parametrize(
    ("line", "column"),
    [
        ("12,morphine,5", "ndc"),
        ("999010001,water,5", "ingredient"),
        ("999010001,morphine", "columns"),
        *((f"999010001,morphine,{strength}", "strength") for strength in ("0", "nan", "1e999999999", "5 mg")),
    ],
)
def test_a_wrong_strength_is_named(pmp, tmp_path, line, column):
    (tmp_path / "strengths.csv").write_text(f"ndc,ingredient,strength\n{line}\n")
    code, _, err = pmp("strengths", "strengths.csv")
    assert (code, f"line 2, {column}" in err) == (1, True)


@pytest.fixture
def served(monkeypatch):
    """What a local server answers in place of the FDA's: status, body, and how many bytes it promises beyond that.

    ``bulk`` is the body of ndc_unfinished.zip. Without it, that file is not found.
    """
    answer = {}

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            status, body, missing = answer["status"], answer["body"], answer["missing"]
            if self.path == "/ndc_unfinished.zip":
                status, body, missing = 200 if "bulk" in answer else 404, answer.get("bulk", b""), 0
            if self.path.startswith("/apology_objects/"):
                status = 404
            answer.setdefault("paths", []).append(self.path)
            location = answer.get("redirects", {}).get(self.path)
            if location:
                status = 302
            self.send_response(status)
            if status == 302:
                self.send_header("Location", location or "/apology_objects/abuse-detection-apology.html")
            self.send_header("Content-Length", str(len(body) + missing))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_):
            pass

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        monkeypatch.setenv("PMP_DRUG_DIRECTORY_URL", f"http://127.0.0.1:{server.server_port}/ndctext.zip")
        monkeypatch.setenv("no_proxy", "127.0.0.1")
        yield answer
        server.shutdown()


def test_rule_63_each_redirect_is_checked_before_it_is_followed(pmp, served, monkeypatch):
    def refuse_one_hop(url, _exempt):
        if url.endswith("/unverified"):
            raise ValueError("it has no verified TLS")

    monkeypatch.setattr(drug_downloads, "refuse_unverified_address", refuse_one_hop)
    redirects = {"/ndctext.zip": "/verified", "/verified": "/unverified", "/unverified": "/last"}
    served.update(status=200, body=b"", missing=0, redirects=redirects)
    code, _, err = pmp("drugs", "update")
    assert code != 0
    assert "no verified TLS" in err
    assert served["paths"] == ["/ndctext.zip", "/verified"]


@pytest.mark.parametrize("socks_scheme", ["socks", "socks5"])
@pytest.mark.parametrize(("proxy_scheme", "no_proxy"), [("http://", ""), ("", ""), ("http://", "127.0.0.1")])
def test_a_socks_proxy_beside_the_http_proxy_is_ignored(pmp, served, monkeypatch, socks_scheme, proxy_scheme, no_proxy):
    """The server is its own proxy, and then gets the whole URL instead of the path."""
    url = os.environ["PMP_DRUG_DIRECTORY_URL"]
    address = url.split("/")[2]
    proxies = {"http_proxy": proxy_scheme + address, "all_proxy": f"{socks_scheme}://{address}", "no_proxy": no_proxy}
    for name, value in proxies.items():
        monkeypatch.setenv(name, value)
        monkeypatch.setenv(name.upper(), value)
    served.update(status=503, body=b"", missing=0)
    assert "returned HTTP 503" in pmp("drugs", "update")[2]
    assert served["paths"] == ["/ndctext.zip" if no_proxy else url]


def test_a_socks_proxy_for_https_is_a_wrong_setting(pmp, served, monkeypatch):
    address = os.environ["PMP_DRUG_DIRECTORY_URL"].split("/")[2]
    monkeypatch.setenv("https_proxy", f"socks5://{address}")
    code, _, err = pmp("drugs", "update")
    assert (code, "https_proxy" in err, served) == (78, True, {})


def test_an_update_loads_the_directory_and_a_failed_one_leaves_the_table(pmp, served):
    directory = zipped({name: (SAMPLES / name).read_bytes() for name in ("package.txt", "product.txt")})
    pmp("drugs", "load", "--example")
    before = pmp("drugs", "list")
    for status, body, missing, exit_code, cause in (
        (503, b"", 0, 69, "returned HTTP 503"),
        (302, b"", 0, 69, "bot filter"),
        (200, directory[:-40], 40, 69, "ended after"),
        (200, directory[:-40], 0, 1, "incomplete"),
        (200, b"<html>Sorry</html>", 0, 1, "is not a valid header"),
        (200, b"ndc,name,schedule,class,monitoring,for_animals\n", 0, 1, "not the FDA's directory"),
    ):
        served.update(status=status, body=body, missing=missing)
        code, _, err = pmp("drugs", "update")
        assert (code, cause in err, pmp("drugs", "list")) == (exit_code, True, before)
    served.update(status=200, body=directory, missing=0)
    assert json.loads(pmp("drugs", "update", "--json")[1])["loaded"] == 6
    assert "without a monitored substance" in pmp("drugs", "show", "99901-005-01")[2]
    for schedule in ("ii", "CII", "2"):
        listed = json.loads(pmp("drugs", "list", "--schedule", schedule, "--json")[1])
        assert [one["ndc"] for one in listed] == ["999010001", "99901000110"]
    assert pmp("drugs", "list", "--schedule", "VI")[0] == 2


def test_an_update_loads_the_bulk_ingredients_and_their_failure_spares_the_directory(pmp, served):
    bulk = zipped({"unfinished_product.txt": powder("Testosterone").encode()})
    served.update(status=200, body=(SAMPLES / "product.txt").read_bytes(), missing=0)
    code, _, err = pmp("drugs", "update")
    assert (code, "ndc_unfinished.zip" in err) == (0, True)  # this copy of the directory never had the file
    served.update(bulk=bulk)
    assert pmp("drugs", "update")[::2] == (0, "")
    for no, (body, exit_code) in enumerate(((bulk[:-40], 1), (served["body"], 1), (None, 69))):
        served.update(body=oxycodone(5, f"99912-00{no}").encode(), bulk=body)
        if body is None:
            del served["bulk"]
        code, _, err = pmp("drugs", "update")
        assert (code, "ndc_unfinished.zip" in err) == (exit_code, True)
        assert "oxycodone" in pmp("drugs", "show", f"99912-00{no}-01")[1]
        assert "Testosterone, Schedule III" in pmp("drugs", "show", "99911-001-01")[1]


def test_an_update_from_the_default_address_fails_without_the_bulk_ingredients(pmp, served, monkeypatch):
    monkeypatch.setattr(Settings.model_fields["drug_directory_url"], "default", os.environ["PMP_DRUG_DIRECTORY_URL"])
    served.update(status=200, body=(SAMPLES / "product.txt").read_bytes(), missing=0)
    assert (pmp("drugs", "update")[0], pmp("drugs", "show", "99901-001-10")[0]) == (69, 0)


def test_a_labeler_of_devices_is_loaded_listed_and_taken_back(pmp, tmp_path):
    (tmp_path / "devices.csv").write_text("device_labeler\n9922\n")
    assert pmp("drugs", "load", str(SAMPLES / "product.txt"), "devices.csv")[0] == 0
    assert json.loads(pmp("drugs", "show", "9922-0001-01", "--json")[1])["drug_class"] == "device"
    assert "09922" in pmp("drugs", "list", "--corrections")[1]
    assert (pmp("drugs", "revert", "09922")[0], pmp("drugs", "show", "9922-0001-01")[0]) == (0, 1)


def test_doubtful_rows_are_named(pmp, tmp_path):
    (tmp_path / "own.csv").write_text(
        "Name;NDC;Schedule;Class;Monitoring;For animals;Note\nTablet;999020401;CIV;Benzodiazepine;Over 48 hours;Yes;new\n"
    )
    (tmp_path / "product.txt").write_text("PRODUCTNDC\tPROPRIETARYNAME\tDEASCHEDULE\n99911-001\tTwo\twords\tCII\n")
    code, out, _ = pmp("drugs", "load", "own.csv", "product.txt", "--json", "--details")
    remarks = [(one["kind"], one["file"], one["line"]) for one in json.loads(out)["remarks"]]
    assert (code, ("doubtful", "own.csv", 2) in remarks, ("left_out", "product.txt", 2) in remarks) == (0, True, True)
    assert "with product.txt" in pmp("drugs", "load", str(SAMPLES / "package.txt"))[2]
    assert "999020401" in pmp("drugs", "list", "--corrections")[1]
    assert [pmp("drugs", "revert", "99902-0401")[0] for _ in range(2)] == [0, 1]
