"""Recorded reboots of test hosts, and their replay through the comparison.

    python -m tests.support.hosts.reboot_replay [-v] [NAME...]  print misses and false alarms
    python -m tests.corpus.record INVENTORY HOST NAME           add a recording

A recording has two reads before a reboot, some reads after it, and the logs of what was lost.
Behaviour is kept as the agent reported it, with its log lines, so a replay tests the templates.
``labels.yaml`` says what each reboot broke.
"""
