"""Stand-ins, clients and recorded responses for vendors' APIs and tools."""
