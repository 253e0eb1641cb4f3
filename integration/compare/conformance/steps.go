package conformance

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"warren/dataplane/message/property"
)

// step plays one line. "-" stands for an empty name or key, and FIELDS are NAME=VALUE.
//
//	queue NAME FIELDS                      exchange NAME TYPE FIELDS
//	delete NAME [if-empty]                 delete-exchange NAME [if-unused]
//	bind|unbind EXCHANGE QUEUE KEY FIELDS  bind-exchange|unbind-exchange SOURCE DESTINATION KEY FIELDS
//	policy|operator-policy NAME PATTERN PRIORITY JSON, or NAME alone to clear it
//	publish|mandatory EXCHANGE KEY BODY FIELDS (headers, and properties such as @priority)
//	retry EXCHANGE KEY (the message that was got last, with its properties)
//	get QUEUE     drain QUEUE     purge QUEUE
//	ack|reject|requeue N [multiple] (the Nth of the unsettled deliveries, counted round)     recover     reopen
func (r *run) step(words []string) (string, error) {
	words = append(words, "", "", "", "")
	for i, word := range words {
		if word == "-" {
			words[i] = ""
		}
	}
	fields := func(from int) []string { return strings.Fields(strings.Join(words[from:], " ")) }
	switch verb, name := words[0], words[1]; verb {
	case "queue":
		return r.declareQueue(name, fields(2))
	case "exchange":
		return r.declareExchange(name, words[2], fields(3))
	case "delete", "delete-exchange":
		return r.remove(verb == "delete", name, words[2])
	case "bind", "unbind", "bind-exchange", "unbind-exchange":
		return r.bind(verb, name, words[2], words[3], fields(4))
	case "policy", "operator-policy":
		return r.policy(strings.TrimSuffix(verb, "y")+"ies", name, fields(2))
	case "publish", "mandatory":
		return r.publishFields(name, words[2], words[3], verb == "mandatory", fields(4))
	case "retry":
		return r.retry(name, words[2])
	case "get":
		return r.get(name, false)
	case "drain":
		return r.drain(name)
	case "purge":
		r.busy = true
		return count(r.client.call(queuePurge, uint16(0), name, byte(0)))
	case "ack", "reject", "requeue":
		return r.settleDelivery(verb, name, words[2] == "multiple")
	case "recover":
		r.held, r.busy = nil, true
		return ok(r.client.call(basicRecover, byte(1)))
	case "reopen":
		r.held, r.busy = nil, true
		if _, err := r.client.call(channelClose, uint16(200), "", uint32(0)); err != nil {
			return "", err
		}
		return "ok", r.client.openChannel()
	}
	return "", errors.New("unknown step")
}

func ok(_ reply, err error) (string, error) { return "ok", err }

func count(r reply, err error) (string, error) {
	if err != nil {
		return "", err
	}
	return fmt.Sprint("ok ", binary.BigEndian.Uint32(r.args)), nil
}

func bit(on bool) byte {
	if on {
		return 1
	}
	return 0
}

const durable = byte(2)

func (r *run) declareQueue(name string, fields []string) (string, error) {
	args, err := parseTable(fields)
	if err != nil {
		return "", err
	}
	if r.Masters != "" && !r.queues[name] { // the script's own declaration is refused in the same way, if this one is
		_, err := r.control.call(queueDeclare, uint16(0), name, durable, args)
		if closed := (*closedError)(nil); errors.As(err, &closed) {
			err = r.revive(&r.control, r.Masters, closed.connection)
		}
		r.busy = true
		if err != nil {
			return "", err
		}
	}
	answer, err := r.client.call(queueDeclare, uint16(0), name, durable, args)
	if err == nil {
		r.queues[name] = true
		_, answer.args = shortString(answer.args)
	}
	return count(answer, err)
}

func (r *run) declareExchange(name, kind string, fields []string) (string, error) {
	args, err := parseTable(fields)
	if err != nil {
		return "", err
	}
	if _, err = r.client.call(exchangeDeclare, uint16(0), name, kind, durable, args); err == nil {
		r.exchanges[name] = true
	}
	return "ok", err
}

func (r *run) remove(queue bool, name, condition string) (string, error) {
	if !queue {
		return ok(r.client.call(exchangeDelete, uint16(0), name, bit(condition != "")))
	}
	answer, err := r.client.call(queueDelete, uint16(0), name, bit(condition != "")<<1)
	if err == nil {
		delete(r.queues, name)
		for i := range r.held {
			if r.held[i].queue == name {
				r.held[i].queue = ""
			}
		}
	}
	return count(answer, err)
}

func (r *run) bind(verb, source, destination, key string, fields []string) (string, error) {
	args, err := parseTable(fields)
	if err != nil {
		return "", err
	}
	if verb == "unbind" { // the one without no-wait
		return ok(r.client.call(queueUnbind, uint16(0), destination, source, key, args))
	}
	method := map[string]uint32{"bind": queueBind, "bind-exchange": exchangeBind, "unbind-exchange": exchangeUnbind}[verb]
	return ok(r.client.call(method, uint16(0), destination, source, key, byte(0), args))
}

func (r *run) policy(kind, name string, words []string) (string, error) {
	path, method, body := r.policyPath(kind, name), http.MethodDelete, any(nil)
	if len(words) == 3 {
		var definition map[string]any
		if err := json.Unmarshal([]byte(words[2]), &definition); err != nil {
			return "", err
		}
		if r.Masters != "" && kind == "policies" && definition["alternate-exchange"] == nil {
			mirrored(definition)
		}
		method, body = http.MethodPut, map[string]any{"pattern": words[0], "priority": json.Number(words[1]), "definition": definition}
	}
	r.policies[path], r.busy = true, true
	status, _, err := r.request(method, path, body)
	return fmt.Sprint(status), err
}

func (r *run) publishFields(exchange, key, body string, mandatory bool, fields []string) (string, error) {
	properties, err := parseProperties(fields)
	if err != nil {
		return "", err
	}
	encoded, err := property.Append(nil, properties)
	if err != nil {
		return "", err
	}
	return r.publish(exchange, key, mandatory, encoded, []byte(body))
}

func (r *run) retry(exchange, key string) (string, error) {
	if r.last.properties == nil {
		return "nothing to publish", nil
	}
	editor := property.Edit(r.last.properties)
	if _, dead := editor.Header("x-death"); dead {
		editor.DeleteHeader("CC") // as in formatProperties
	}
	properties, err := editor.Bytes()
	if err != nil {
		return "", err
	}
	return r.publish(exchange, key, false, properties, r.last.body)
}

func (r *run) publish(exchange, key string, mandatory bool, properties, body []byte) (string, error) {
	r.busy = true
	err := r.client.send(basicPublish, uint16(0), exchange, key, bit(mandatory))
	if err == nil {
		err = r.client.sendContent(properties, body)
	}
	returned := ""
	for err == nil {
		var answer reply
		answer, err = r.client.read()
		switch answer.method {
		case basicReturn:
			returned, err = formatProperties(answer.properties)
			returned = strings.TrimSpace("returned "+returned) + "; "
		case basicAck:
			return returned + "ack", nil
		case basicNack:
			return returned + "nack", nil
		}
	}
	return "", err
}

const empty = "empty"

func (r *run) get(queue string, noAck bool) (string, error) {
	answer, err := r.client.call(basicGet, uint16(0), queue, bit(noAck))
	if err != nil || answer.method != basicGetOK {
		return empty, err
	}
	r.last, r.busy = answer, true
	if !noAck {
		r.held = append(r.held, delivery{binary.BigEndian.Uint64(answer.args), queue})
	}
	exchange, rest := shortString(answer.args[9:])
	key, _ := shortString(rest)
	words := []string{cmp.Or(string(answer.body), "-"), cmp.Or(exchange, "-"), cmp.Or(key, "-")}
	if answer.args[8] != 0 {
		words = append(words, "redelivered")
	}
	properties, err := formatProperties(answer.properties)
	return strings.TrimSpace(strings.Join(append(words, properties), " ")), err
}

func (r *run) drain(queue string) (string, error) {
	var all []string
	for {
		one, err := r.get(queue, true)
		if err == nil && r.lettering && r.busy {
			err, r.busy = r.settle(), false
		}
		all = append(all, one)
		if one == empty || err != nil {
			return strings.Join(all, "\n"), err
		}
	}
}

func (r *run) settleDelivery(verb, which string, multiple bool) (string, error) {
	n, err := strconv.Atoi(which)
	if err != nil || len(r.held) == 0 {
		return "nothing to settle", err
	}
	n %= len(r.held)
	if verb == "ack" {
		err = r.client.send(basicAck, r.held[n].tag, bit(multiple))
	} else {
		err = r.client.send(basicNack, r.held[n].tag, bit(multiple)|bit(verb == "requeue")<<1)
	}
	if err != nil {
		return "", err
	}
	r.held, r.busy = slices.Delete(r.held, n*int(1-bit(multiple)), n+1), true
	return ok(r.client.call(basicQos, uint32(0), uint16(0), byte(0))) // its answer shows that the channel has got this far
}
