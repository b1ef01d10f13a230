"""Registers the marker that separates the examples in Java, Kotlin and Go."""


def pytest_configure(config):
    config.addinivalue_line("markers", "jvm_go: needs a JDK or Go; `make test-docs-jvm-go` runs it")
