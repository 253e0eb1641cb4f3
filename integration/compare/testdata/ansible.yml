# Every module of Ansible's collection that sets something up. The variables node and port name the node and its HTTP API.
- hosts: localhost
  connection: local
  gather_facts: false
  collections: [community.rabbitmq]
  tasks:
    - rabbitmq_plugin: {names: "rabbitmq_management,rabbitmq_shovel"}
    - rabbitmq_feature_flag: {node: "{{ node }}", name: maintenance_mode_status}
    - rabbitmq_vhost: {node: "{{ node }}", name: shop}
    - rabbitmq_vhost_limits: {node: "{{ node }}", vhost: shop, max_connections: 100, max_queues: 50}
    - rabbitmq_user:
        node: "{{ node }}"
        user: app
        password: secret
        update_password: always
        tags: management,policymaker
        permissions: [{vhost: shop, configure_priv: ".*", read_priv: ".*", write_priv: ".*"}]
        topic_permissions: [{vhost: shop, exchange: amq.topic, read_priv: ".*", write_priv: "^a"}]
    - rabbitmq_user_limits: {node: "{{ node }}", user: app, max_connections: 10, max_channels: 20}
    - rabbitmq_policy: {node: "{{ node }}", vhost: shop, name: two, pattern: "^orders", tags: {ha-mode: exactly, ha-params: 2}}
    - rabbitmq_parameter: {node: "{{ node }}", vhost: shop, component: federation-upstream, name: old, value: ' {"uri": "amqp://127.0.0.1"}'}
    - rabbitmq_global_parameter: {node: "{{ node }}", name: owner, value: '"platform"'}
    - rabbitmq_exchange:
        <<: &login {login_port: "{{ port }}", login_user: app, login_password: secret, vhost: shop}
        name: events
        type: topic
    - rabbitmq_queue: {<<: *login, name: orders, message_ttl: 60000, dead_letter_exchange: events}
    - rabbitmq_binding: {<<: *login, name: events, destination: orders, destination_type: queue, routing_key: "order.#"}
