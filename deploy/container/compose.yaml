# A cluster of three members on one machine, for development. Load the image from dist/ first.
# On the machine, clients use 127.0.0.1:2379,127.0.0.1:2479,127.0.0.1:2579.
# In this project's network, they use quorate-1:2379,quorate-2:2379,quorate-3:2379.
name: quorate

x-member: &member
  image: quorate:0.1.0
  # No registry has this image, and one of that name could be anyone's.
  pull_policy: never
  environment:
    QUORATE_INITIAL_CLUSTER: quorate-1=quorate-1:2380,quorate-2=quorate-2:2380,quorate-3=quorate-3:2380
  restart: unless-stopped
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

# The ports are published on loopback only, because Quorate has no TLS and no authentication.
services:
  quorate-1:
    <<: *member
    command: [serve, --name, quorate-1]
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["data-1:/var/lib/quorate"]
  quorate-2:
    <<: *member
    command: [serve, --name, quorate-2]
    ports: ["127.0.0.1:2479:2379"]
    volumes: ["data-2:/var/lib/quorate"]
  quorate-3:
    <<: *member
    command: [serve, --name, quorate-3]
    ports: ["127.0.0.1:2579:2379"]
    volumes: ["data-3:/var/lib/quorate"]

volumes:
  data-1:
  data-2:
  data-3:
