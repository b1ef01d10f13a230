# Changes the helpers in api_test.go. No test is changed.

# Every test would first wait for Connect's certificate authority.
/server.WaitForActiveCARoot(t)/d

# The sample data of the filter tests has Connect services. A second run, which is counted apart, makes them ordinary ones.
s/AgentServiceConnect{Native: true}/AgentServiceConnect{Native: os.Getenv("SAMPLES_WITHOUT_CONNECT") == ""}/
