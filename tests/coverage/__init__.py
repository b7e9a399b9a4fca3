"""Line coverage for ``tox -e coverage``. The mutation tests share its tracing of the agent."""
