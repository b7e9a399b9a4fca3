"""The driver for the Proxmox VE API.

``queries`` has the requests, ``responses`` parses the responses, and ``api`` is the HTTP client.
"""
