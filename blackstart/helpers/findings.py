"""Public helpers for the text, root cause and fix of a finding."""

from blackstart.checking.accepted_failures import is_accepted, omit_accepted_unless_all
from blackstart.checking.fixes import (
    DAEMON_RELOAD_COMMAND,
    EDITOR_COMMAND,
    add_drop_in_command,
    append_lines_command,
    edit_file_command,
    edit_lines_command,
    join_fixes,
    with_shell_comment,
)
from blackstart.checking.packages import (
    APT_INSTALL_COMMAND,
    package_install_command,
    rebuild_initrd_command,
    save_iptables_rules_fix,
)
from blackstart.linux.systemd import quote_units
from blackstart.model.hosts.services import NEEDS_ROOT_REASON, SANDBOX_REASON
from blackstart.model.results.cause import (
    first_cause_if_all_known,
    needs_root_cause,
    offline_node_cause,
    storage_not_active_cause,
)
from blackstart.model.results.fixes import Fix, chain
from blackstart.model.values.durations import format_duration
from blackstart.predict.upgrades.pending import abbreviate_names
from blackstart.runtime.invocation import blackstart_command

__all__ = [
    "APT_INSTALL_COMMAND",
    "DAEMON_RELOAD_COMMAND",
    "EDITOR_COMMAND",
    "NEEDS_ROOT_REASON",
    "SANDBOX_REASON",
    "Fix",
    "abbreviate_names",
    "add_drop_in_command",
    "append_lines_command",
    "blackstart_command",
    "chain",
    "edit_file_command",
    "edit_lines_command",
    "first_cause_if_all_known",
    "format_duration",
    "is_accepted",
    "join_fixes",
    "needs_root_cause",
    "offline_node_cause",
    "omit_accepted_unless_all",
    "package_install_command",
    "quote_units",
    "rebuild_initrd_command",
    "save_iptables_rules_fix",
    "storage_not_active_cause",
    "with_shell_comment",
]
