"""The name by which programs that read a host recognise a canary's directory."""

CANARY_PREFIX = ".blackstart-canary-"
