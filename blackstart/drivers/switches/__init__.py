"""Power switches for machines without a BMC: one driver per file, behind ``PowerControl``."""
