"""The driver for the Proxmox VE API.

``questions`` has the requests, ``answers`` parses the responses, and ``api`` is the HTTP client.
"""
