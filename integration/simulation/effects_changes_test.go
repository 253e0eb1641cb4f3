package simulation

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
)

// This file has the topology of a history of effects (effects_history_test.go), and the changes that the history makes to it.
//
// In the virtual host shop, the exchange "dead" routes to each of the effectQueues by its name. The exchange "orders" has the alternate
// exchange "rest". The shovel "mover" and the link of the exchange "feed" deliver to the queue "full", which refuses everything, so their
// own queues have backlogs. No change touches that queue.

const shop, upstreamVHost = "shop", "up"

var effectQueues = []string{"q1", "q2", "q3", "q4"}

// jsonObject is a JSON object.
type jsonObject = map[string]any

// definitionsFile has the sections of a file of definitions.
type definitionsFile map[string][]jsonObject

// topologyChange is one change in the terms of each interface. An interface whose fields are empty does not offer the change.
type topologyChange struct {
	what string
	// command is for rabbitmqctl. isOwn is set if RabbitMQ lacks the command, which then refuses a loss.
	command []string
	isOwn   bool
	// method, path and body are a request of the HTTP API.
	method, path string
	body         any
	// imported is a file to import, and edit changes an export into the file to apply.
	imported definitionsFile
	edit     func(definitionsFile)
	// deletes and undeletes name the queue that the change deletes or undeletes.
	deletes, undeletes string
	// endsRouteOf is the queue whose arguments for dead letters the change removes.
	endsRouteOf string
}

func jsonText(value any) string {
	text, _ := json.Marshal(value) // the values are plain maps and slices
	return string(text)
}

// inShop returns the definition of an object in the virtual host shop.
func inShop(name string, fields jsonObject) jsonObject {
	all := jsonObject{"vhost": shop, "name": name}
	maps.Copy(all, fields)
	return all
}

func bindingInShop(exchange, queue string) jsonObject {
	return jsonObject{"vhost": shop, "source": exchange, "destination": queue, "destination_type": "queue", "routing_key": queue, "arguments": jsonObject{}}
}

// initialDefinitions returns the topology with random arguments. Importing it later brings back what changes have removed.
func (h *effectsHistory) initialDefinitions() definitionsFile {
	d := definitionsFile{
		"queues":   {inShop("full", jsonObject{"durable": true, "arguments": jsonObject{"x-max-length": 0, "x-overflow": "reject-publish"}})},
		"bindings": {bindingInShop("feed", "full"), bindingInShop("rest", "q4")},
		"policies": {
			inShop("mirrors", jsonObject{"pattern": "^q", "apply-to": "queues", "priority": 0, "definition": jsonObject{"ha-mode": "all"}}),
			inShop("feed", jsonObject{"pattern": "^feed$", "apply-to": "exchanges", "priority": 0, "definition": jsonObject{"federation-upstream": "site"}}),
			inShop("orders", jsonObject{"pattern": "^orders$", "apply-to": "exchanges", "priority": 0, "definition": jsonObject{"alternate-exchange": "rest"}}),
		},
		"parameters": {
			inShop("site", jsonObject{"component": "federation-upstream", "value": jsonObject{"uri": "amqp:///" + upstreamVHost}}),
			inShop("mover", jsonObject{"component": "shovel", "value": jsonObject{
				"src-uri": "amqp:///" + shop, "src-exchange": "amq.direct", "src-exchange-key": "shovelled", "dest-uri": "amqp:///" + shop, "dest-queue": "full",
			}}),
		},
		"exchanges": {{"vhost": upstreamVHost, "name": "feed", "type": "fanout", "durable": true}},
	}
	for _, vhost := range []string{shop, upstreamVHost} {
		d["vhosts"] = append(d["vhosts"], jsonObject{"name": vhost})
		d["permissions"] = append(d["permissions"], jsonObject{"vhost": vhost, "user": "guest", "configure": ".*", "write": ".*", "read": ".*"})
	}
	for _, x := range [][2]string{{"dead", "direct"}, {"orders", "direct"}, {"rest", "fanout"}, {"feed", "fanout"}} {
		d["exchanges"] = append(d["exchanges"], inShop(x[0], jsonObject{"type": x[1], "durable": true}))
	}
	for _, name := range effectQueues {
		arguments := jsonObject{"x-queue-type": oneOf(h.rng, "classic", "classic", "classic", "quorum")}
		maps.Copy(arguments, asArguments(oneOf(h.rng, nil, h.deadLetterKeys(), h.deadLetterKeys())))
		maps.Copy(arguments, asArguments(oneOf(h.rng, nil, nil, jsonObject{"max-length": 10}, jsonObject{"message-ttl": shortTTL.Milliseconds()})))
		d["queues"] = append(d["queues"], inShop(name, jsonObject{"durable": true, "arguments": arguments}))
		d["bindings"] = append(d["bindings"], bindingInShop("dead", name))
	}
	return d
}

func asArguments(keys jsonObject) jsonObject {
	arguments := jsonObject{}
	for key, value := range keys {
		arguments["x-"+key] = value
	}
	return arguments
}

func (h *effectsHistory) deadLetterKeys() jsonObject {
	return jsonObject{"dead-letter-exchange": oneOf(h.rng, "dead", "dead", "", "nowhere"), "dead-letter-routing-key": oneOf(h.rng, effectQueues...)}
}

// limitKeys returns a setting that may remove messages or queues.
func (h *effectsHistory) limitKeys() jsonObject {
	return oneOf(h.rng, jsonObject{"max-length": 3}, jsonObject{"max-length": 100}, jsonObject{"max-length-bytes": 12}, jsonObject{"message-ttl": shortTTL.Milliseconds()},
		jsonObject{"message-ttl": 86_400_000}, jsonObject{"expires": 5000}, jsonObject{"max-length": 3, "overflow": "reject-publish"})
}

// randomChange chooses a change. The cluster may refuse it, for example because its object is gone.
func (h *effectsHistory) randomChange(now observation) topologyChange {
	queue := oneOf(h.rng, effectQueues...)
	undeletable := slices.DeleteFunc(h.undeletable(), func(name string) bool {
		_, isTaken := now[name]
		return isTaken || !slices.Contains(effectQueues, name)
	})
	if len(undeletable) > 0 && h.rng.IntN(3) == 0 {
		return undeletion(oneOf(h.rng, undeletable...))
	}
	return oneOf(h.rng,
		h.policyChange("policies"), h.policyChange("policies"), h.policyChange("policies"), h.policyChange("operator-policies"),
		policyRemoval("policies", oneOf(h.rng, "mirrors", "feed", "orders")), policyRemoval("policies", oneOf(h.rng, "a", "b")),
		policyRemoval(oneOf(h.rng, "policies", "operator-policies"), oneOf(h.rng, "a", "b")),
		h.alteration(queue), h.alteration(queue), h.alteration(queue), queueDeletion(queue), queueDeletion(queue),
		exchangeDeletion(oneOf(h.rng, "dead", "rest", "feed")), unbinding(oneOf(h.rng, [2]string{"dead", queue}, [2]string{"rest", "q4"})),
		oneOf(h.rng, parameterRemoval("shovel", "mover"), parameterRemoval("federation-upstream", "site")),
		topologyChange{what: "import the first topology again", imported: h.initialDefinitions()},
	)
}

// without returns the edit that removes the definitions in shop that have the given fields from a section.
func without(section string, fields jsonObject) func(definitionsFile) {
	return func(d definitionsFile) {
		d[section] = slices.DeleteFunc(d[section], func(defined jsonObject) bool {
			for key, value := range fields {
				if defined[key] != value {
					return false
				}
			}
			return defined["vhost"] == shop
		})
	}
}

// policyChange sets a policy, or an operator policy if the section says so.
func (h *effectsHistory) policyChange(section string) topologyChange {
	name, applyTo, command := oneOf(h.rng, "a", "b"), "queues", "set_operator_policy"
	keys := oneOf(h.rng, jsonObject{}, h.limitKeys(), h.limitKeys())
	if section == "policies" {
		applyTo, command = oneOf(h.rng, "queues", "all"), "set_policy"
		maps.Copy(keys, oneOf(h.rng, nil, h.deadLetterKeys()))
	} else {
		delete(keys, "overflow")
	}
	if len(keys) == 0 || h.rng.IntN(2) == 0 {
		maps.Copy(keys, oneOf(h.rng, jsonObject{"ha-mode": "all"}, jsonObject{"ha-mode": "exactly", "ha-params": 2}))
	}
	pattern, priority := oneOf(h.rng, "^q", "^q[12]", "^q3$", "^(q4|orders|feed)", "^(q1|shovel|feed)"), h.rng.IntN(3)
	fields := jsonObject{"pattern": pattern, "apply-to": applyTo, "priority": priority, "definition": keys}
	c := topologyChange{
		what:    fmt.Sprint(command, " ", name, " ", jsonText(fields)),
		command: []string{command, "--apply-to", applyTo, "--priority", fmt.Sprint(priority), name, pattern, jsonText(keys)},
		method:  "PUT", path: section + "/shop/" + name, body: fields,
	}
	if section == "policies" {
		c.imported = definitionsFile{section: {inShop(name, fields)}}
		c.edit = func(d definitionsFile) {
			without(section, jsonObject{"name": name})(d)
			d[section] = append(d[section], inShop(name, fields))
		}
	}
	return c
}

func policyRemoval(section, name string) topologyChange {
	c := topologyChange{command: []string{"clear_operator_policy", name}, method: "DELETE", path: section + "/shop/" + name}
	if section == "policies" {
		c.command[0], c.edit = "clear_policy", without(section, jsonObject{"name": name})
	}
	c.what = fmt.Sprint(c.command)
	return c
}

func (h *effectsHistory) alteration(queue string) topologyChange {
	set, unset := asArguments(oneOf(h.rng, h.limitKeys(), h.limitKeys(), h.deadLetterKeys())), []string{}
	switch h.rng.IntN(6) {
	case 0:
		set, unset = jsonObject{}, []string{"x-dead-letter-exchange", "x-dead-letter-routing-key"}
	case 1:
		set = jsonObject{"x-queue-type": oneOf(h.rng, "classic", "quorum")}
	}
	command, body := []string{"alter_queue", queue}, jsonObject{"set": set, "unset": unset}
	if queueType, changesType := set["x-queue-type"].(string); changesType {
		command, body = append(command, "--type", queueType), jsonObject{"type": queueType}
	} else {
		for _, key := range slices.Sorted(maps.Keys(set)) {
			command = append(command, "--set", fmt.Sprint(key, "=", set[key]))
		}
	}
	for _, key := range unset {
		command = append(command, "--unset", key)
	}
	edit := func(d definitionsFile) {
		for _, q := range d["queues"] {
			if arguments, _ := q["arguments"].(jsonObject); q["name"] == queue && arguments != nil {
				maps.Copy(arguments, set)
				maps.DeleteFunc(arguments, func(key string, _ any) bool { return slices.Contains(unset, key) })
				delete(q, "type")
			}
		}
	}
	c := topologyChange{
		what: fmt.Sprint(command), command: command, isOwn: true, method: "POST", path: "queues/shop/" + queue + "/alter", body: body, edit: edit,
	}
	if len(unset) > 0 {
		c.endsRouteOf = queue
	}
	return c
}

func queueDeletion(name string) topologyChange {
	return topologyChange{
		what: "delete queue " + name, deletes: name, command: []string{"delete_queue", name}, method: "DELETE", path: "queues/shop/" + name,
		edit: func(d definitionsFile) {
			without("queues", jsonObject{"name": name})(d)
			without("bindings", jsonObject{"destination": name})(d)
		},
	}
}

func undeletion(name string) topologyChange {
	return topologyChange{
		what: "undelete queue " + name, undeletes: name, command: []string{"undelete", name}, isOwn: true,
		method: "POST", path: "deleted/queues/shop/" + name, body: jsonObject{},
	}
}

func exchangeDeletion(name string) topologyChange {
	return topologyChange{
		what: "delete exchange " + name, method: "DELETE", path: "exchanges/shop/" + name,
		edit: func(d definitionsFile) {
			without("exchanges", jsonObject{"name": name})(d)
			without("bindings", jsonObject{"source": name})(d)
		},
	}
}

// unbinding removes the binding from an exchange to a queue.
func unbinding(ends [2]string) topologyChange {
	exchange, queue := ends[0], ends[1]
	return topologyChange{
		what: "unbind " + queue + " from " + exchange, method: "DELETE", path: "bindings/shop/e/" + exchange + "/q/" + queue + "/" + queue,
		edit: without("bindings", jsonObject{"source": exchange, "destination": queue}),
	}
}

func parameterRemoval(component, name string) topologyChange {
	return topologyChange{
		what: "clear " + component + " " + name, command: []string{"clear_parameter", component, name},
		method: "DELETE", path: "parameters/" + component + "/shop/" + name, edit: without("parameters", jsonObject{"name": name}),
	}
}

func deleteShop(observation) topologyChange {
	return topologyChange{what: "delete the virtual host", method: "DELETE", path: "vhosts/shop"}
}
