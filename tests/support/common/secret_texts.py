"""Generate texts with secrets in many forms, and search files for those secrets."""

import html
import io
import random
import re
import string
import zipfile
from urllib.parse import unquote

FORMS = (
    "GET http://shop.test/orders?auth=@S failed",
    "http://shop.test/orders?page=2&key=@S&sort=up",
    "url: /api?access_token=@S (Caused by a timeout)",
    "https://bucket.test/o?X-Amz-Signature=@S#top",
    '<a href="/rest/ping?u=me&amp;p=@S">ping</a>',
    "/login?next=%2Fapi%3Fauth%3D@S%26page%3D2",
    "postgres://shop:@S@db.test/shop",
    "http://kuma.test/api/push/@S?status=up",
    "Command '['curl', '-u', 'me:@S']' returned 7",
    "('curl', '-fsSu', 'me:@S', 'http://shop.test')",
    "[b'curl', b'--user', b'me:@S']",
    '{"args": ["curl", "-u", "me:@S"]}',
    "['curl',\n '-u',\n 'me:@S']",
    "curl -u me:@S http://shop.test",
    "['mysql', '-h', 'db', '-p@S', 'shop']",
    "['redis-cli', '-h', 'db', '-a', '@S', 'ping']",
    "['sshpass', '-p', '@S', 'ssh', 'nas']",
    "['backup', '--api-token', '@S']",
    "docker login -u me -p @S registry.test",
    "{'Authorization': 'Token @S', 'Accept': '*/*'}",
    "{'X-Api-Key': '@S'}",
    "[(b'x-api-key', b'@S')]",
    "[('Authorization', 'Custom @S')]",
    "headers['X-Auth-Token'] = '@S'",
    "b'GET / HTTP/1.1\\r\\nCookie: a=1; id=@S\\r\\n'",
    "auth=('me', '@S')",
    "HTTPBasicAuth('me', '@S')",
    '{"user": "me", "password": "@S"}',
    """b'{"password": "@S"}'""",
    'body "{\\"token\\": \\"@S\\"}" was sent',
    "Login(user='me', password='two @S words')",
    "<password>@S</password>",
    "ALTER USER me PASSWORD '@S'",
    "PGPASSWORD=@S psql",
    "password: @S",
    "password=p@ss!@S",
    "    client-key-data: @S",
    '{"user": {"client-key-data": "@S"}}',
    '{"name": "DB_PASSWORD", "value": "@S"}',
    "env [{'name': 'TZ', 'value': 'UTC'}, {'name': 'API_TOKEN', 'value': '@S'}]",
    "- name: DB_PASSWORD\n  value: @S",
    "MONITOR ups@192.0.2.5 1 monuser @S primary",
    "define( 'DB_PASSWORD', '@S' );",
    'define("NONCE_SALT","@S");',
    "\x1b[1mtoken\x1b[0m=\x1b[32m@S\x1b[0m",
)
"""``@S`` stands for the secret."""


def generate_texts(seed):
    """Return a text for each form by its secret, which looks like an ordinary word."""
    generator = random.Random(seed)
    secrets = ("zq" + "".join(generator.choices(string.ascii_lowercase, k=8)) for _ in FORMS)
    pairs = zip(secrets, FORMS, strict=True)
    return {secret: form.replace("@S", secret) for secret, form in pairs}


def searchable(content):
    """Return the text of a file or an archive, and that text with its escapes decoded."""
    if isinstance(content, bytes) and content.startswith(b"PK"):
        with zipfile.ZipFile(io.BytesIO(content)) as archive:
            return "\n".join(searchable(archive.read(name)) for name in archive.namelist())
    text = content if isinstance(content, str) else content.decode(errors="replace")
    unescaped = re.sub(r"\\+u([0-9a-f]{4})", lambda match: chr(int(match[1], 16)), text)
    return "\n".join((text, html.unescape(text), unquote(text), unescaped.replace("\\", "")))
