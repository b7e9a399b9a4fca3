"""A drill's reports (summary, charts, terminal and Allure), all generated from its directory."""
