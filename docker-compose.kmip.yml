# Publishes the KMIP port of each node of docker-compose.yml, on loopback ports 5696, 5706 and 5716:
#
#   docker compose -f docker-compose.yml -f docker-compose.kmip.yml up
#
# A client needs a registered certificate: see docs/using/kmip.md.

services:
  n1:
    ports: ["127.0.0.1:5696:5696"]
  n2:
    ports: ["127.0.0.1:5706:5696"]
  n3:
    ports: ["127.0.0.1:5716:5696"]
