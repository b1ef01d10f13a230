# A cluster of three members on one machine, with TLS and authentication. Load the image from dist/ first.
# On the machine, clients use 127.0.0.1:2379,127.0.0.1:2479,127.0.0.1:2579.
# In this project's network, they use quorate-1:2379,quorate-2:2379,quorate-3:2379.
name: quorate

x-container: &container
  image: quorate:0.6.0
  # No registry has this image, and one of that name could be anyone's.
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-member: &member
  <<: *container
  depends_on:
    ca: {condition: service_completed_successfully}
  environment:
    QUORATE_INITIAL_CLUSTER: quorate-1=quorate-1:2380,quorate-2=quorate-2:2380,quorate-3=quorate-3:2380
    QUORATE_CA_CERT_FILE: /run/quorate-ca/ca.pem
    QUORATE_CA_KEY_FILE: /run/quorate-ca/ca-key.pem
  restart: unless-stopped
  stop_grace_period: 30s

services:
  # Creates the CA at the first start. A new volume at this path belongs to the image's user.
  ca:
    <<: *container
    command: [cert, create-ca, --if-missing, --cert-file, /var/lib/quorate/ca.pem, --key-file, /var/lib/quorate/ca-key.pem]
    healthcheck: {disable: true}
    volumes: ["ca:/var/lib/quorate"]
  quorate-1:
    <<: *member
    command: [serve, --name, quorate-1]
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["data-1:/var/lib/quorate", "ca:/run/quorate-ca:ro"]
  quorate-2:
    <<: *member
    command: [serve, --name, quorate-2]
    ports: ["127.0.0.1:2479:2379"]
    volumes: ["data-2:/var/lib/quorate", "ca:/run/quorate-ca:ro"]
  quorate-3:
    <<: *member
    command: [serve, --name, quorate-3]
    ports: ["127.0.0.1:2579:2379"]
    volumes: ["data-3:/var/lib/quorate", "ca:/run/quorate-ca:ro"]

volumes:
  ca:
  data-1:
  data-2:
  data-3:
