import os

# The services read it at import. A test client opens no port, so nothing is registered there.
os.environ["ADDRESS"] = "127.0.0.1:8080"
