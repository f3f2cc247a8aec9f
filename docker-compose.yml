# Runs a three-node cluster on one machine, for evaluation. The machine is a single point of failure.
#
#   docker compose up
#
# This command creates the cluster and prints connection instructions, which you can see again with
# `docker compose logs ready`. The APIs listen on loopback only, on ports 8443, 8453 and 8463.
#
# These files are generated in docker/. Like the volumes, they survive `docker compose down`:
#
#   pin                       encrypts the software HSM file in each node's volume
#   secret, operators, grant  admit the three nodes to the cluster, which gives access to every key
#   operator.pem              authorizes new members, `restore` and `recover`; move it to a safe place
#   env, token, ca.pem        client credentials; the token has every role
#
# Add docker-compose.softhsm.yml to use SoftHSM through PKCS#11. Add docker-compose.aws.yml,
# docker-compose.kmip.yml or docker-compose.vault.yml to publish the ports of those protocols.

x-node: &node
  image: strongroom:0.6.0
  pull_policy: never
  depends_on:
    setup: {condition: service_completed_successfully}
  restart: unless-stopped
  stop_grace_period: 60s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  tmpfs: ["/tmp:size=16m"]

# Settings for one-shot containers, which run as root to create files on the host.
x-once: &once
  image: strongroom:0.6.0
  pull_policy: never
  user: "0:0"
  read_only: true
  cap_drop: [ALL]
  cap_add: [CHOWN, DAC_OVERRIDE, FOWNER]
  security_opt: ["no-new-privileges:true"]
  tmpfs: ["/tmp:size=16m"]
  healthcheck: {disable: true}

services:
  setup:
    <<: *once
    build:
      context: .
      target: strongroom
    network_mode: none
    entrypoint: ["sh", "/docker/setup.sh"]
    command: ["/docker"]
    volumes:
      - ./docker:/docker

  n1:
    <<: *node
    hostname: n1
    ports: ["127.0.0.1:8443:8443"]
    volumes:
      - n1-data:/var/lib/strongroom
      - ./docker/n1.toml:/etc/strongroom/node.toml:ro
      - ./docker/pin:/run/secrets/pin:ro
      - ./docker/secret:/run/secrets/secret:ro
      - ./docker/operators:/run/secrets/operators:ro
      - ./docker/grant:/run/secrets/grant:ro
  n2:
    <<: *node
    hostname: n2
    ports: ["127.0.0.1:8453:8443"]
    volumes:
      - n2-data:/var/lib/strongroom
      - ./docker/n2.toml:/etc/strongroom/node.toml:ro
      - ./docker/pin:/run/secrets/pin:ro
      - ./docker/secret:/run/secrets/secret:ro
      - ./docker/operators:/run/secrets/operators:ro
      - ./docker/grant:/run/secrets/grant:ro
  n3:
    <<: *node
    hostname: n3
    ports: ["127.0.0.1:8463:8443"]
    volumes:
      - n3-data:/var/lib/strongroom
      - ./docker/n3.toml:/etc/strongroom/node.toml:ro
      - ./docker/pin:/run/secrets/pin:ro
      - ./docker/secret:/run/secrets/secret:ro
      - ./docker/operators:/run/secrets/operators:ro
      - ./docker/grant:/run/secrets/grant:ro

  # Fetches the client credentials through the admin socket in n1's volume.
  ready:
    <<: *once
    depends_on:
      n1: {condition: service_started}
      n2: {condition: service_started}
      n3: {condition: service_started}
    entrypoint: ["sh", "/docker/ready.sh"]
    command: ["/docker", "docker", "docker compose"]
    volumes:
      - n1-data:/var/lib/strongroom
      - ./docker/n1.toml:/etc/strongroom/node.toml:ro
      - ./docker:/docker

  # Runs the command-line tool without installing it: `docker compose run --rm client status`.
  client:
    image: strongroom:0.6.0
    pull_policy: never
    profiles: [client]
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    healthcheck: {disable: true}
    entrypoint: ["strongroom", "--token-file", "/run/secrets/token"]
    environment:
      STRONGROOM_ADDR: "https://n1:8443,https://n2:8443,https://n3:8443"
      STRONGROOM_CACERT: /run/secrets/ca.pem
    volumes:
      - ./docker/token:/run/secrets/token:ro
      - ./docker/ca.pem:/run/secrets/ca.pem:ro

volumes:
  n1-data:
  n2-data:
  n3-data:
