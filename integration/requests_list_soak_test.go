//go:build soak

package integration

import (
	amqp "github.com/rabbitmq/amqp091-go"
)

// The requests of BenchmarkRequestsInALargeCluster. Each list creates objects, changes them and removes them, so its order matters. The word
// NAME stands for a name that differs with each repetition. Requests that concern all objects of a node or of a kind, such as a
// drain, are left out. A policy and "apply" concern all queues of their virtual host, so both get a small one. The HTTP list also reads each
// kind of object.

// amqpRequests are the methods of AMQP 0-9-1 that change something.
var amqpRequests = []struct {
	name string
	send func(ch *amqp.Channel, name string) error
}{
	{"exchange.declare", func(ch *amqp.Channel, name string) error {
		return ch.ExchangeDeclare(name, "topic", true, false, false, false, nil)
	}},
	{"queue.declare", declaring("", true, nil)},
	{"queue.declare again", declaring("", true, nil)},
	{"queue.declare, exclusive", declaring(".exclusive", false, nil)},
	{"queue.declare, quorum", declaring(".quorum", true, amqp.Table{"x-queue-type": "quorum"})},
	{"queue.declare, stream", declaring(".stream", true, amqp.Table{"x-queue-type": "stream"})},
	{"queue.bind", func(ch *amqp.Channel, name string) error {
		return ch.QueueBind(name, name+".*", "amq.topic", false, nil)
	}},
	{"exchange.bind", func(ch *amqp.Channel, name string) error { return ch.ExchangeBind(name, name, "amq.topic", false, nil) }},
	{"basic.publish", func(ch *amqp.Channel, name string) error {
		confirm, err := ch.PublishWithDeferredConfirm("amq.topic", name+".key", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent})
		if err == nil {
			<-confirm.Done()
		}
		return err
	}},
	{"basic.consume", func(ch *amqp.Channel, name string) error {
		_, err := ch.Consume(name+".quorum", name, false, false, false, false, nil)
		return err
	}},
	{"basic.cancel", func(ch *amqp.Channel, name string) error { return ch.Cancel(name, false) }},
	{"queue.purge", func(ch *amqp.Channel, name string) error {
		_, err := ch.QueuePurge(name, false)
		return err
	}},
	{"exchange.unbind", func(ch *amqp.Channel, name string) error {
		return ch.ExchangeUnbind(name, name, "amq.topic", false, nil)
	}},
	{"queue.unbind", func(ch *amqp.Channel, name string) error { return ch.QueueUnbind(name, name+".*", "amq.topic", nil) }},
	{"queue.delete", deleting("")},
	{"queue.delete, exclusive", deleting(".exclusive")},
	{"queue.delete, quorum", deleting(".quorum")},
	{"queue.delete, stream", deleting(".stream")},
	{"exchange.delete", func(ch *amqp.Channel, name string) error { return ch.ExchangeDelete(name, false, false) }},
}

// declaring returns the declaration of a queue that is either durable or exclusive.
func declaring(suffix string, durable bool, arguments amqp.Table) func(*amqp.Channel, string) error {
	return func(ch *amqp.Channel, name string) error {
		_, err := ch.QueueDeclare(name+suffix, durable, false, !durable, false, arguments)
		return err
	}
}

func deleting(suffix string) func(*amqp.Channel, string) error {
	return func(ch *amqp.Channel, name string) error {
		_, err := ch.QueueDelete(name+suffix, false, false, false)
		return err
	}
}

// httpRequests has a method, a path and perhaps a body in each line. NODE stands for the name of the third node.
const httpRequests = `PUT vhosts/NAME {}
GET vhosts/NAME
PUT cluster-name {"name":"NAME"}
POST vhosts/NAME/deletion/protection {}
DELETE vhosts/NAME/deletion/protection
PUT vhost-limits/NAME/max-queues {"value":10}
DELETE vhost-limits/NAME/max-queues
PUT users/NAME {"password":"secret","tags":""}
POST users/NAME/change {"tags":"management"}
PUT permissions/%2F/NAME {"configure":".*","write":".*","read":".*"}
GET users/NAME
GET permissions/%2F/NAME
PUT topic-permissions/%2F/NAME {"exchange":"amq.topic","write":".*","read":".*"}
PUT user-limits/NAME/max-channels {"value":10}
DELETE user-limits/NAME/max-channels
DELETE topic-permissions/%2F/NAME
DELETE permissions/%2F/NAME
DELETE connections/username/NAME
DELETE users/NAME
PUT users/NAME {"password_hash":"","tags":""}
POST users/bulk-delete {"users":["NAME"]}
GET policies/%2F/all
PUT queues/NAME/q {"durable":true}
PUT policies/NAME/groups {"pattern":"^q$","definition":{"group-by":"routing-key","group-mode":"fair"}}
POST what-if/policy/NAME/groups {"pattern":"^q$","definition":{"max-length":5}}
DELETE policies/NAME/groups
PUT operator-policies/NAME/limit {"pattern":"^q$","definition":{"max-length":5}}
DELETE operator-policies/NAME/limit
PUT parameters/federation-upstream-set/NAME/set {"value":[]}
DELETE parameters/federation-upstream-set/NAME/set
PUT parameters/shovel/NAME/s {"value":{"src-uri":"amqp:///NAME","src-queue":"q","dest-uri":"amqp:///NAME","dest-queue":"to"}}
DELETE parameters/shovel/NAME/s
PUT global-parameters/NAME {"value":1}
DELETE global-parameters/NAME
PUT exchanges/%2F/NAME {"type":"direct","durable":true}
PUT queues/%2F/NAME {"durable":true}
POST bindings/%2F/e/NAME/q/NAME {"routing_key":"key"}
GET exchanges/%2F/NAME
GET queues/%2F/NAME
GET queues/%2F/NAME/bindings
GET exchanges/%2F/NAME/bindings/source
POST exchanges/%2F/NAME/publish {"properties":{"delivery_mode":2},"routing_key":"key","payload":"x","payload_encoding":"string"}
POST queues/%2F/NAME/get {"count":1,"ackmode":"ack_requeue_true","encoding":"auto"}
DELETE queues/%2F/NAME/contents
POST queues/%2F/NAME/removed/replay {"removed":"purged","select":{}}
POST queues/%2F/NAME/alter {"set":{"x-max-length":100}}
POST queues/%2F/NAME/actions {"action":"pause"}
POST queues/%2F/NAME/actions {"action":"resume"}
POST queues/%2F/NAME/actions {"action":"transfer","node":"NODE"}
PUT queues/%2F/NAME.quorum {"durable":true,"arguments":{"x-queue-type":"quorum"}}
DELETE queues/quorum/%2F/NAME.quorum/replicas/delete {"node":"NODE"}
POST queues/quorum/%2F/NAME.quorum/replicas/add {"node":"NODE"}
POST queues/%2F/NAME/deletion/protection {}
DELETE queues/%2F/NAME/deletion/protection
POST definitions {"queues":[{"vhost":"/","name":"NAME.imported","durable":true}]}
POST apply?vhost=NAME {"queues":[{"name":"applied","durable":true}]}
DELETE queues/%2F/NAME
POST deleted/queues/%2F/NAME {}
POST queues/%2F/NAME/move {"to":"NAME.imported"}
POST queues/%2F/NAME.imported/messages/delete {"select":{}}
DELETE queues/%2F/NAME/removed
DELETE bindings/%2F/e/NAME/q/NAME/key
DELETE exchanges/%2F/NAME
DELETE vhosts/NAME
POST deleted/vhosts/NAME {}`

// commandRequests has a command line in each line. The queue NAME exists, and has a message.
const commandRequests = `rabbitmqctl add_vhost NAME
rabbitmqctl set_vhost_tags NAME tag
rabbitmqctl update_vhost_metadata NAME --description text
rabbitmqctl set_vhost_limits -p NAME '{"max-queues":10}'
rabbitmqctl clear_vhost_limits -p NAME
rabbitmqctl enable_vhost_deletion_protection NAME
rabbitmqctl disable_vhost_deletion_protection NAME
rabbitmqctl trace_on -p NAME
rabbitmqctl trace_off -p NAME
rabbitmqctl add_user NAME secret
rabbitmqctl change_password NAME other
rabbitmqctl clear_password NAME
rabbitmqctl set_user_tags NAME management
rabbitmqctl set_user_limits NAME '{"max-channels":10}'
rabbitmqctl clear_user_limits NAME all
rabbitmqctl set_permissions NAME .* .* .*
rabbitmqctl set_topic_permissions NAME amq.topic .* .*
rabbitmqctl clear_topic_permissions NAME
rabbitmqctl clear_permissions NAME
rabbitmqctl close_all_user_connections NAME reason
rabbitmqctl delete_user NAME
rabbitmqctl set_policy -p NAME groups ^q '{"group-by":"routing-key","group-mode":"fair"}' --dry-run
rabbitmqctl set_policy -p NAME groups ^q '{"group-by":"routing-key","group-mode":"fair"}'
rabbitmqctl clear_policy -p NAME groups
rabbitmqctl set_operator_policy -p NAME limit ^q '{"max-length":5}'
rabbitmqctl clear_operator_policy -p NAME limit
rabbitmqctl set_parameter -p NAME federation-upstream-set set []
rabbitmqctl clear_parameter -p NAME federation-upstream-set set
rabbitmqctl set_global_parameter NAME 1
rabbitmqctl clear_global_parameter NAME
rabbitmqctl set_cluster_name NAME
rabbitmqctl set_disk_free_limit 50MB
rabbitmqctl set_vm_memory_high_watermark 0.4
rabbitmqctl set_log_level info
rabbitmqctl sync_queue NAME
rabbitmqctl cancel_sync_queue NAME
rabbitmqctl pause_queue NAME
rabbitmqctl resume_queue NAME
rabbitmqctl protect_queue NAME
rabbitmqctl unprotect_queue NAME
rabbitmqctl alter_queue NAME --set x-max-length=100
rabbitmqctl purge_queue NAME
warren messages replay NAME --removed purged --yes
warren messages forget NAME --yes
rabbitmqctl delete_queue NAME
rabbitmqctl undelete NAME
rabbitmqctl delete_vhost NAME
rabbitmqctl forget_deleted --vhost NAME`
