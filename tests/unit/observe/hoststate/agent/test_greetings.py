"""A greeting goes only to the ports that a daemon's configuration shows to be safe."""

import os

import pytest

from blackstart.observe.hoststate.agent import skipped_listeners
from blackstart.observe.hoststate.agent.listeners import questions_for
from blackstart.observe.hoststate.agent.processes import HostProcess
from blackstart.observe.hoststate.agent.protocols import DirectSocketTransport
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.reading.external_requests import ExternalHostConnector
from tests.support.hosts.fake_processes import BRIDGE, HOST, Program, read_host
from tests.support.states.host_states import state

MASTER_CF = """\
smtp       inet  n  -  y  -  1  postscreen
#2525      inet  n  -  y  -  -  smtpd
submissions inet n  -  y  -  -  smtpd
  -o syslog_name=postfix/submissions
# -o smtpd_upstream_proxy_protocol=haproxy
  -o smtpd_tls_wrappermode=yes
[::1]:587  inet  n  -  y  -  -  smtpd
10025      inet  n  -  y  -  -  smtpd
  -o smtpd_upstream_proxy_protocol=haproxy
127.0.0.1:10026 inet n n n - 0  spawn user=filter argv=/usr/local/bin/filter
"""
DOVECOT = """\
service imap-login {
  inet_listener imap {
    #port = 143
  }
  inet_listener imaps {
    port = 1993
  }
  inet_listener proxied {
    port = 10143
    haproxy = yes
  }
}
service auth {
  inet_listener {
    port = 587
  }
}
"""
MPD = 'port "6601"\nbind_to_address "[::1]:6602"\naudio_output {\n type "httpd"\n port "8000"\n}\n'
SQUID = "http_port 3128\nhttp_port 10.0.0.1:3129 intercept\nhttps_port 3130 tls-cert=a.pem\n"
FAIL2BAN = Program("fail2ban-server")
EXIM = Program("exim4 -bd", ":25/tcp")


def greetings(name, arguments, *ports):
    """Return the protocol of each port that gets a request, with "+tls" for a handshake."""
    process = HostProcess(1, 0, name, "x.service", "")
    vars(process).update(arguments=arguments.split(), environment={}, program=name)
    return {
        port: question["protocol"] + ("+tls" if question["tls"] else "")
        for port in ports
        for question in questions_for(
            process, f"{port}/tcp", image="", tcp_ports=len(ports), routes=(), server=None
        )
    }


@pytest.mark.parametrize(
    ("command", "text", "expected", "spared"),
    [
        ("exim4 -C", "tls_on_connect_ports = 465\n", {25: "esmtp", 465: "esmtp+tls"}, []),
        ("exim4 -C", "hosts_proxy = 10.0.0.1\n", {}, [25]),
        ("dovecot -c", DOVECOT, {143: "imap", 1993: "imap+tls", 995: "pop3+tls"}, [10143, 587, 24]),
        ("vsftpd", "listen=YES\n", {21: "ftp"}, [40001]),
        ("vsftpd", "listen_port=990\nimplicit_ssl=YES\n", {990: "ftp+tls"}, [21]),
        ("proftpd -c", "Port 2121\n", {2121: "ftp"}, [49152]),
        ("proftpd -c", "BanOnEvent ClientConnectRate 5/00:01:00 04:00:00\n", {}, [21]),
        ("proftpd -c", "Port 2222\nSFTPEngine on\n", {}, [2222]),
        ("pure-ftpd", "", {21: "ftp"}, [30000]),
        ("rsync --daemon --config", "", {873: "rsync"}, []),
        ("rsync --daemon --config", "proxy protocol = true\n", {}, [873]),
        ("rsync --config", "", {}, [873]),
        ("cupsd -c", "Port 631\nSSLListen *:443\n", {631: "ipp"}, [443]),
        ("upsd", "", {3493: "nut"}, []),
        ("mpd --systemd", MPD, {6601: "mpd", 6602: "mpd"}, [8000, 6600]),
        ("mpd", 'bind_to_address "::1"\n', {6600: "mpd"}, [1]),
        ("squid -f", SQUID, {3128: "squid", 3130: "squid+tls"}, [3129, 10]),
        ("unbound -c", "server:\n tls-service-pem: a.pem\n", {853: "tls+tls"}, [53, 8953]),
        ("unbound -c", "server:\n interface: ::@853\n", {}, [853]),
        ("gunicorn --certfile", "", {8444: "http+tls"}, []),
        ("ser2net -c", "", {}, [21, 25, 143, 631, 873, 3128, 3493, 6600]),
    ],
    ids=lambda value: value[:12] if isinstance(value, str) else "",
)
def test_configuration_decides_which_ports_are_greeted(tmp_path, command, text, expected, spared):
    file = tmp_path / "daemon.conf"
    file.write_text(text)
    assert greetings(command.split()[0], f"{command} {file}", *expected, *spared) == expected


def test_postfix_is_greeted_without_starttls_and_only_at_its_smtp_ports(tmp_path):
    (tmp_path / "master.cf").write_text(MASTER_CF)
    ports, command = (25, 465, 587, 2525, 10025, 10026), f"/usr/lib/postfix/master -c {tmp_path}"
    assert greetings("master", command, *ports) == {25: "smtp", 465: "smtp+tls", 587: "smtp"}
    assert greetings("master", f"/usr/lib/cyrus/master -c {tmp_path}", *ports) == {}
    (tmp_path / "main.cf").write_text("postscreen_upstream_proxy_protocol = haproxy\n")
    assert 25 not in greetings("master", command, *ports)


def test_included_files_are_read(tmp_path):
    (tmp_path / "conf.d").mkdir()
    (tmp_path / "conf.d/10-master.conf").write_text(DOVECOT)
    file = tmp_path / "dovecot.conf"
    file.write_text("!include conf.d/*.conf\n!include_try dovecot.conf\n")
    assert greetings("dovecot", f"dovecot -c {file}", 1993, 993) == {1993: "imap+tls"}


def test_setting_after_a_manual_in_comments_is_read_in_linear_time(tmp_path):
    file = tmp_path / "squid.conf"
    file.write_text("# text\n\n" * 100_000 + "http_port 3128\n")
    assert greetings("squid", f"squid -f {file}", 3128) == {3128: "squid"}


def test_tinyproxy_is_asked_for_its_configured_status_page(tmp_path):
    file = tmp_path / "tinyproxy.conf"
    file.write_text('#StatHost "tinyproxy.stats"\nStatHost "stats.lan"\n')
    _, (question,) = read_host(Program(f"tinyproxy -c {file}", ":8888/tcp"))
    assert question["name"] == "stats.lan"


def test_socket_activated_server_is_not_greeted():
    assert read_host(Program("systemd", ":6600/tcp", "init.scope"))[1] == []
    assert read_host(Program("mpd", ":6600/tcp"), activated=[":6600"])[1] == []


@pytest.mark.parametrize("network", [None, {"IPAddress": "192.0.2.25", "IPPrefixLen": 24}])
def test_greeting_is_not_repeated_from_another_address(network):
    host, sent = read_host(Program("upsd", ":3493/tcp", network=network), indirect=True)
    (exchange,) = host.answers.value.values()
    assert [question["address"] for question in sent] == ([] if network else ["127.0.0.1"])
    working = exchange.model_copy(update={"answer": type(exchange.answer)(result="accepted")})
    assert ExternalHostConnector(DirectSocketTransport(), HOST).choose({"q": working}) == []


@pytest.mark.parametrize(
    ("program", "is_safe"),
    [
        (EXIM, True),
        (Program("exim4", f"{HOST}:25/tcp"), False),
        (Program("exim4", ":25/tcp", network=BRIDGE, published={"25/tcp": "25"}), False),
        (Program("upsd", f"{HOST}:3493/tcp"), True),
    ],
)
def test_fail2ban_limits_mail_greetings_to_the_loopback(monkeypatch, program, is_safe):
    monkeypatch.setattr(skipped_listeners, "read_configuration", lambda *_: "")
    assert len(read_host(program)[1]) == 1
    host, sent = read_host(program, FAIL2BAN)
    assert bool(sent) == is_safe
    assert ("fail2ban could count" in "".join(compare(host, host).uncompared)) != is_safe


@pytest.mark.parametrize(("value", "is_banned"), [("true", False), ("False", True), ("0", True)])
def test_fail2ban_without_ignoreself_can_ban_the_loopback(tmp_path, value, is_banned):
    (tmp_path / "jail.local").write_text(f"[DEFAULT]\n#ignoreself = no\nignoreself = {value}\n")
    process = HostProcess(os.getpid(), 0, "fail2ban-server", "", "")
    vars(process).update(arguments=["fail2ban-server", "-c", str(tmp_path)])
    assert skipped_listeners._bans_own_host(process) == is_banned


def test_state_without_greetings_causes_no_request_and_no_loss():
    before = state(answers={})
    after, sent = read_host(EXIM, baseline=before)
    assert (sent, compare(before, after).lost) == ([], ())
    assert compare(before, read_host(EXIM)[0]).lost == ()
