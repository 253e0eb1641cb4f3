# Every type of Puppet's RabbitMQ module that sets something up in a running node.
rabbitmq_plugin { 'rabbitmq_shovel': ensure => present }
rabbitmq_vhost { 'shop': ensure => present }
rabbitmq_user { 'app': password => 'secret', admin => true, tags => ['policymaker'] }
rabbitmq_user_permissions { 'app@shop': configure_permission => '.*', read_permission => '.*', write_permission => '.*' }
rabbitmq_policy { 'two@shop':
  pattern    => '^orders',
  applyto    => 'queues',
  definition => { 'ha-mode' => 'exactly', 'ha-params' => '2' },
}
rabbitmq_parameter { 'old@shop': component_name => 'federation-upstream', value => { 'uri' => 'amqp://127.0.0.1:1' } }
rabbitmq_exchange { 'events@shop': user => 'app', password => 'secret', type => 'topic', durable => true }
rabbitmq_queue { 'orders@shop':
  user      => 'app',
  password  => 'secret',
  durable   => true,
  arguments => { 'x-message-ttl' => 60000 },
}
rabbitmq_binding { 'events@orders@shop':
  user             => 'app',
  password         => 'secret',
  destination_type => 'queue',
  routing_key      => '#',
}
