"""The errors for a refused login, and the pause after one. This does not import paramiko."""

from blackstart.errors import Unreachable

PERSISTENT_REFUSALS = 3
# sshd since 9.8 adds 5 s of penalty for a failed login and refuses the address at 15 s
# (sshd_config(5), PerSourcePenalties): one failure every 6 s never reaches that.
REFUSED_PAUSE_S = 6.0
LONGEST_REFUSED_PAUSE_S = 60.0


class LoginRefused(Unreachable):
    """The host key or the login was refused; retrying soon would only make sshd penalise us."""


class KeyRefused(LoginRefused):
    """The host key is correct, but the host accepts none of our keys for that user."""

    user = ""
    attempts = 1
    """How many logins in a row the host has refused."""

    @property
    def is_persistent(self) -> bool:
        """Whether the refusal has lasted longer than is usual during a boot or shutdown."""
        return self.attempts >= PERSISTENT_REFUSALS


def pause_after_refusals_s(attempts: int) -> float:
    """Return the pause after refused logins. It grows, because a ban tool may count them."""
    return min(REFUSED_PAUSE_S * 2.0 ** min(attempts - 1, 10), LONGEST_REFUSED_PAUSE_S)
