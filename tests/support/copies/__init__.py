"""Fakes and cases for twins and rehearsals."""
