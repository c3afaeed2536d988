"""The code that the Python suites share: `suite` runs tests, `install` gets their tools, `programs` runs those."""
