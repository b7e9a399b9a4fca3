"""Parse nftables and iptables rules (``nft``, ``iptables``) and evaluate them (``rules``)."""
