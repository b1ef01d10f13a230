# HAProxy, nginx, Unbound and CoreDNS against --listen-dns, and Prometheus against /v1/prometheus/targets.

$(INTEROP_DIR)/haproxy/usr/sbin/haproxy:
	$(call need,apt-get --version,HAProxy comes from the packages of Debian 12)
	mkdir -p $(INTEROP_DIR)/haproxy
	cd $(INTEROP_DIR)/haproxy && apt-get download haproxy liblua5.3-0 libopentracing-c-wrapper0 libopentracing1 && \
		for package in *.deb; do dpkg-deb -x $$package .; done

# Debian 12's nginx cannot resolve SRV records.
$(INTEROP_DIR)/nginx/sbin/nginx:
	$(call conda,$(INTEROP_DIR)/nginx,nginx=1.31.1)

.PHONY: interop-dns interop-prometheus-targets
INTEROP_PARTS += interop-dns interop-prometheus-targets
# Send traffic through HAProxy and nginx, which find instances by DNS.
interop-dns: debug $(VENV)/created $(INTEROP_DIR)/haproxy/usr/sbin/haproxy $(INTEROP_DIR)/nginx/sbin/nginx
	$(INTEROP_PYTEST) tests/interop/test_dns_proxies.py

# Scrape what Prometheus finds with http_sd.
interop-prometheus-targets: debug $(VENV)/created $(INTEROP_DIR)/prometheus/bin/prometheus
	$(INTEROP_PYTEST) tests/interop/test_prometheus_http_sd.py

$(INTEROP_DIR)/unbound/usr/sbin/unbound:
	$(call need,apt-get --version,Unbound comes from the packages of Debian 12)
	mkdir -p $(INTEROP_DIR)/unbound
	cd $(INTEROP_DIR)/unbound && apt-get download unbound libevent-2.1-7 libprotobuf-c1 libpython3.11 && \
		for package in *.deb; do dpkg-deb -x $$package .; done

# The CoreDNS of interop-coredns has neither forward nor cache.
$(INTEROP_DIR)/coredns-1.8/bin/coredns:
	$(call conda,$(INTEROP_DIR)/coredns-1.8,coredns=1.8.4)

.PHONY: interop-dns-resolvers
INTEROP_PARTS += interop-dns-resolvers
# Resolve the zone through the caches of Unbound and CoreDNS.
interop-dns-resolvers: debug $(VENV)/created $(INTEROP_DIR)/unbound/usr/sbin/unbound $(INTEROP_DIR)/coredns-1.8/bin/coredns
	$(INTEROP_PYTEST) tests/interop/test_dns_resolvers.py
