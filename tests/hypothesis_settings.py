"""Configure Hypothesis for all tests."""

from contextlib import suppress

from hypothesis import settings

# A slow machine would miss any deadline.
settings.register_profile("blackstart", deadline=None)
settings.load_profile("blackstart")

# Hypothesis parses every imported module of the project for constants to use as inputs, which takes
# seconds in each worker. It has no setting for that; older versions lack the feature.
with suppress(ImportError):
    from hypothesis.internal.conjecture import providers

    providers.is_local_module_file = lambda _: False
