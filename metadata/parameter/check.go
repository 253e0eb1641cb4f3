package parameter

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"warren/metadata/policy"
)

// The components (kinds) of runtime parameters.
const (
	ComponentShovel      = "shovel"
	ComponentUpstream    = "federation-upstream"
	ComponentUpstreamSet = "federation-upstream-set"
)

// Components returns the components that Check accepts.
func Components() []string {
	return []string{ComponentShovel, ComponentUpstream, ComponentUpstreamSet}
}

// Check validates a parameter and returns its value as compact JSON. Errors: policy.ErrJSON, or a *policy.ValidationError that has a line
// for each fault, in RabbitMQ's words. No line holds a password.
func Check(component, name, value string) (string, error) {
	v, err := policy.DecodeJSON(value)
	if err != nil {
		return "", err
	}
	var faults []string
	switch component {
	case ComponentShovel:
		faults = checkShovel(name, v)
	case ComponentUpstream:
		faults = checkObject(name, v, upstreamFields())
	case ComponentUpstreamSet:
		faults = checkSet(name, v)
	default:
		faults = []string{"component " + component + " not found"}
	}
	if len(faults) > 0 {
		return "", &policy.ValidationError{Text: strings.Join(faults, "\n")}
	}
	return policy.CompactJSON(value)
}

// field describes one key of a parameter's JSON object. check validates the key's value, and returns an error text or "".
type field struct {
	name     string
	required bool
	check    func(name string, v any) string
}

// checkObject validates a JSON object against its fields. It returns the error texts in RabbitMQ's order: first the unknown keys, and then
// the fields from last to first.
func checkObject(name string, v any, fields []field) []string {
	object, ok := v.(map[string]any)
	if list, empty := v.([]any); empty && len(list) == 0 {
		object, ok = map[string]any{}, true
	}
	if !ok {
		return []string{fmt.Sprintf("%s should be an object, actually was %s", name, quoteTerm(v))}
	}
	var faults []string
	for _, f := range fields {
		value, given := object[f.name]
		switch {
		case !given && f.required:
			faults = append(faults, fmt.Sprintf("Key \"%s\" not found in %s", f.name, name))
		case given:
			if fault := f.check(f.name, value); fault != "" {
				faults = append(faults, fault)
			}
		}
	}
	var unknown []string
	for key := range object {
		if !slices.ContainsFunc(fields, func(f field) bool { return f.name == key }) {
			unknown = append(unknown, key)
		}
	}
	if len(unknown) > 0 {
		slices.Sort(unknown)
		faults = append(faults, fmt.Sprintf("Unrecognised terms %s in %s", quotePairs(object, unknown), name))
	}
	slices.Reverse(faults)
	return faults
}

// checkSet validates a federation upstream set, which is a list of objects that each name an upstream.
func checkSet(name string, v any) []string {
	list, ok := v.([]any)
	if object, empty := v.(map[string]any); empty && len(object) == 0 {
		ok = true
	}
	if !ok {
		return []string{fmt.Sprintf("%s should be list, actually was %s", name, quoteTerm(v))}
	}
	var faults []string
	for _, one := range list {
		faults = append(faults, checkObject(name, one, append([]field{{"upstream", true, text}}, sharedFields()...))...)
	}
	return faults
}

// sharedFields returns the keys that both an upstream and a member of an upstream set accept.
func sharedFields() []field {
	words := oneOf("no-ack", "on-publish", "on-confirm")
	return []field{
		{"exchange", false, shortString}, {"queue", false, shortString}, {"consumer-tag", false, shortString}, {"prefetch-count", false, number},
		{"reconnect-delay", false, number}, {"max-hops", false, number}, {"expires", false, number}, {"message-ttl", false, number},
		{"trust-user-id", false, boolean}, {"ack-mode", false, words}, {"resource-cleanup-mode", false, oneOf("default", "never")},
		{"ha-policy", false, text}, {"bind-nowait", false, boolean}, {"queue-type", false, oneOf("classic", "quorum")},
		{"channel-use-mode", false, oneOf("multiple", "single")},
	}
}

func upstreamFields() []field { return append([]field{{"uri", true, uris}}, sharedFields()...) }

// shovelFields returns the keys that a shovel accepts, which depend on the protocols that object names for its two ends.
func shovelFields(object map[string]any) []field {
	protocol := oneOf("amqp091", amqp10, "local")
	shared := []field{
		{"internal", false, boolean}, {"internal_owner", false, acceptAny},
		{"reconnect-delay", false, number}, {"ack-mode", false, oneOf("no-ack", "on-publish", "on-confirm")},
		{"src-protocol", false, protocol}, {"dest-protocol", false, protocol}, {"dest-unroutable", false, oneOf("keep", "drop")},
	}
	source := []field{
		{"src-uri", true, uris}, {"src-exchange", false, shortString}, {"src-exchange-key", false, shortString}, {"src-queue", false, shortString},
		{"src-queue-args", false, table}, {"src-consumer-args", false, table}, {"prefetch-count", false, number},
		{"src-prefetch-count", false, number}, {"delete-after", false, deleteAfter}, {"src-delete-after", false, deleteAfter},
		{"src-predeclared", false, boolean},
	}
	destination := []field{
		{"dest-uri", true, uris}, {"dest-exchange", false, shortString}, {"dest-exchange-key", false, shortString}, {"dest-queue", false, shortString},
		{"dest-queue-args", false, table}, {"add-forward-headers", false, boolean}, {"add-timestamp-header", false, boolean},
		{"dest-add-forward-headers", false, boolean}, {"dest-add-timestamp-header", false, boolean},
		{"publish-properties", false, properties}, {"dest-publish-properties", false, properties}, {"dest-predeclared", false, boolean},
	}
	if object["src-protocol"] == amqp10 {
		source = amqp10SourceFields()
	}
	if object["dest-protocol"] == amqp10 {
		destination = amqp10DestinationFields()
	}
	return slices.Concat(shared, source, destination)
}

// checkShovel returns the error texts for a shovel: first for keys that contradict each other, and then for the single keys.
func checkShovel(name string, v any) (faults []string) {
	object, _ := v.(map[string]any)
	has := func(key string) bool { _, ok := object[key]; return ok }
	switch {
	case object["src-protocol"] == amqp10:
	case has("src-exchange") && has("src-queue"):
		faults = append(faults, "Cannot specify 'src-exchange' and 'src-queue'")
	case !has("src-exchange") && !has("src-queue"):
		faults = append(faults, "Must specify 'src-exchange' or 'src-queue'")
	}
	if has("dest-exchange") && has("dest-queue") {
		faults = append(faults, "Cannot specify 'dest-exchange' and 'dest-queue'")
	}
	after, given := object["src-delete-after"]
	if !given {
		after = object["delete-after"]
	}
	if _, counted := after.(json.Number); counted && object["ack-mode"] == "no-ack" {
		faults = append(faults, "Cannot specify 'no-ack' and numerical 'delete-after'")
	}
	if object["dest-unroutable"] == "keep" && (object["ack-mode"] == "no-ack" || object["ack-mode"] == "on-publish") {
		faults = append(faults, "Only the 'ack-mode' 'on-confirm' can keep unroutable messages")
	}
	return append(faults, checkObject(name, v, shovelFields(object))...)
}
