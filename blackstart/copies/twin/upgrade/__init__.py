"""Upgrade a twin, reboot it, and report what the upgrade breaks (``--twin --before upgrade``).

The entry point is ``trial.TwinUpgradeTrial``. Every command here runs in the twin; this computer
downloads the files, as it does for ``rehearse --upgrade``.

- ``modifying``: the base class that ``copies.twin.change`` shares.
- ``session``: run scripts and background jobs in the twin, and transfer files to it.
- ``transport``: download the files that the twin's apt requests.
- ``release``: point the twin's apt sources to another release, and fetch its package lists.
- ``install``: plan, download and install the packages.
- ``devices``: ask the twin's kernel for the drivers of the host's devices.
- ``attribution``: separate the failures that the upgrade caused from the twin's own.
- ``findings``: the output.
"""
