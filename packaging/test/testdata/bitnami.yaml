# A cluster as people write it for Bitnami's image: no host names, one node that begins, and two that join it.
services:
  queue-disc1:
    image: ${IMAGE}
    environment:
      - RABBITMQ_NODE_TYPE=queue-disc
      - RABBITMQ_NODE_NAME=rabbit@queue-disc1
      - RABBITMQ_CLUSTER_NODE_NAME=rabbit@stats
      - RABBITMQ_ERL_COOKIE=a-shared-cookie
    ports: ["5673:5672"]
    volumes: ["disc:/bitnami/rabbitmq/mnesia"]
  queue-ram1:
    image: ${IMAGE}
    user: "1001"
    environment:
      - RABBITMQ_NODE_TYPE=queue-ram
      - RABBITMQ_NODE_NAME=rabbit@queue-ram1
      - RABBITMQ_CLUSTER_NODE_NAME=rabbit@stats
      - RABBITMQ_ERL_COOKIE=a-shared-cookie
    volumes: ["ram:/bitnami"]
  stats:
    image: ${IMAGE}
    environment:
      - RABBITMQ_NODE_TYPE=stats
      - RABBITMQ_NODE_NAME=rabbit@stats
      - RABBITMQ_ERL_COOKIE=a-shared-cookie
      - RABBITMQ_USERNAME=app
      - RABBITMQ_PASSWORD=a long password
      - RABBITMQ_VHOSTS=shop
      - RABBITMQ_SECURE_PASSWORD=yes
    ports: ["5672:5672"]
    volumes: ["stats:/bitnami"]
volumes: {stats: {}, disc: {}, ram: {}}
