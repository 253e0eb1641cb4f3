package check

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/metadata/base/bounds"
	"warren/metadata/parameter"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// This file checks the definitions of runtime parameters, global parameters and policies. Two options change the checks. Options.SingleObjects
// means that single objects are declared, not a file imported, so nothing is left out. Options.Adopted means that the definitions come from
// a RabbitMQ cluster that is being adopted, whose shovels do not run in Warren until the switch.

// RabbitMQ stores the limits of virtual hosts and operator policies as runtime parameters of these components. Warren keeps them as objects
// of their own.
const (
	ComponentLimits   = "vhost-limits"
	ComponentOperator = "operator_policy"
)

// PolicyJSON is an operator policy, which is the value of a parameter in a file.
type PolicyJSON struct {
	ApplyTo    string          `json:"apply-to"`
	Definition json.RawMessage `json:"definition"`
	Pattern    string          `json:"pattern"`
	Priority   int64           `json:"priority"`
}

// OwnLimits are those limits of a virtual host that RabbitMQ does not have. An adoption leaves them alone.
func OwnLimits(of *state.Limits) []state.Limit {
	if most, set := of.Get(state.LimitBytes); set {
		return []state.Limit{{Name: state.LimitBytes, Value: most}}
	}
	return nil
}

// parameter checks and sets a runtime parameter, or the limits or the operator policy that it stands for.
func (c *checker) parameter(d admin.Definition) error {
	p, err := decodeEntry[info.Parameter](d)
	if err != nil {
		return err
	}
	switch p.Component {
	case ComponentLimits:
		// RabbitMQ keeps the parameter when its last limit is cleared, and exports it as an empty list.
		all, err := Limits(string(pairsToObject(json.RawMessage(p.Value))), "limits", state.LimitConnections, state.LimitQueues, state.LimitBytes)
		if err != nil {
			return err
		}
		was := c.s.VhostLimits(p.VHost)
		if _, given := (&state.Limits{Limits: all}).Get(state.LimitBytes); c.o.Adopted && !given {
			all = append(all, OwnLimits(was)...)
		}
		if was == nil && len(all) == 0 {
			c.countUnchanged()
			return nil
		}
		same := was != nil && len(was.Limits) == len(all)
		for _, l := range all {
			same = same && slices.Contains(was.Limits, l)
		}
		return c.createOrUpdate(&state.SetVhostLimits{Vhost: p.VHost, Limits: all}, subject(d), was != nil, differenceIf(!same, "limits"))
	case ComponentOperator:
		entry := admin.Definition{Section: d.Section, JSON: string(p.Value)}
		value, err := decodeEntry[PolicyJSON](entry)
		if err != nil {
			return err
		}
		if err := requirePattern(entry); err != nil {
			return err
		}
		return c.setPolicy(fmt.Sprintf("operator policy '%s' in vhost '%s'", p.Name, p.VHost), info.Policy{
			VHost: p.VHost, Name: p.Name, Pattern: value.Pattern, ApplyTo: value.ApplyTo, Priority: value.Priority,
			Definition: info.JSON(pairsToObject(value.Definition)),
		}, true)
	}
	set, err := Parameter(p)
	if err != nil {
		return err
	}
	was, exists := c.s.Parameter(p.VHost, p.Component, p.Name)
	if !c.o.WithoutMetadata && (!exists || was.Value != set.Value) { // a file may repeat what is stored, as load_definitions does at each start
		if err := parameter.CheckNoLoop(p.Component, p.Name, set.Value); err != nil {
			return c.refuseOrLeaveOutLoop(subject(d), err)
		}
	}
	if err := c.createOrUpdate(set, subject(d), exists, differenceIf(exists && was.Value != set.Value, "value")); err != nil {
		return err
	}
	for _, note := range parameter.IneffectiveWarnings(p.Component, set.Value) {
		c.noteChange(subject(d), note, "correct the key, or remove it")
	}
	if p.Component == "shovel" && !exists && !c.o.SingleObjects && !c.o.Adopted {
		c.noteChange(subject(d), "it begins to run in this cluster, too", "clear it where it should not run")
	}
	return nil
}

// LoopReason is the reason in the report's line for a shovel that is left out because it leads into its own source.
const LoopReason = "it leads from its source back into it, and would move the same messages for ever"

// refuseOrLeaveOutLoop returns the refusal of a shovel that leads into its own source, or reports the shovel as left out.
func (c *checker) refuseOrLeaveOutLoop(subject string, refusal error) error {
	if c.o.RefuseLoops || c.o.SingleObjects {
		return refusal
	}
	c.noteIgnored(subject, LoopReason, "define it with another destination, or with src-delete-after")
	return nil
}

// Parameter checks a runtime parameter and returns the command that sets it. Errors: policy.ErrJSON, *policy.ValidationError.
func Parameter(p info.Parameter) (*state.SetParameter, error) {
	if err := bounds.CheckJSON("the value", p.Value); err != nil {
		return nil, sizeError(err)
	}
	value, err := parameter.Check(p.Component, p.Name, string(p.Value))
	if err != nil {
		return nil, err
	}
	return &state.SetParameter{Vhost: p.VHost, Component: p.Component, Name: p.Name, Value: value}, nil
}

// pairsToObject converts a definition that is a list of pairs into a JSON object, and returns any other text unchanged. RabbitMQ 3.10 writes the
// definitions of operator policies as such lists.
func pairsToObject(text json.RawMessage) json.RawMessage {
	var pairs [][2]json.RawMessage
	if json.Unmarshal(text, &pairs) != nil {
		return text
	}
	object := map[string]json.RawMessage{}
	for _, p := range pairs {
		var key string
		if json.Unmarshal(p[0], &key) != nil {
			return text
		}
		object[key] = p[1]
	}
	out, err := json.Marshal(object)
	if err != nil {
		return text
	}
	return out
}

// Limits reads a definition of limits. Errors: policy.ErrJSON, *policy.ValidationError.
func Limits(text, what string, known ...string) ([]state.Limit, error) {
	if err := bounds.CheckJSON("the definition", text); err != nil {
		return nil, sizeError(err)
	}
	values, err := policy.ParseLimits(text, what, known...)
	if err != nil {
		return nil, err
	}
	out := make([]state.Limit, len(values))
	for i, v := range values {
		out[i] = state.Limit{Name: v.Name, Value: v.Value}
	}
	return out, nil
}

// global checks and sets a global parameter, unless it is one of the cluster's internal records.
func (c *checker) global(d admin.Definition) error {
	p, err := decodeEntry[info.Parameter](d)
	if err != nil || p.Name == "internal_cluster_id" {
		return err // internal_cluster_id is skipped, because this cluster has its own
	}
	if admin.IsInternalParameter(p.Name) {
		c.noteIgnored(subject(d), "it is a record that a cluster keeps about itself", "remove it from the file")
		return nil
	}
	set, err := Global(p.Name, string(p.Value))
	if err != nil {
		return err
	}
	exists, same := false, false
	for _, g := range c.s.Globals() {
		if g.Name == p.Name {
			exists, same = true, g.Value == set.Value
		}
	}
	return c.createOrUpdate(set, subject(d), exists, differenceIf(!same, "value"))
}

// Global returns the command that sets a global parameter. Errors: policy.ErrJSON, and an *admin.Error for an invalid value of a parameter
// that Warren interprets.
func Global(name, value string) (*state.SetGlobalParameter, error) {
	if err := bounds.CheckJSON("the value", value); err != nil {
		return nil, sizeError(err)
	}
	value, err := policy.CompactJSON(value)
	if err != nil {
		return nil, err
	}
	cmd := &state.SetGlobalParameter{Name: name, Value: value}
	if name == state.ClusterNameParameter && json.Unmarshal([]byte(value), &cmd.Text) != nil {
		return nil, admin.Errorf(admin.CodeValidation, "cluster_name should be binary, actually was %s", value)
	}
	if name == admin.SyncThroughput {
		if _, err := strconv.ParseUint(value, 10, 64); err != nil {
			return nil, admin.Errorf(admin.CodeValidation, "%s must be a whole number of bytes per second, or 0 for no limit, not %s", name, value)
		}
	}
	if name == info.MQTTVHostsByPort || name == info.MQTTVHostsByCertificate {
		if err := checkVHostMapping(name, value); err != nil {
			return nil, err
		}
	}
	return cmd, nil
}

// checkVHostMapping checks a mapping from ports or certificates to virtual hosts. A malformed one would silently send MQTT clients to the
// default virtual host.
func checkVHostMapping(name, value string) error {
	var mapping map[string]any
	if json.Unmarshal([]byte(value), &mapping) != nil || mapping == nil {
		return admin.Errorf(admin.CodeValidation, "%s must be a JSON object whose values are names of virtual hosts", name)
	}
	for _, key := range slices.Sorted(maps.Keys(mapping)) {
		if _, ok := mapping[key].(string); !ok {
			return admin.Errorf(admin.CodeValidation, "%s: the value of %.200q must be the name of a virtual host, in quotes", name, key)
		}
		if _, err := strconv.ParseUint(key, 10, 16); err != nil && name == info.MQTTVHostsByPort {
			return admin.Errorf(admin.CodeValidation, "%s: %.200q is not the number of a port", name, key)
		}
	}
	return nil
}

// Policy checks a policy, or an operator policy, and returns the command that sets it. Errors: policy.ErrJSON, *policy.ValidationError.
func Policy(p info.Policy, operator bool) (*state.SetPolicy, error) {
	if err := cmp.Or(bounds.CheckLength("the pattern", p.Pattern, bounds.MaxPattern), bounds.CheckLength("the definition", p.Definition, bounds.MaxText),
		bounds.CheckJSONShape("the definition", p.Definition)); err != nil {
		return nil, sizeError(err)
	}
	definition, err := policy.Parse(string(p.Definition), operator)
	if err != nil {
		return nil, err
	}
	applyTo := policy.ApplyTo(p.ApplyTo)
	if applyTo == "" {
		applyTo = policy.ApplyToAll
	}
	if err := policy.Check(p.Pattern, applyTo); err != nil {
		return nil, err
	}
	return &state.SetPolicy{Operator: operator, Policy: state.Policy{
		Vhost: p.VHost, Name: p.Name, Pattern: p.Pattern, ApplyTo: applyTo, Priority: p.Priority, Definition: definition,
	}}, nil
}

func (c *checker) policy(d admin.Definition) error {
	p, err := decodeEntry[info.Policy](d)
	if err != nil {
		return err
	}
	if err := cmp.Or(requireKeys(d, "name"), requirePattern(d)); err != nil {
		return err
	}
	return c.setPolicy(subject(d), p, false)
}

// requirePattern refuses a policy without the key "pattern", as RabbitMQ does. An empty pattern matches every name, so a forgotten key
// would apply the policy's limits to all queues.
func requirePattern(policy admin.Definition) error {
	p, err := decodeEntry[struct{ Pattern *string }](policy)
	if err == nil && p.Pattern == nil {
		return admin.Errorf(admin.CodeValidation, `it has no pattern; add "pattern": ".*" if it should apply to every name`)
	}
	return err
}

// setPolicy sets a policy or an operator policy, after removing its unknown keys and mapping its node names.
func (c *checker) setPolicy(subject string, p info.Policy, operator bool) error {
	var keys map[string]json.RawMessage
	if p.Definition.Read(&keys) == nil && len(keys) > 0 {
		fewer, mapped := c.dropUnknownKeys(subject, keys, operator), c.nodes(subject, keys)
		if len(keys) == 0 {
			return nil // all its keys were unknown, and have been reported
		}
		if fewer || mapped {
			text, err := json.Marshal(keys)
			if err != nil {
				return err
			}
			p.Definition = info.JSON(text)
		}
	}
	set, err := Policy(p, operator)
	if errors.Is(err, policy.ErrJSON) {
		return admin.Errorf(admin.CodeBadJSON, "it has no definition")
	} else if err != nil {
		return err
	}
	was, exists := c.s.Policy(p.VHost, p.Name, operator)
	same := exists && was.Pattern == set.Policy.Pattern && was.ApplyTo == set.Policy.ApplyTo && was.Priority == set.Policy.Priority &&
		slices.Equal(was.Definition, set.Policy.Definition)
	return c.createOrUpdate(set, subject, exists, differenceIf(!same, "pattern, priority and definition"))
}

// dropUnknownKeys refuses each key that Warren does not know and removes it from keys, so that the policy can still be set with the others. It
// reports whether it removed any.
func (c *checker) dropUnknownKeys(subject string, keys map[string]json.RawMessage, operator bool) (fewer bool) {
	if c.o.SingleObjects {
		return false // a single policy is refused later, with all its unknown keys and in RabbitMQ's words
	}
	for _, key := range sortedKeys(keys) {
		if policy.Knows(key, operator) {
			continue
		}
		c.refuse(subject, admin.Errorf(admin.CodeValidation, "it has the key '%s', which Warren does not know", key))
		delete(keys, key)
		fewer = true
	}
	return fewer
}

// nodes applies Options.MapNodes to the nodes that a policy's keys name, and reports the nodes that this cluster lacks. It returns whether
// any name was mapped.
func (c *checker) nodes(subject string, keys map[string]json.RawMessage) (mapped bool) {
	var names []string
	if string(keys["ha-mode"]) != `"nodes"` || json.Unmarshal(keys["ha-params"], &names) != nil {
		return false
	}
	var missing, unplaced []string // the absent nodes, by their mapped and their original names
	for _, name := range names {
		to, ok := c.o.MapNodes[name]
		mapped = mapped || ok
		if _, exists := c.s.Node(cmp.Or(to, name)); !exists {
			missing, unplaced = append(missing, cmp.Or(to, name)), append(unplaced, name)
		}
	}
	listed := len(names)
	if mapped {
		names = MapNodes(names, c.o.MapNodes)
	}
	if text, err := json.Marshal(names); err == nil {
		keys["ha-params"] = text
	}
	if len(missing) > 0 && !c.o.SingleObjects {
		c.noteIgnored(subject, fmt.Sprintf("it puts mirrors on %s, which this cluster does not have", strings.Join(MapNodes(missing, nil), ", ")),
			fmt.Sprintf("say which nodes take their place: --map-node %s=NAME", unplaced[0]))
	}
	if twice := listed - len(names); twice > 0 && !c.o.SingleObjects {
		c.noteChange(subject, fmt.Sprintf("--map-node leaves %d of its %d nodes, so its queues have fewer copies", len(names), listed),
			"map each node to another one")
	}
	return mapped
}

// MapNodes returns the names that nodes have under a mapping, each once.
func MapNodes(names []string, mapping map[string]string) (mapped []string) {
	for _, name := range names {
		name = cmp.Or(mapping[name], name)
		if !slices.Contains(mapped, name) {
			mapped = append(mapped, name)
		}
	}
	return mapped
}
