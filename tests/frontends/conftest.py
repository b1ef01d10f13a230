from fixtures import module_servers, servers

__all__ = ["module_servers", "servers"]
