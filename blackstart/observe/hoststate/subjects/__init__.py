"""The subjects of a host's state. To add one, write a file, list it below and add its field.

Each has its script, its parser, and the rules for what counts as lost. Helpers are in brackets.

- What runs: ``system``, ``units`` (``restarts``, ``timer_jobs``), ``ports`` (``boot_jobs``),
  ``containers`` (``container_fixes``), ``workloads``, ``guests``, ``clusters``, ``previous_boot``.
- What is served: ``answers`` (``dynamic_names``, ``forwarders``, ``owners``), ``daemons``,
  ``deferred`` jobs, ``sockets`` (``unsaved_changes``), ``admins``, ``behaviour`` and ``custom``.
- Data: ``mounts``, ``network_mounts``, ``databases`` and ``directories``.
- Network: ``addresses``, ``clients``, ``kernel_settings``, ``jails`` and ``firewall``
  (``firewall_rules``, ``firewall_engines``, ``firewall_fixes``).
- Software: ``packages``, ``modules`` and ``files``. ``categories`` looks up a subject's traits.
"""

from blackstart.observe.hoststate.subjects.addresses import ADDRESSES, ROUTES
from blackstart.observe.hoststate.subjects.admins import ADMINS
from blackstart.observe.hoststate.subjects.answers import ANSWERS, SHARES
from blackstart.observe.hoststate.subjects.behaviour import BEHAVIOUR
from blackstart.observe.hoststate.subjects.clients import CLIENTS, NAME_SERVERS
from blackstart.observe.hoststate.subjects.clusters import CLUSTER_VIEW
from blackstart.observe.hoststate.subjects.containers import CONTAINERS, ENGINES, PODMAN
from blackstart.observe.hoststate.subjects.daemons import DAEMONS, PROGRAMS
from blackstart.observe.hoststate.subjects.databases import DATABASES
from blackstart.observe.hoststate.subjects.deferred import JOBS
from blackstart.observe.hoststate.subjects.directories import DIRECTORIES
from blackstart.observe.hoststate.subjects.files import FILES
from blackstart.observe.hoststate.subjects.firewall import FIREWALL
from blackstart.observe.hoststate.subjects.guests import GUESTS
from blackstart.observe.hoststate.subjects.jails import JAILS
from blackstart.observe.hoststate.subjects.kernel_settings import SYSCTLS, WIREGUARD
from blackstart.observe.hoststate.subjects.modules import MODULES
from blackstart.observe.hoststate.subjects.mounts import MOUNTS
from blackstart.observe.hoststate.subjects.network_mounts import NETWORK_MOUNTS
from blackstart.observe.hoststate.subjects.packages import PACKAGES, SNAPS
from blackstart.observe.hoststate.subjects.ports import PORTS
from blackstart.observe.hoststate.subjects.previous_boot import EDIT_TIMES, EDITED, KILLED
from blackstart.observe.hoststate.subjects.sockets import SOCKETS
from blackstart.observe.hoststate.subjects.system import SYSTEM
from blackstart.observe.hoststate.subjects.units import UNITS, USER_UNITS
from blackstart.observe.hoststate.subjects.workloads import WORKLOADS

RUNS = (UNITS, USER_UNITS, PORTS, CONTAINERS, PODMAN, WORKLOADS, GUESTS, MOUNTS, ADDRESSES, ROUTES)
SERVES = (ANSWERS, SHARES, DAEMONS, JOBS, SOCKETS, ADMINS)
DATA = (NETWORK_MOUNTS, DATABASES, DIRECTORIES, KILLED)
NETWORK = (FIREWALL, JAILS, SYSCTLS, WIREGUARD, CLIENTS, NAME_SERVERS)
SOFTWARE = (PACKAGES, MODULES, FILES)
"""These are costly to read, and differ only after an upgrade or in a twin."""
SUBJECTS = (
    SYSTEM,
    *RUNS,
    *SERVES,
    *DATA,
    *NETWORK,
    BEHAVIOUR,
    *SOFTWARE,
    SNAPS,
    PROGRAMS,
    ENGINES,
    EDITED,
    EDIT_TIMES,
    CLUSTER_VIEW,
)
