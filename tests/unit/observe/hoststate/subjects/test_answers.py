"""Which changes in the answer of a service are losses, and which are only warnings."""

import base64
from datetime import UTC, datetime, timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding

from blackstart.observe.hoststate.model import (
    AddressInterfaceInfo,
    ServerCertificate,
    ServiceProbeExchange,
    ServiceProbeReply,
    ServiceProbeRequest,
)
from blackstart.observe.hoststate.subjects.answers import (
    BAD_GATEWAY,
    FROM_OUTSIDE,
    MISSING_CONTENT,
    SERVER_ERROR,
    describe_answer,
    parse_answer,
)
from tests.support.states.subject_cases import (
    case,
    engines,
    lost,
    pending,
    table,
    uncompared,
    warning,
)

NONE = {"answers": {}}


def reply(protocol="http", ask=(), key="q", **fields):
    usual = {"id": key, "protocol": protocol, "endpoint": "", "owner": "web.service", "port": 80}
    question = ServiceProbeRequest(**usual | dict(ask))
    return {
        "answers": {
            key: ServiceProbeExchange(question=question, answer=ServiceProbeReply(**fields))
        }
    }


def page(status=200, **fields):
    return reply(status=status, **{"final": status} | fields)


def redirect(to, **fields):
    return page(302, redirect=to, **{"final": 200} | fields)


def both(*parts):
    return {"answers": {key: it for part in parts for key, it in part["answers"].items()}}


LOST, CHANGED = lost(subject="q"), warning(subject="q#reply")
CONTAINER = {"container": True}
OTHER_PAGE = warning("with another page", subject="q#page")


@pytest.mark.extended(keep=5)
@table(
    case("same", page(), page()),
    case("error", page(), reply(error="reset"), lost("and now fails: reset", after="reset")),
    case("no listener", page(), NONE, lost("no server of that kind listens")),
    case("200 to 400", page(), page(400), lost("web: port 80 answered 200, and now 400")),
    case("200 to 399", page(), page(399), CHANGED),
    case("399 to 400", page(399), page(400), LOST),
    case("400 to 404", page(400), page(404), CHANGED),
    case("400 to 500", page(400), page(500), LOST),
    case("400 stays", page(400), page(400)),
    case("404 to 200", page(404), page(), CHANGED),
    case("404 to 499", page(404), page(499), CHANGED),
    case("404 to 500", page(404), page(500), LOST),
    case("404 to 502", page(404), page(502), LOST),
    case("401 to 404", page(401), page(404), LOST),
    case("403 to 404", page(403), page(404), CHANGED),
    case("401 to 200", page(401), page(), LOST),
    case("403 to 299", page(403), page(299), LOST),
    case("403 to 300", page(403), page(300), CHANGED),
    case("401 to a login page", page(401), redirect("/login"), CHANGED),
    case("to set-up", page(), redirect("/install.php"), LOST),
    case("set-up before", redirect("/install.php"), redirect("/install.php")),
    case("placeholder", page(), page(page="a default page"), LOST),
    case("placeholder before", page(page="a default page"), page(page="a default page")),
    case("placeholder gone", page(page="a default page"), page()),
    case("other path", redirect("/a"), redirect("/b"), CHANGED),
    case("no redirect", redirect("/a"), page(), CHANGED),
    case("no login", redirect("/login"), page(), LOST),
    case("other login", redirect("/login"), redirect("/sso"), CHANGED),
    case("other site", redirect("http://a/"), redirect("http://b/"), LOST),
    case("own name", redirect("/a", ask={"name": "a.lan"}), redirect("http://a.lan/a"), CHANGED),
    case("own address", redirect("/a", ask={"address": "a"}), redirect("http://a/a"), CHANGED),
    case(
        "container's address", redirect("http://a/", ask=CONTAINER), redirect("http://b/"), CHANGED
    ),
    case(
        "published container",
        redirect("http://a/", ask=CONTAINER | {"listens_on": ("::",)}),
        redirect("http://b/"),
        LOST,
    ),
    case(
        "status field",
        page(values={"a": "1", "b": "2"}),
        page(values={"a": "3"}),
        lost("answered a: 1, and now a: 3", subject="q#status"),
    ),
    case("same status field", page(values={"a": "1"}), page(values={"a": "1"})),
    case("error text", page(size=101), page(size=50, shows_error=True), lost(subject="q#error")),
    case(
        "error text in half of the page",
        page(size=2048),
        page(size=1024, shows_error=True),
        pending(subject="q#error", is_doubt=True),
    ),
    case(
        "error text in under half of the page",
        page(size=4001),
        page(size=2000, shows_error=True),
        lost("in place of its content"),
    ),
    case("error text in a short page", page(size=1023), page(size=1023, shows_error=True), lost()),
    case("error text before", page(size=99, shows_error=True), page(size=1, shows_error=True)),
    case("title", page(digest="a"), page(digest="b"), OTHER_PAGE),
    case("much smaller", page(size=1024), page(size=255), warning("1024 bytes, and now with 255")),
    case("large and much smaller", page(size=9000), page(size=1), warning(subject="q#page")),
    case("a quarter of the size", page(size=1024), page(size=256)),
    case("small page shrinks", page(size=1023), page(size=1)),
)
def test_url_that_now_fails_redirects_or_needs_no_login_is_a_regression(row):
    row.check()


DEFAULT_SITE = page(key="r", digest="b", ask={"name": "b.lan", "path": "/"})


@table(
    case(
        "page of another site",
        both(page(digest="a"), DEFAULT_SITE),
        both(page(digest="b"), DEFAULT_SITE),
        lost("with its own page, and now with that of port 80 (b.lan)", subject="q#page"),
    ),
    case(
        "already lost",
        both(page(digest="a"), DEFAULT_SITE),
        both(page(404, digest="b"), DEFAULT_SITE),
        LOST,
    ),
    case(
        "no title before",
        both(page(), DEFAULT_SITE),
        both(page(digest="b"), DEFAULT_SITE),
        OTHER_PAGE,
    ),
    case(
        "no title now",
        both(page(digest="a"), page(key="r")),
        both(page(), page(key="r")),
        OTHER_PAGE,
    ),
)
def test_virtual_host_that_serves_the_page_of_another_is_a_regression(row):
    row.check()


def dns(result, name="a.lan", **fields):
    return reply("dns", {"name": name, "path": "A", "port": 53}, result=result, **fields)


@table(
    case(
        "name gone",
        dns("NOERROR"),
        dns("NXDOMAIN"),
        lost("the query for a.lan (A) to port 53 answered NOERROR...", port="53/udp"),
    ),
    case("name appears", dns("NXDOMAIN"), dns("NOERROR"), CHANGED),
    case("stops refusing", dns("REFUSED", refused=True), dns("NOERROR"), LOST),
    case("starts refusing", dns("NXDOMAIN"), dns("REFUSED", refused=True), LOST),
    case(
        "records", dns("NOERROR", digest="a"), dns("NOERROR", digest="b"), lost(subject="q#records")
    ),
    case("same records", dns("NOERROR", digest="a"), dns("NOERROR", digest="a")),
    case("root servers", dns("NOERROR", ".", digest="a"), dns("NOERROR", ".", digest="b")),
    case("no recursion", dns("NOERROR", "."), dns("SERVFAIL", "."), LOST),
    case("no recursion before", dns("REFUSED", "."), NONE),
    case("no recursion in a twin", dns("NOERROR", "."), NONE, isolated=True),
    case("name gone in a twin", dns("NOERROR"), NONE, LOST, isolated=True),
    case("failed before", dns("SERVFAIL"), NONE, uncompared("it failed before (SERVFAIL)")),
)
def test_changed_dns_response_code_or_records_are_a_regression(row):
    row.check()


def lan(address, status=200, **fields):
    return page(status, ask={"lan": True, "address": address}, **fields)


OUTSIDE = page(key=f"q{FROM_OUTSIDE}", ask={"outside": True})
IDLE = page(ask={"owner": "container web"}) | engines(web={"on_demand": True})
NEXT = page(key="next")


@table(
    case("500 before", page(500), page(404), uncompared("it failed before (500)")),
    case("499 before", page(499), NONE, LOST),
    case("error before", reply(error="reset"), NONE, uncompared("(reset)")),
    case("skipped before", reply(skipped="excluded"), NONE, uncompared(": excluded")),
    case("skipped now", page(), reply(skipped="banned"), uncompared(": banned")),
    case("429 before", page(429), page(500), uncompared("limits the rate of requests")),
    case("rate limit with 503", page(ask={"rate_limited": True}), page(503), uncompared()),
    case("rate limit with 502", page(ask={"rate_limited": True}), page(502), LOST),
    case("503", page(), page(503), LOST),
    case("idle container", IDLE, NONE, uncompared("runs only on demand")),
    case("on-demand container fails", IDLE, page(500), lost(fix="docker logs --tail 50 web")),
    case("not queried from outside", both(OUTSIDE, page()), page()),
    case("fails from outside", OUTSIDE, NONE, lost("port 80 from the network answered...")),
    case(
        "fails only from outside",
        both(OUTSIDE, page()),
        both(page(403, key=f"q{FROM_OUTSIDE}"), page()),
        lost(),
    ),
    case("twin's address", lan("a"), lan("b", 403), uncompared("another address"), isolated=True),
    case("twin at the same address", lan("a"), lan("a", 403), LOST, isolated=True),
    case("twin without a listener", lan("a"), NONE, LOST, isolated=True),
    case("new address", lan("a"), lan("b", 403), lost("port 80 of a answered...")),
    case("loopback in a twin", page(), lan("b", 403), LOST, isolated=True),
    case(
        "loss after exempt answers",
        both(OUTSIDE, lan("a"), dns("REFUSED", ".", key="r"), page(500, key="s"), NEXT),
        lan("b"),
        lost(subject="next"),
        uncompared("another address; port 80: it failed before (500)"),
        isolated=True,
    ),
)
def test_http_response_is_not_compared_if_the_baseline_failed_was_skipped_or_rate_limited(row):
    row.check()


def tls(*names, valid=True, self_signed=False):
    certificate = ServerCertificate(names=names, valid=valid, self_signed=self_signed)
    return page(certificate=certificate, ask={"name": "a.lan"})


BAD_CERTIFICATE = lost(subject="q#certificate")


@table(
    case("expired", tls(), tls(valid=False), BAD_CERTIFICATE),
    case("expired before", tls(valid=False), tls(valid=False)),
    case("self-signed", tls(), tls(self_signed=True), BAD_CERTIFICATE),
    case("self-signed before", tls(self_signed=True), tls(self_signed=True)),
    case("requested name dropped", tls("a.lan", "b.lan"), tls("b.lan"), BAD_CERTIFICATE),
    case("other name dropped", tls("a.lan", "b.lan"), tls("a.lan"), warning("for a.lan")),
    case("wildcard", tls("a.lan"), tls("*.lan")),
    case("all other names dropped", tls("b", "c"), tls(), lost("for b, c, and...for no name")),
    case("one of the other names dropped", tls("b", "c"), tls("b"), warning()),
    case("unreadable now", tls("a.lan"), page()),
    case("unreadable before", page(), tls("a.lan")),
)
def test_certificate_that_clients_would_now_reject_is_a_regression(row):
    row.check()


@table(
    case("502", page(), page(502), lost(kind=BAD_GATEWAY)),
    case("500", page(), page(500), lost(kind=SERVER_ERROR)),
    case("503", page(), page(503), lost(kind=SERVER_ERROR)),
    case("SERVFAIL", dns("NOERROR"), dns("SERVFAIL"), lost(kind=SERVER_ERROR)),
    case("timeout", page(), reply(error="timed out"), lost(kind=SERVER_ERROR)),
    case("error page", page(), page(page="an error page"), lost(kind=SERVER_ERROR)),
    case("error text", page(), page(shows_error=True), lost(kind=SERVER_ERROR)),
    case("403", page(), page(403), lost(kind=MISSING_CONTENT)),
    case("404", page(), page(404), lost(kind=MISSING_CONTENT)),
    case("placeholder", page(), page(page="a default page"), lost(kind=MISSING_CONTENT)),
    case("set-up", page(), redirect("/install.php"), lost(kind=MISSING_CONTENT)),
    case("status field", page(values={"a": "1"}), page(), lost(kind=MISSING_CONTENT)),
    case("499", page(), page(499), lost(kind="")),
    case("connection reset", page(), reply(error="reset"), lost(kind="")),
    case("certificate", tls(), tls(valid=False), lost(kind="")),
)
def test_failed_response_is_classified_as_bad_gateway_server_error_or_missing_content(row):
    row.check()


def proxy(name, upstream, needs, external):
    own = {"addresses": {"192.0.2.10/24": AddressInterfaceInfo(name="eth0")}}
    own |= engines(api={"addresses": ("172.17.0.2",), "name": "api.1"})
    before = page(ask={"upstreams": (upstream,)}) | own
    return case(name, before, page(502), lost(needs=needs, external=external))


@table(
    proxy("loopback", "127.0.0.1:81/a:9", ("81/tcp",), False),
    proxy("socket", "unix:/run/a.sock", (), False),
    proxy("own address", "192.0.2.10:81", ("81/tcp",), False),
    proxy("container's address", "172.17.0.2:81", ("81/tcp",), False),
    proxy("container's name", "api.1:81", ("81/tcp",), False),
    proxy("single label", "backend", (), False),
    proxy("single label with a port", "backend:81", ("81/tcp",), False),
    proxy("another machine", "192.0.2.11:81", ("81/tcp",), True),
    proxy("domain name", "nas.lan", (), True),
)
def test_proxy_error_is_classified_as_external_only_if_the_upstream_is_another_machine(row):
    row.check()


def share(mode, name="SMB share a"):
    return {"shares": {} if mode is None else {name: mode}}


@table(
    case("SMB", share("rw"), share(None), lost("no longer offered", fix="testparm -s", after="")),
    case(
        "NFS",
        share("rw", "NFS export /a"),
        share("ro", "NFS export /a"),
        lost(
            "is read-only",
            fix="exportfs -v",
            after="ro",
            needs=("nfs-server.service", "nfs-ganesha.service"),
        ),
    ),
    case("writable", share("ro"), share("rw")),
)
def test_file_share_that_is_gone_or_read_only_is_a_regression(row):
    row.check()


@pytest.mark.parametrize(
    ("answer", "text"),
    [
        (ServiceProbeReply(status=302, final=399, redirect="/a"), "302 to /a"),
        (ServiceProbeReply(status=302, final=400, redirect="/a"), "302 to /a, then 400"),
        (ServiceProbeReply(status=302, final=502), "302, then 502"),
        (
            ServiceProbeReply(status=404, final=404, page="a default page"),
            "404 with a default page",
        ),
    ],
)
def test_http_response_description_includes_the_error_at_its_redirect_target(answer, text):
    assert describe_answer(answer) == text


def encoded_certificate(issuer, days, names):
    subject, key = x509.Name.from_rfc4514_string("CN=Own"), Ed25519PrivateKey.generate()
    start, end = (datetime.now(UTC) + timedelta(days=it) for it in days)
    builder = x509.CertificateBuilder(
        x509.Name.from_rfc4514_string(f"CN={issuer}"), subject, key.public_key(), 1, start, end
    ).add_extension(x509.BasicConstraints(False, None), True)
    if names:
        builder = builder.add_extension(
            x509.SubjectAlternativeName(map(x509.DNSName, names)), False
        )
    return base64.b64encode(builder.sign(key, None).public_bytes(Encoding.DER))


@pytest.mark.parametrize(
    ("issuer", "days", "names", "expected"),
    [
        ("Own", (-1, 1), (), (("own",), True, True)),
        ("CA", (-2, -1), ("b.lan", "0123456789ab.lan"), (("*.lan", "b.lan"), False, False)),
        ("CA", (1, 2), (), (("own",), False, False)),
    ],
)
def test_certificate_is_summarised_by_names_validity_and_issuer(issuer, days, names, expected):
    found = parse_answer({"der": encoded_certificate(issuer, days, names)}).certificate
    assert (found.names, found.valid, found.self_signed) == expected


def test_https_response_is_recorded_without_its_certificate_if_that_is_malformed():
    assert parse_answer({"status": 200, "der": "AAAA"}) == ServiceProbeReply(status=200)
