package reconcile

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/dataplane/door"
	"warren/dataplane/message/field"
	"warren/metadata/state"
)

// This file handles the entries for queues, exchanges and users that exist already. An import would leave such a queue or exchange as it is,
// and would take the password from such a user.

// compareExchange refuses an exchange that differs from its entry. Recreating the exchange would lose its bindings, and the messages that
// are published meanwhile.
func (p *planner) compareExchange(e entry, x *state.Exchange, wanted info.Exchange) {
	change := describe(e.object, fieldsOf(x), exchangeFields(wanted))
	if len(change.Fields) == 0 {
		return
	}
	var names []string
	for _, f := range change.Fields {
		names = append(names, f.Name)
	}
	p.addChange(e.object, change)
	p.refuse(refusal(e.object, "it differs from the file in "+strings.Join(names, " and ")+", and an exchange cannot be altered",
		"give the new exchange another name, or correct the file; a policy can set an alternate exchange"))
}

// missingProtection returns the command that protects an existing queue whose entry asks for that. Like a virtual host, a queue stays
// protected if its entry lacks the key.
func (p *planner) missingProtection(e entry, record any) []state.Command {
	q, isQueue := record.(*state.Queue)
	wanted, _ := check.ReadQueue(e.Definition) // the entry is readable
	if !isQueue || !wanted.Protected || q.Protected {
		return nil
	}
	if q.AutoDelete || q.Exclusive {
		p.refuse(refusal(e.object, "it deletes itself, so it cannot be protected from deletion", "remove the key protected_from_deletion"))
		return nil
	}
	return []state.Command{&state.Protect{Vhost: q.Vhost, Queue: q.Name, On: true}}
}

// compareQueue plans the alteration of a queue that differs from its entry. It compares with the queue's present declaration alone, since a
// file that returns to a former declaration must change the queue back. s is the state after the first phase.
func (p *planner) compareQueue(s *state.State, e entry, q *state.Queue, wanted check.QueueJSON) {
	t, err := wantedType(s, q, wanted, p.options.Check.Node.Types.Default)
	if err != nil {
		p.refuse(refusal(e.object, err.Error(), "use classic, quorum or stream"))
		return
	}
	before, after := declarationFields(q), queueFields(t, wanted.Durable, wanted.AutoDelete, wanted.Arguments)
	differing := differingFields(before, after)
	if len(differing) == 0 && !q.Exclusive {
		return
	}
	p.addChange(e.object, describe(e.object, before, after))
	change := changeOf(q, t, wanted, differing)
	if reason, remedy := obstacle(q, wanted, change, p.options.Check.Node.Types); reason != "" {
		p.refuse(refusal(e.object, reason, remedy))
		return
	}
	for _, warning := range change.UnknownKeys(q) {
		p.lines = append(p.lines, note(e.object.String(), warning, ""))
	}
	p.Alterations = append(p.Alterations, Alteration{Queue: q, Change: change})
}

// wantedType returns the type that an entry asks for. An entry that names none asks for the default type, as a client does. A queue that was
// declared without a type stays classic when the default changes.
func wantedType(s *state.State, q *state.Queue, wanted check.QueueJSON, ofNode state.QueueType) (state.QueueType, error) {
	name := wanted.Type
	if argument := wanted.Arguments.Get(state.ArgQueueType); argument.Kind != "" && argument.Text != "undefined" {
		name = strings.Trim(jsonText(argument), `"`)
	}
	if name != "" {
		t, known := state.ParseQueueType(name)
		if !known {
			return t, fmt.Errorf("unsupported queue type '%s'", name)
		}
		return t, nil
	}
	if field.DescribeTable(q.Arguments).Get(state.ArgQueueType).Kind == "" || !wanted.Durable || wanted.AutoDelete {
		return state.Classic, nil
	}
	return declare.DefaultType(s, q.Vhost, ofNode), nil
}

// changeOf returns the change that gives a queue the type t, and the other differing fields of its entry.
func changeOf(q *state.Queue, t state.QueueType, wanted check.QueueJSON, differing []fieldName) declare.Change {
	change, arguments := declare.Change{Set: door.Table{}, Durable: wanted.Durable && !q.Durable}, field.TableOf(wanted.Arguments)
	for _, name := range differing {
		value, given := arguments[name.name]
		switch {
		case name.isKey && given:
			change.Set[name.name] = value
		case name.isKey:
			change.Unset = append(change.Unset, name.name)
		}
	}
	switch {
	case t == q.DeclaredType():
	case t == state.Classic && arguments[state.ArgQueueType] != t.String():
		change.Unset = append(change.Unset, state.ArgQueueType)
	default:
		change.Set[state.ArgQueueType] = t.String()
	}
	return change
}

// obstacle says why a queue cannot be altered to match its entry, and what to do instead. The reason is empty if the queue can be altered.
func obstacle(q *state.Queue, wanted check.QueueJSON, change declare.Change, types declare.TypeSettings) (reason, remedy string) {
	const replace = "give the new queue another name, or correct the file"
	switch {
	case q.Exclusive:
		return "a client has declared an exclusive queue of that name", replace
	case q.AutoDelete != wanted.AutoDelete:
		return "auto_delete cannot be altered", replace
	case q.Durable && !wanted.Durable:
		return "a durable queue cannot become transient", replace
	}
	to, _, err := declare.Alter(q.WithDeclaration(q.Declaration()), change, types) // the former declarations are considered below
	if err != nil {
		// The advice to add an option of alter_queue does not apply to a file.
		reason, _, _ = strings.Cut(err.Error(), "; add --")
		return reason, "correct the file"
	}
	if to.Equal(q.Declaration()) {
		return "only the types of the values inside an argument differ, which cannot be altered", "remove the argument in one run, and add it in the next"
	}
	if _, _, err := declare.Alter(q, change, types); err != nil {
		return fmt.Sprintf("it already admits %d former declarations, which is the limit", state.MaxFormerDeclarations),
			"when no client declares the queue in a former way, run 'rabbitmqctl alter_queue --finish' for it"
	}
	return "", ""
}

// completeUser returns the entry of an existing user with the user's present password, if the entry has none. An empty password_hash
// counts as none, because that is how people remove the secrets from an export. An empty password in place of a present one is refused,
// because that is what a job writes if its secret is not set. The command, if it is not nil, clears the limits that the entry's list of
// limits lacks.
func (p *planner) completeUser(e entry, was userRecord) (admin.Definition, state.Command) {
	var keys map[string]json.RawMessage
	var given struct {
		Password     *string
		PasswordHash *string `json:"password_hash"`
		Limits       json.RawMessage
	}
	if json.Unmarshal([]byte(e.JSON), &keys) != nil || json.Unmarshal([]byte(e.JSON), &given) != nil {
		return e.Definition, nil // package check refuses the entry
	}
	hasHash := given.PasswordHash != nil && *given.PasswordHash != ""
	needsPassword := !hasHash && len(was.user.PasswordHash) > 0
	if needsPassword && given.Password != nil && *given.Password == "" {
		p.refuse(refusal(e.object, "its password is empty, which would keep the user from logging in",
			"fill the password in, or omit the key to keep the present one; 'rabbitmqctl clear_password' removes a password"))
	}
	if needsPassword && given.Password == nil {
		for key := range keys {
			if strings.EqualFold(key, "password_hash") || strings.EqualFold(key, "hashing_algorithm") {
				delete(keys, key)
			}
		}
		keys["password_hash"] = json.RawMessage(jsonText(base64.StdEncoding.EncodeToString(was.user.PasswordHash)))
		e.JSON = jsonText(keys)
	}
	if was.limits == nil || given.Limits == nil || string(given.Limits) == "null" {
		return e.Definition, nil
	}
	var limits map[string]any
	_ = json.Unmarshal(given.Limits, &limits) // RabbitMQ writes an empty list for no limits, and package check refuses anything else
	surplus := slices.DeleteFunc(slices.Clone(was.limits.Limits), func(l state.Limit) bool { return limits[l.Name] != nil })
	if len(surplus) == 0 {
		return e.Definition, nil
	}
	clearing := &state.SetUserLimits{User: was.user.Name}
	for _, l := range surplus {
		clearing.Clear = append(clearing.Clear, l.Name)
	}
	return e.Definition, clearing
}
