"""Turn differences into findings with causes and fixes."""
