"""The script that marks the status page as stale when the watch has stopped rewriting it."""

import base64
import hashlib
from xml.etree.ElementTree import Element, SubElement

RELOAD_S = 300
SCRIPT = """
function markStale() {
  for (const site of document.querySelectorAll("[data-stale-after]:not(.stale)")) {
    if (Date.parse(site.dataset.staleAfter) > Date.now()) continue;
    site.classList.add("stale");
    document.title = document.title.replace(/^(GO|PASS):/, "STALE:");
    const banner = site.querySelector(".banner");
    if (banner.dataset.verdict === "pass") {
      banner.dataset.verdict = "unproven";
      const heading = banner.querySelector("h1");
      heading.firstChild.textContent = "STALE";
      heading.lastChild.textContent = " The status is not known";
      banner.replaceChildren(heading);
    }
    banner.appendChild(document.createElement("p")).textContent =
      "The watch has stopped updating this page, so everything on it may be out of date.";
  }
}
markStale();
setInterval(markStale, 10000);
"""


def add_staleness_script(root: Element, body: Element) -> None:
    """Add the script, allow only it to run, and make an open page reload itself."""
    digest = base64.b64encode(hashlib.sha256(SCRIPT.encode()).digest()).decode()
    for policy in root.iterfind("head/meta[@http-equiv='Content-Security-Policy']"):
        policy.attrib["content"] += f"; script-src 'sha256-{digest}'"
    SubElement(root[0], "meta", {"http-equiv": "refresh", "content": str(RELOAD_S)})
    SubElement(body, "script").text = SCRIPT
