"""Read which files are open for writing on NFS and SMB shares, for the guard ``open-writes``.

``host.py`` makes the round trip. ``client.py`` and ``server.py`` have the sections and parsers for
the two ends of a share, ``samba.py`` parses smbstatus, and ``contents.py`` identifies files.
"""
