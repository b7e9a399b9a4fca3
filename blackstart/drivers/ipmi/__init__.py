"""Power control and serial consoles through a BMC that speaks IPMI 2.0."""
