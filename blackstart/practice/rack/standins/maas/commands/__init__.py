"""The command-line programs that the MAAS stand-in installs in its guest."""
