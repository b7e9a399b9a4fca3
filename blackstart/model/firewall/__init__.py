"""Parse firewall rules (``nft``, ``iptables``, ``listing``) and evaluate them (``rules``).

``connections`` chooses the packets for which ``verify`` and drills compare two sets of rules.
"""
