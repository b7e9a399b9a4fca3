"""A setting that a daemon echoes is quoted without its value, and its error stays readable."""

import pytest

from blackstart.runtime.echoes import LEFT_OUT
from blackstart.runtime.redaction import mask_output

# Each case is a program's output, with @@ for a password, and what must remain of it.
ECHOES = {
    "redis": (">>> 'requirepas @@'", "'requirepas "),
    "redis, bad quoting": (">>> 'requirepass 'a b' @@''", "'requirepass "),
    "redis, value on its own line": (">>> '@@'", ">>>"),
    "nginx": ('[emerg] invalid parameter "@@" in /etc/nginx/nginx.conf:3', "nginx.conf:3"),
    "nginx, URL": ('invalid port in upstream "app:@@@127.0.0.1:81/" in /etc/a.conf:3', "port"),
    "apache": ("Illegal option @@", "Illegal option"),
    "sshd": ('/etc/ssh/sshd_config line 1: unsupported option "@@".', "line 1: unsupported"),
    "postgresql": ('LOG:  invalid value for parameter "port": "@@"', '"port"'),
    "postgresql, token": ('syntax error in file "/etc/a.conf" line 1, near token "@@"', "a.conf"),
    "postgresql, statement": ("STATEMENT:  SELECT login('app', '@@');", "SELECT"),
    "pg_ctlcluster": (
        "Error: invalid line 8 in /etc/a.conf: primary_conninfo = 'a'@@'",
        "conninfo",
    ),
    "sql": ("failed: ALTER USER app IDENTIFIED BY '@@'", "ALTER USER app"),
    "mariadb": ("[ERROR] mariadbd: unknown variable 'wsrep_st_auth=@@'", "wsrep_st_auth="),
    "mariadb, no equals sign": ("unknown option '--report_pasword @@'", "--report_pasword"),
    "mariadb, value": ("Error while setting value '@@' to 'binlog_format'", "binlog_format"),
    "mosquitto": ("Error: Invalid allow_anonymous value (@@).", "allow_anonymous"),
    "unbound": ("/etc/unbound/a.conf:2: error: unknown keyword '@@'", "a.conf:2: error: unknown"),
    "samba": ("set_variable_helper(my @@): value is not boolean!", "not boolean"),
    "wireguard": ("Line unrecognized: `PrvateKey=@@'", "PrvateKey"),
    "haproxy": ('unmatched quote at position 16:\n  user admin pasword "@@\n      ^', "  user "),
    "dovecot": ("line 1: Invalid boolean value: @@ (use yes or no)", "(use yes or no)"),
    "postfix": ("line 1: missing '=' after attribute name: \"relay_maps me:@@\"", "relay_maps"),
    "postfix, unused": ("main.cf: unused parameter: smtp_pasword_maps=@@", "smtp_pasword_maps"),
    "squid": ("FATAL: Bungled /etc/squid/squid.conf line 4: cachemgr_paswd @@", "cachemgr_paswd"),
    "keepalived": ("(Line 6) Unmatched quote: 'auth_pass \"@@'", "auth_pass"),
    "dhcpd": ("secret @@;", "secret"),
    "upsmon": ("upsmon.conf line 1: invalid directive MONITR ups 1 mon @@ primary", "MONITR"),
    "fetchmail": ("fetchmail:/etc/fetchmailrc:1: syntax error at @@", "syntax error"),
    "systemd": ('/etc/a.service:3: Unbalanced quoting, ignoring: "/bin/a -x "@@"', "quoting"),
    "journal": ("[ 9.1] nft[7]: deine x = @@\n[ 9.1] nft[7]:       ^", "nft[7]: deine "),
    "pyyaml": ('  in "/etc/a.yaml", line 2, column 10:\n    login: "@@', "    login "),
    "numbered excerpt": (" 12 | login: @@", " 12 | login "),
    "python": ("ValueError: invalid literal for int() with base 10: '@@ b'", "int()"),
    "logfmt": ('level=error msg="cannot load" err="line 2: bad port \\"@@\\""', "bad port"),
    "json": ('{"level":"error","msg":"invalid setting","value":"@@"}', "invalid setting"),
    "go": ("cannot connect to app:@@@tcp(db:3306)/app", "tcp(db:3306)"),
}


@pytest.mark.parametrize("password", ["tulips", "my_tulips", "Tr0ub4dor-tulips", "a/9+tulips=="])
@pytest.mark.parametrize(("output", "cause"), ECHOES.values(), ids=ECHOES)
def test_echoed_password_is_removed_and_the_cause_remains(output, cause, password):
    masked = mask_output(output.replace("@@", password))
    assert "tulips" not in masked
    assert cause in masked
    assert mask_output(masked) == masked


@pytest.mark.parametrize(
    "output",
    [
        'unknown directive "{}" in /etc/nginx/nginx.conf:3',
        "/etc/default/app: 1: {}: not found",
        "snmpd.conf: line 1: Error: Blank line following {} token.",
    ],
)
def test_word_in_the_place_of_a_name_stays_only_if_it_is_spelt_like_one(output):
    assert mask_output(output.format("listn")) == output.format("listn")
    assert mask_output(output.format("Tr0ub4dor-horse")) == output.format(LEFT_OUT)


@pytest.mark.parametrize(
    "output",
    [
        'host not found in upstream "notes.lan" in /etc/nginx/sites-enabled/home:6',
        'invalid number of arguments in "root" directive in /etc/nginx/nginx.conf:3',
        "/etc/ssh/sshd_config: line 9: Bad configuration option: PermitRotLogin",
        'syntax error in file "/etc/a.conf" line 1, near end of line',
        'dnsmasq: missing " at line 1 of /etc/dnsmasq.conf',
        "invalid configuration: open /etc/app.yml: permission denied",
        "mount: /mnt/media: unknown filesystem type 'nfs4'.",
        "Unknown database 'wiki2'",
        'secret "tls" not found',
        'Get "https://registry.example/v2/": x509: certificate signed by unknown authority',
        "Main process exited, code=exited, status=2/INVALIDARGUMENT",
        "AH00526: Syntax error on line 4 of /etc/a.conf:\nAuthName takes one argument, the realm",
    ],
)
def test_error_without_an_echoed_value_is_unchanged(output):
    assert mask_output(output) == output


def test_private_key_is_removed_across_lines():
    output = "read\n-----BEGIN PRIVATE KEY-----\ntulips\n-----END PRIVATE KEY-----\ndone"
    assert mask_output(output) == "read\n<secret>\ndone"
