"""The program that finds monitors on a machine, and sends requests to them from there."""
