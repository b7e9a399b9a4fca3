"""Hook files, and whether libvirt can run each."""

RAN = "echo $1 $2 >>/run/hook-ran\n"
CASES = [
    (f"#!/bin/sh\n{RAN}", "755", "runs", "runs"),
    (f"#!/usr/bin/env sh\n{RAN}", "755", "runs", "runs"),
    (f"#!/bin/sh\n{RAN}", "644", "skipped", "starts"),
    (f"#!/bin/no-shell\n{RAN}", "755", "broken", ""),
    (f"#!/usr/bin/env no-shell\n{RAN}", "755", "broken", ""),
    (f"#!/bin/sh\r\n{RAN}", "755", "broken", ""),
    (RAN, "755", "broken", ""),
    (None, "", "missing", "starts"),
]
"""Text and mode of a script, what we say of it, and what libvirt does: run it, start a guest
without it, or start none."""
