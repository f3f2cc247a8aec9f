# Gives each node of docker-compose.yml a SoftHSM token behind PKCS#11 in place of the embedded one:
#
#   docker compose -f docker-compose.yml -f docker-compose.softhsm.yml up
#
# This creates a separate cluster with its own volumes, and generates its files in docker/softhsm.

services:
  setup:
    image: strongroom:0.6.0-softhsm
    build:
      target: softhsm
    command: ["/docker/softhsm"]
    volumes:
      - n1-softhsm:/nodes/n1
      - n2-softhsm:/nodes/n2
      - n3-softhsm:/nodes/n3

  n1:
    image: strongroom:0.6.0-softhsm
    volumes:
      - n1-softhsm:/var/lib/strongroom
      - ./docker/softhsm/n1.toml:/etc/strongroom/node.toml:ro
      - ./docker/softhsm/pin:/run/secrets/pin:ro
      - ./docker/softhsm/secret:/run/secrets/secret:ro
      - ./docker/softhsm/operators:/run/secrets/operators:ro
      - ./docker/softhsm/grant:/run/secrets/grant:ro
  n2:
    image: strongroom:0.6.0-softhsm
    volumes:
      - n2-softhsm:/var/lib/strongroom
      - ./docker/softhsm/n2.toml:/etc/strongroom/node.toml:ro
      - ./docker/softhsm/pin:/run/secrets/pin:ro
      - ./docker/softhsm/secret:/run/secrets/secret:ro
      - ./docker/softhsm/operators:/run/secrets/operators:ro
      - ./docker/softhsm/grant:/run/secrets/grant:ro
  n3:
    image: strongroom:0.6.0-softhsm
    volumes:
      - n3-softhsm:/var/lib/strongroom
      - ./docker/softhsm/n3.toml:/etc/strongroom/node.toml:ro
      - ./docker/softhsm/pin:/run/secrets/pin:ro
      - ./docker/softhsm/secret:/run/secrets/secret:ro
      - ./docker/softhsm/operators:/run/secrets/operators:ro
      - ./docker/softhsm/grant:/run/secrets/grant:ro

  ready:
    image: strongroom:0.6.0-softhsm
    command:
      - /docker/softhsm
      - docker/softhsm
      - docker compose -f docker-compose.yml -f docker-compose.softhsm.yml
    volumes:
      - n1-softhsm:/var/lib/strongroom
      - ./docker/softhsm/n1.toml:/etc/strongroom/node.toml:ro

  client:
    image: strongroom:0.6.0-softhsm
    volumes:
      - ./docker/softhsm/token:/run/secrets/token:ro
      - ./docker/softhsm/ca.pem:/run/secrets/ca.pem:ro

volumes:
  n1-softhsm:
  n2-softhsm:
  n3-softhsm:
