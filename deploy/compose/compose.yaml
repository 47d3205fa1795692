# Four peers, of which all order, and Prometheus beside them: see docs/containers.md.
#
#   docker compose up --build --detach --wait
name: grapevine

x-container: &container
  image: ${GRAPEVINE_IMAGE:-grapevine}
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-home: &home
  <<: *container
  network_mode: none
  depends_on: {network: {condition: service_completed_successfully}}

x-peer: &peer
  <<: *container
  restart: unless-stopped
  environment: # any setting of docs/reference.md
    - GRAPEVINE_API=0.0.0.0:9700
    - GRAPEVINE_API_PUBLIC=true
    - GRAPEVINE_API_HOSTS=peer-0,peer-1,peer-2,peer-3
    # Only if it has a value, since it overrides config.toml. Compose leaves out a name without a value, such as NO_VARIABLE.
    - ${GRAPEVINE_KEEP:+GRAPEVINE_KEEP=}${GRAPEVINE_KEEP:-NO_VARIABLE}
  healthcheck:
    test: [CMD, peer, health, --ready]
    interval: 5s
    start_period: 5m

services:
  # Makes the keys and the genesis, once. The orderers use BFT, unless GRAPEVINE_ORDERING is raft.
  network:
    <<: *container
    build: ../..
    network_mode: none
    command: provision network network --peers 4 --permissioned ${GRAPEVINE_ORDERING:+--ordering=}${GRAPEVINE_ORDERING:-}
    volumes: ["network:/var/lib/grapevine"]

  # Each makes a peer's home, so that the peer itself sees no key but its own.
  home-0:
    <<: *home
    command: provision home /keys/network --index 0 --host peer-{index}
    volumes: ["network:/keys:ro", "peer-0:/var/lib/grapevine"]
  home-1:
    <<: *home
    command: provision home /keys/network --index 1 --host peer-{index}
    volumes: ["network:/keys:ro", "peer-1:/var/lib/grapevine"]
  home-2:
    <<: *home
    command: provision home /keys/network --index 2 --host peer-{index}
    volumes: ["network:/keys:ro", "peer-2:/var/lib/grapevine"]
  home-3:
    <<: *home
    command: provision home /keys/network --index 3 --host peer-{index}
    volumes: ["network:/keys:ro", "peer-3:/var/lib/grapevine"]

  peer-0:
    <<: *peer
    depends_on: {home-0: {condition: service_completed_successfully}}
    volumes: ["peer-0:/var/lib/grapevine"]
    ports: ["127.0.0.1:9700:9700"]
  peer-1:
    <<: *peer
    depends_on: {home-1: {condition: service_completed_successfully}}
    volumes: ["peer-1:/var/lib/grapevine"]
    ports: ["127.0.0.1:9710:9700"]
  peer-2:
    <<: *peer
    depends_on: {home-2: {condition: service_completed_successfully}}
    volumes: ["peer-2:/var/lib/grapevine"]
    ports: ["127.0.0.1:9720:9700"]
  peer-3:
    <<: *peer
    depends_on: {home-3: {condition: service_completed_successfully}}
    volumes: ["peer-3:/var/lib/grapevine"]
    ports: ["127.0.0.1:9730:9700"]

  prometheus:
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../helm/grapevine/monitoring/alerts.yml:/etc/prometheus/alerts.yml:ro
      - prometheus:/prometheus
    ports: ["127.0.0.1:9090:9090"]

volumes:
  network:
  peer-0:
  peer-1:
  peer-2:
  peer-3:
  prometheus:
