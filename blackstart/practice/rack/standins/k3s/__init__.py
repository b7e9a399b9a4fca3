"""A stand-in for a k3s server: its API over TLS, its cluster membership, its quorum.

It runs in a guest with the image's Python, so it imports only the standard library. It keeps the
behaviour that an address change shows: members know each other by address and certificate, and
reads need a majority of them. There are no pods, no datastore and no elections: each server checks
for itself which members answer.
"""
