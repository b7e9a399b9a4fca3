"""The answers of identified listeners, and the SMB shares and NFS exports.

A new error message in a web page is a loss if the page is under 1 KiB or has shrunk to less than
half its size. In a longer page it is a doubt.
"""

import base64
import re
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from fnmatch import fnmatchcase
from typing import Any

lazy from cryptography import x509

from blackstart.linux.dns_zones import is_stock_name
from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.agent.jobs import TIMED_OUT
from blackstart.observe.hoststate.agent.web import SETUP_PATH
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder, display_name
from blackstart.observe.hoststate.model import (
    HostState,
    ServerCertificate,
    ServiceProbeExchange,
    ServiceProbeReply,
    ServiceProbeRequest,
)
from blackstart.observe.hoststate.subject_base import (
    HostScriptOutput,
    HostStateTopic,
    HostStateTopicFlag,
    HostStateTopicGroup,
)
lazy from blackstart.observe.hoststate.behaviour.supervised import describe_server
lazy from blackstart.observe.hoststate.subjects.dynamic_names import (
    compare_dynamic_names,
    may_be_updated,
)
lazy from blackstart.observe.hoststate.subjects.owners import may_be_stopped

FROM_OUTSIDE = " from the network"
"""Ends the id of a question that this computer sends."""
SERVER_ERROR, BAD_GATEWAY, MISSING_CONTENT = "server error", "bad gateway", "missing content"
"""The kinds of a lost answer that a missing backend or file server can cause."""
LEASE_MARGIN_S = 300
LEAST_PAGE_BYTES = 1024
_RANDOM_NAME = re.compile(r"[0-9a-f]{12,}")
_LOCAL_UPSTREAM = re.compile(r"unix[:/]|(localhost|127\.[\d.]+|\[::1\])?(:|$|/)|auth_request")
_PROTECTING = re.compile(r"(?i)^https:|log-?in|sign-?in|auth")
"""Matches a redirect without which a page is open to anyone, or unencrypted."""
_WORKING = ("NOERROR", "accepted")


def parse_answer(reply: Mapping[str, Any]) -> ServiceProbeReply:
    """Build an answer from the agent's reply, keeping only a summary of its certificate."""
    fields = {key: value for key, value in reply.items() if key != "der"}
    der = base64.b64decode(reply.get("der", ""))
    return ServiceProbeReply(**fields, certificate=_read_certificate(der) if der else None)


def _read_certificate(der: bytes) -> ServerCertificate | None:
    try:
        certificate = x509.load_der_x509_certificate(der)
        alternative = [
            str(name.value)
            for extension in certificate.extensions
            if isinstance(extension.value, x509.SubjectAlternativeName)
            for name in extension.value
        ]
    except ValueError, x509.InvalidVersion, x509.DuplicateExtension:
        return None
    common = certificate.subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)
    names = alternative or [str(it.value) for it in common]
    return ServerCertificate(
        # Traefik, and images that make a certificate at each start, choose a random name.
        names=tuple(sorted({_RANDOM_NAME.sub("*", it.lower()) for it in names})),
        valid=certificate.not_valid_before_utc
        <= datetime.now(UTC)
        <= certificate.not_valid_after_utc,
        self_signed=certificate.issuer == certificate.subject,
    )


def _parse_exchanges(output: HostScriptOutput) -> dict[str, ServiceProbeExchange]:
    return {
        key: ServiceProbeExchange(
            question=ServiceProbeRequest(**it["question"]), answer=parse_answer(it["answer"])
        )
        for key, it in output.agent("answers").items()
    }


def is_comparable(answer: ServiceProbeReply) -> bool:
    """Return whether a service gave an answer that it should give again."""
    return not (
        answer.error or answer.skipped or answer.final >= 500 or answer.result == "SERVFAIL"
    )


def proves_resolution(exchange: ServiceProbeExchange) -> bool:
    """Return whether a DNS server resolved a name that needs the site's data or its upstream."""
    question = exchange.question
    is_resolved = (question.protocol, exchange.answer.result) == ("dns", "NOERROR")
    return is_resolved and not is_stock_name(question.name)


def describe_answer(answer: ServiceProbeReply) -> str:
    """Return an answer in a few words, such as "302 to /login"."""
    if not answer.status:
        return answer.error or answer.result
    text = str(answer.status) + f" to {answer.redirect}" * bool(answer.redirect)
    text += f", then {answer.final}" * (answer.final >= 400 and answer.final != answer.status)
    return text + f" with {answer.page}" * bool(answer.page)


def _describe_question(question: ServiceProbeRequest) -> str:
    port = f"port {question.port}"
    port += FROM_OUTSIDE if question.outside else f" of {question.address}" * question.lan
    if question.side_address:
        port += f" of {question.side_address}"
    if question.is_entry_point:
        port = f"{question.endpoint} at {question.address} port {question.port}"
        port += FROM_OUTSIDE if question.outside else ""
        if question.protocol != "dns":
            return port
    if question.protocol == "dns":
        return f"the query for {question.name} ({question.path}) to {port}"
    page = f"{question.name}{question.path}".removesuffix("/" * (question.path == "/"))
    return port + f" ({page})" * bool(page)


def _compare_answers(
    comparison: HostStateChangesBuilder,
    old: Mapping[str, ServiceProbeExchange],
    new: Mapping[str, ServiceProbeExchange],
) -> None:
    _compare_leased_names(comparison, old, new)
    compare_dynamic_names(comparison, old, new)
    lasting = {
        key: exchange
        for key, exchange in old.items()
        if not (exchange.question.lease_file or may_be_updated(exchange, new.get(key)))
    }
    for key, before in lasting.items():
        question, was = before.question, before.answer
        if question.network and not _is_compared_from_lan(comparison, question, old, new):
            continue
        if question.side_address and _is_redundant(key, old, new):
            continue
        now = (
            new[key].answer
            if key in new
            else ServiceProbeReply(error="no server of that kind listens")
        )
        item = _describe_question(question)
        what = f"{describe_server(question, comparison.before)}: {item}"
        if question.outside and key not in new and key.removesuffix(FROM_OUTSIDE) in new:
            continue  # the later reader has no way to the host's ports
        if question.lan and key in new and _has_other_address(comparison, before, new[key]):
            comparison.add_gap(question.owner, item, "the copy has another address")
            continue
        if question.name == "." and (comparison.rules.isolated or was.result != "NOERROR"):
            continue
        is_stopped = key not in new and may_be_stopped(comparison.before, question.owner)
        if reason := _reason_to_omit(question, was, now, is_stopped=is_stopped):
            comparison.add_gap(question.owner, item, reason)
            continue
        local, external = _upstreams(comparison.before, question)
        about = {
            "owner": question.owner,
            "port": "" if question.is_entry_point else question.host_port,
            "needs": local,
            "external": external,
        }
        differences = [*_differences(question, was, now)]
        other = _former_source_of_page(before, now, old)
        if other is not None and not any(it[0] for it in differences):
            page = f"with that of {_describe_question(other)}"
            differences = [(True, "#page", "with its own page", page)]
        for is_loss, aspect, first, second in differences:
            text = f"{what} answered {first}, and now {second}"
            if question.name == "." and is_loss and not now.error:
                text += ", so outside names no longer resolve"
            states = {"before": first, "after": second.removeprefix("fails: ")}
            if is_loss:
                fix = comparison.log_command(question.owner)
                states["kind"] = _kind_of_loss(now, aspect)
                comparison.add_missing("answers", text, fix, key + aspect, **about, **states)
            else:
                fix = Fix.advice("open it in a client, and check that it works")
                add = comparison.add_doubt if aspect == "#error" else comparison.add_warning
                add("answers", text, f"{key}{aspect or '#reply'}", fix=fix, **about, **states)


def _compare_leased_names(
    comparison: HostStateChangesBuilder,
    old: Mapping[str, ServiceProbeExchange],
    new: Mapping[str, ServiceProbeExchange],
) -> None:
    """Report a server that has forgotten all its sampled leases. One client may release its own."""
    by_owner: dict[str, list[ServiceProbeExchange]] = {}
    for key, before in old.items():
        is_valid = before.question.lease_end > comparison.after.taken_at + LEASE_MARGIN_S
        if is_valid and before.answer.result == "NOERROR" and key in new and new[key].answer.result:
            by_owner.setdefault(before.question.owner, []).append(new[key])
    for owner, exchanges in by_owner.items():
        if comparison.rules.older or any(own.answer.result == "NOERROR" for own in exchanges):
            continue
        question = exchanges[0].question
        text = f"{display_name(owner)} no longer resolves DHCP clients such as {question.name}: "
        text += f"it has lost the leases in {question.lease_file}"
        fix = "keep dhcp-leasefile on a disk that a boot does not clear, and reconnect the clients"
        comparison.add_missing(
            "answers",
            text,
            fix,
            question.id,
            owner=owner,
            port=question.host_port,
            before="NOERROR",
            after=exchanges[0].answer.result,
        )


def _is_redundant(
    key: str, old: Mapping[str, ServiceProbeExchange], new: Mapping[str, ServiceProbeExchange]
) -> bool:
    """Return whether a request from a further network adds nothing to the host's own request."""
    was = old[key].answer
    if key not in new or new[key].answer.skipped or was.refused or not is_comparable(was):
        return True
    original = key.rpartition(" at ")[0]
    return all(
        original in exchanges
        and describe_answer(exchanges[original].answer) == describe_answer(exchanges[key].answer)
        for exchanges in (old, new)
    )


def _kind_of_loss(now: ServiceProbeReply, aspect: str) -> str:
    if aspect:
        return {"#error": SERVER_ERROR, "#status": MISSING_CONTENT}.get(aspect, "")
    if now.final == 502:
        return BAD_GATEWAY
    has_failed = now.final >= 500 or now.result == "SERVFAIL" or TIMED_OUT in now.error
    if has_failed or now.page == "an error page":
        return SERVER_ERROR
    return MISSING_CONTENT if now.final in (403, 404) or now.page or now.redirect else ""


def _is_compared_from_lan(
    comparison: HostStateChangesBuilder,
    question: ServiceProbeRequest,
    old: Mapping[str, ServiceProbeExchange],
    new: Mapping[str, ServiceProbeExchange],
) -> bool:
    """Return whether to compare the answer of a container with its own address on the LAN.

    Only this computer can query it. If it has not, the container's port is listed as a gap.
    """
    if question.outside:
        return not comparison.rules.isolated
    is_asked = any(
        key in new and exchange.question.outside and exchange.question.endpoint == question.endpoint
        for key, exchange in old.items()
    )
    if comparison.rules.isolated or not is_asked:
        reason = old[question.id].answer.skipped
        comparison.add_gap(question.owner, f"port {question.host_port}", reason)
    return False


def _has_other_address(
    comparison: HostStateChangesBuilder, was: ServiceProbeExchange, now: ServiceProbeExchange
) -> bool:
    """Return whether an isolated copy was asked at an address that access lists may not admit."""
    return comparison.rules.isolated and was.question.address != now.question.address


def _reason_to_omit(
    question: ServiceProbeRequest,
    was: ServiceProbeReply,
    now: ServiceProbeReply,
    *,
    is_stopped: bool,
) -> str:
    """Return why two answers cannot be compared, or nothing if they can."""
    if not is_comparable(was):
        return was.skipped or f"it failed before ({describe_answer(was)})"
    if 429 in (was.final, now.final) or (question.rate_limited and now.final == 503):
        return "it limits the rate of requests"
    return "it runs only on demand" if is_stopped else now.skipped


Difference = tuple[bool, str, str, str]
"""Whether it is a loss, the aspect that differs, and the descriptions of before and after."""


def _differences(
    question: ServiceProbeRequest, was: ServiceProbeReply, now: ServiceProbeReply
) -> Iterator[Difference]:
    first, second = describe_answer(was), describe_answer(now)
    if now.error:
        yield True, "", first, f"fails: {second}"
        return
    if question.protocol == "http":
        yield from _http_differences(question, was, now)
    elif was.result != now.result:
        # A broker or resolver that stops refusing has become open to anyone.
        yield was.result in _WORKING or was.refused or now.refused, "", first, second
    elif was.digest != now.digest and question.name != ".":
        yield True, "#records", first, "with other addresses"
    elif missing := ", ".join(name for name in was.values if name not in now.values):
        yield True, "#offers", f"with {missing}", f"without {missing}"
    if was.certificate and now.certificate:
        yield from _certificate_differences(question.name, was.certificate, now.certificate)


def _http_differences(
    question: ServiceProbeRequest, was: ServiceProbeReply, now: ServiceProbeReply
) -> Iterator[Difference]:
    first, second = describe_answer(was), describe_answer(now)
    to_setup = bool(SETUP_PATH.search(now.redirect)) and not SETUP_PATH.search(was.redirect)
    own = question.name or question.address
    sites = ["".join(re.findall(r"^\w+://([^/]*)", it.redirect)) or own for it in (was, now)]
    if was.final >= 400 and was.final != now.final:
        is_open = was.final in (401, 403) and now.final < 300 and not now.redirect
        yield is_open or now.final >= 500 or (was.final, now.final) == (401, 404), "", first, second
    elif now.final >= 400 > was.final or to_setup or (now.page and now.page != was.page):
        yield True, "", first, second
    elif (was.status, was.redirect) != (now.status, now.redirect):
        # A container's address changes with a boot, and so does a redirect to it.
        moved = sites[0] != sites[1] and not (question.container and not question.listens_on)
        unprotected = _PROTECTING.search(was.redirect) and not now.redirect
        yield moved or bool(unprotected), "", first, second
    elif changed := [name for name, value in was.values.items() if now.values.get(name) != value]:
        before, after = (f"{changed[0]}: {it.values.get(changed[0])}" for it in (was, now))
        yield True, "#status", before, after
    elif now.shows_error and not was.shows_error:
        is_replaced = 2 * now.size < was.size or now.size < LEAST_PAGE_BYTES
        where = " in place of its content" * is_replaced
        yield is_replaced, "#error", first, f"{second} with an error message{where}"
    elif was.digest != now.digest:
        yield False, "#page", first, f"{second} with another page"
    elif was.size >= LEAST_PAGE_BYTES and 4 * now.size < was.size:
        yield False, "#page", f"with {was.size} bytes", f"with {now.size}"


def _former_source_of_page(
    was: ServiceProbeExchange, now: ServiceProbeReply, old: Mapping[str, ServiceProbeExchange]
) -> ServiceProbeRequest | None:
    """Return the other request that used to get this page.

    A missing virtual host shows the page of the default one, and a proxy with a wrong upstream
    shows that of another application.
    """
    if was.question.protocol != "http" or not was.answer.digest:
        return None
    is_changed = now.digest not in ("", was.answer.digest)
    return next(
        (it.question for it in old.values() if is_changed and it.answer.digest == now.digest), None
    )


def _certificate_differences(
    name: str, was: ServerCertificate, now: ServerCertificate
) -> Iterator[Difference]:
    def covers(certificate: ServerCertificate, wanted: str) -> bool:
        return any(fnmatchcase(wanted, it) for it in certificate.names)

    first, second = (
        f"with a certificate for {', '.join(it.names) or 'no name'}" for it in (was, now)
    )
    if was.valid and not now.valid:
        yield (
            True,
            "#certificate",
            "with a valid certificate",
            "with one that is expired or not yet valid",
        )
    elif now.self_signed and not was.self_signed:
        yield True, "#certificate", "with a certificate from a CA", "with a self-signed one"
    elif dropped := [it for it in was.names if not covers(now, it)]:
        is_needed = not covers(now, name) if covers(was, name) else len(dropped) == len(was.names)
        yield is_needed, "#certificate", first, second


def _upstreams(state: HostState, question: ServiceProbeRequest) -> tuple[tuple[str, ...], bool]:
    """Return the host's own ports to which a request is passed, and whether it leaves the host."""
    own = {it.partition("/")[0] for it in state.addresses.value or ()}
    own |= {at for it in (state.engines.value or {}).values() for at in (*it.addresses, it.name)}
    ports, external = [], False
    for upstream in question.upstreams:
        host, _, port = upstream.partition("/")[0].rpartition(":")
        ports += [f"{port}/tcp"] * port.isdecimal()
        # A variable is no evidence of another machine.
        is_single_label = re.fullmatch(r"[\w${}-]+", host or port) is not None
        external |= not (_LOCAL_UPSTREAM.match(upstream) or host in own or is_single_label)
    return tuple(ports), external


def _compare_shares(
    comparison: HostStateChangesBuilder, old: Mapping[str, str], new: Mapping[str, str]
) -> None:
    for name, was in old.items():
        now = new.get(name)
        if now is None or (was, now) == ("rw", "ro"):
            is_smb = name.startswith("SMB")
            text = f"the {name} is {'read-only' if now else 'no longer offered'}"
            needs = (
                ("smbd.service", "smb.service")
                if is_smb
                else ("nfs-server.service", "nfs-ganesha.service")
            )
            fix = "testparm -s" if is_smb else "exportfs -v"
            comparison.add_missing(
                "shares", text, fix, name, before="offered", after=now or "", needs=needs
            )


ANSWERS = HostStateTopic(
    "answers",
    "answers",
    _compare_answers,
    _parse_exchanges,
    counts=("answer", lambda found: sum(is_comparable(it.answer) for it in found.values())),
    category=HostStateTopicGroup.SERVICES,
    traits=HostStateTopicFlag.NEEDS_REQUESTS,
)
SHARES = HostStateTopic(
    "shares",
    "shares",
    _compare_shares,
    lambda output: dict(output.agent("shares")),
    counts=("share", len),
    category=HostStateTopicGroup.SERVICES,
    traits=HostStateTopicFlag.NEEDS_REQUESTS,
)
