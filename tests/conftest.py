"""Command-line options. A suite's own conftest.py is read too late for them, unless the command names that suite."""


def pytest_addoption(parser):
    parser.addoption("--quick", action="store_true", help="of the tests with a browser, run only the overview's")
    parser.addoption("--slow", action="store_true", help="of the console's tests, run only what --quick leaves out")
