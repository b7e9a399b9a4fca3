"""Run the twins of ``verify --twin``, on this computer or on Dask workers."""
