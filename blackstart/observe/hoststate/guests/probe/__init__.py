"""The program that lists a hypervisor's guests. It only reads, and starts no daemon.

Like ``observe.hoststate.agent``, it is sent to the host, and may use only the library of Python
3.9.
"""
