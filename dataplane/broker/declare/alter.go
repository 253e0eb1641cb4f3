package declare

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"warren/dataplane/door"
	"warren/dataplane/message/field"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// This file checks the changes of alter_queue, which gives an existing queue other arguments, another type or durability without deleting
// its messages. It also works out the change that would make a queue admit a client whose declaration it has refused.

// Change is what an operator asks to change in the declaration of an existing queue. The queue's type is the argument x-queue-type.
type Change struct {
	Set     door.Table
	Unset   []string
	Durable bool
	// Finish ends the tolerance of former declarations. It cannot be combined with another change.
	Finish bool
}

// Alter returns the declaration that a queue has after a change, and the former declarations that clients may still use. The error
// says in words why the change is not possible, and what to do instead.
func Alter(q *state.Queue, c Change, types TypeSettings) (to state.Declaration, former []state.Declaration, _ error) {
	if err := c.check(q); err != nil || c.Finish {
		return q.Declaration(), nil, err
	}
	before, err := Arguments(q.Arguments)
	if err != nil {
		return to, nil, err
	}
	d := door.QueueDeclare{Name: q.Name, Durable: q.Durable || c.Durable, AutoDelete: q.AutoDelete, Arguments: door.Table{}}
	maps.Copy(d.Arguments, before)
	maps.DeleteFunc(d.Arguments, func(key string, _ any) bool { return slices.Contains(c.Unset, key) })
	for key, value := range c.Set {
		if sameArgument(key, before, c.Set) != nil { // another width of the same number is no change
			d.Arguments[key] = value
		}
	}
	changed := differingKeys(before, d.Arguments)
	if len(changed) == 0 && d.Durable == q.Durable {
		return q.Declaration(), q.FormerDeclarations, nil
	}
	t, err := checkAltered(q, d, changed, types)
	if err != nil {
		return to, nil, err
	}
	// A queue that keeps its type also keeps the group size that it got from a node's configuration, whatever this node's configuration
	// says.
	if t == q.Type {
		types.GroupSize = configuredSize(q)
	}
	to = state.Declaration{Durable: d.Durable, EquivalenceArgs: comparedArguments(withGroupSize(d, types.GroupSize).Arguments)}
	if to.Arguments, err = field.AppendTable(nil, d.Arguments); err != nil {
		return to, nil, err
	}
	if err := CheckLimits(to.Arguments); err != nil {
		return to, nil, fmt.Errorf("its new arguments are too large: %w", err)
	}
	// The present declaration becomes a former one. Those that the new declaration admits anyway need not be kept.
	former = slices.DeleteFunc(append(slices.Clone(q.FormerDeclarations), q.Declaration()), func(f state.Declaration) bool { return Fits(q.WithDeclaration(to), f) })
	if len(former) > state.MaxFormerDeclarations {
		return to, nil, fmt.Errorf("it has %d former declarations already; end them with --finish first", state.MaxFormerDeclarations)
	}
	return to, former, nil
}

// BelongsToBroker reports whether Warren declares the queue of this name for itself: for MQTT, an exchange, a shovel or a federation link.
// An operator cannot alter such a queue.
func BelongsToBroker(name string) bool { return keepsOrder(name) }

// check refuses a change that contradicts itself, and any change of a queue that Warren has declared for itself.
func (c Change) check(q *state.Queue) error {
	asksForChange := len(c.Set)+len(c.Unset) > 0 || c.Durable
	switch {
	case BelongsToBroker(q.Name):
		return errors.New("the broker has declared it for MQTT, an exchange, a shovel or a federation link; use a policy instead")
	case c.Finish && asksForChange:
		return errors.New("--finish cannot be combined with a change; run the two one after the other")
	case !c.Finish && !asksForChange:
		return errors.New("no change was given; use --set, --unset, --type, --durable or --finish")
	}
	for _, key := range c.Unset {
		if _, set := c.Set[key]; set {
			return fmt.Errorf("%s is both set and unset", key)
		}
	}
	return nil
}

// uncheckedArguments are known to Warren, although a declaration is not checked for them.
var uncheckedArguments = []string{"x-consumer-timeout", "x-consumer-disconnected-timeout"}

// UnknownKeys returns a warning for each key of the change that is probably mistyped: one that is set and means nothing to Warren, or one
// that is unset and that the queue does not have. Keys for which Ineffective has a note are left to that function.
func (c Change) UnknownKeys(q *state.Queue) (warnings []string) {
	for _, key := range slices.Sorted(maps.Keys(c.Set)) {
		if !isKnown(key) && !slices.Contains(uncheckedArguments, key) && len(Ineffective(door.Table{key: c.Set[key]})) == 0 {
			warnings = append(warnings, key+" has no effect: Warren does not know this argument, and only stores it")
		}
	}
	have, _ := Arguments(q.Arguments) // Alter refuses arguments that cannot be read
	for _, key := range c.Unset {
		if _, has := have[key]; !has {
			warnings = append(warnings, "it has no argument "+key+" to unset")
		}
	}
	return warnings
}

// checkAltered checks the new declaration d of a queue, in which the keys changed have other values, and returns its type.
func checkAltered(q *state.Queue, d door.QueueDeclare, changed []string, types TypeSettings) (state.QueueType, error) {
	t, err := typeOf(q.Vhost, d)
	if err != nil {
		return t, inWords(err)
	}
	if t != q.Type && (t == state.Stream || q.Type == state.Stream) {
		return t, errors.New(state.StreamStaysStream)
	}
	for _, a := range queueArguments {
		_, given := d.Arguments[a.key]
		switch isSize := a.key == initialSize || a.key == "x-initial-cluster-size"; {
		case given && !a.belongsTo(t, d.Arguments) && slices.Contains(changed, a.key):
			return t, fmt.Errorf("a %s queue does not have the argument %s", t, a.key)
		case given && !a.belongsTo(t, d.Arguments):
			return t, fmt.Errorf("a %s queue does not have the argument %s; add --unset %[2]s", t, a.key)
		case isSize && t == q.Type && slices.Contains(changed, a.key):
			return t, fmt.Errorf("%s counts only when a queue is declared; use rabbitmq-queues add_member or delete_member", a.key)
		case a.key == state.ArgMirrored && slices.Contains(changed, a.key):
			return t, fmt.Errorf("%s marks the broker's own queues; use a policy or %s", a.key, state.ArgCopies)
		}
	}
	switch {
	case typeRules[t].shared && q.AutoDelete:
		return t, fmt.Errorf("a %s queue cannot be auto-delete, and that property cannot be altered", t)
	case typeRules[t].shared && !d.Durable:
		return t, fmt.Errorf("a %s queue must be durable; add --durable", t)
	}
	// A configuration that refuses quorum queues does not prevent changes to an existing one.
	types.RefuseQuorum = types.RefuseQuorum && t != q.Type
	return t, inWords(checkQueue(q.Vhost, d, types))
}

// inWords returns the text of a client's refusal without its AMQP code.
func inWords(err error) error {
	if refusal, ok := errors.AsType[*door.Error](err); ok {
		return errors.New(refusal.Text)
	}
	return err
}

// differingKeys returns, sorted, the keys whose values differ between two tables of arguments.
func differingKeys(a, b door.Table) []string {
	all := door.Table{}
	maps.Copy(all, a)
	maps.Copy(all, b)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(key string) bool { return sameArgument(key, a, b) == nil })
}

// Fits reports whether a client that uses the declaration d would be admitted by the present declaration of q alone.
func Fits(q *state.Queue, d state.Declaration) bool {
	args, err := Arguments(d.Arguments)
	client := door.QueueDeclare{Name: q.Name, Durable: d.Durable, AutoDelete: q.AutoDelete, Exclusive: q.Exclusive, Arguments: args}
	return err == nil && fits(q, withoutUnsupportedArguments(client, q))
}

// fits reports whether a resolved declaration is equivalent to the present declaration of q, whoever owns q and whatever its status is.
func fits(q *state.Queue, d door.QueueDeclare) bool {
	running := q.WithDeclaration(q.Declaration())
	running.Status = state.QueueRunning
	return sameAsPresent(running, d, q.Owner) == nil
}

// Admitting returns the options of alter_queue after which a queue admits a declaration that it has refused, or nil if there are none.
func Admitting(q *state.Queue, d door.QueueDeclare, types TypeSettings) (options []string) {
	have, err := Arguments(q.Arguments)
	if err != nil || q.Exclusive {
		return nil
	}
	c := Change{Set: door.Table{}, Durable: d.Durable && !q.Durable}
	for _, key := range differingKeys(have, d.Arguments) {
		value, wanted := d.Arguments[key]
		_, text := rendered(value)
		switch {
		case key == queueType:
			t, _ := typeOf(q.Vhost, d) // an unknown type does not fit afterwards
			c.Set[key], options = t.String(), append(options, "--type", t.String())
		case wanted && isKnown(key):
			c.Set[key], options = ParseArgument(key, text), append(options, "--set", key+"="+text)
		case !wanted && mustBeRepeated(q, key):
			c.Unset, options = append(c.Unset, key), append(options, "--unset", key)
		}
	}
	if c.Durable {
		options = append(options, "--durable")
	}
	// The options are returned only if a trial shows that the altered queue would admit d.
	if to, _, err := Alter(q, c, types); err != nil || !fits(q.WithDeclaration(to), d) {
		return nil
	}
	return options
}

// isKnown reports whether a declaration is checked for the argument with this key.
func isKnown(key string) bool {
	return key == "x-queue-master-locator" || slices.ContainsFunc(queueArguments, func(a queueArgument) bool { return a.key == key })
}

// mustBeRepeated reports whether a second declaration of a queue must have an argument that the queue has.
func mustBeRepeated(q *state.Queue, key string) bool {
	compared := slices.ContainsFunc(queueArguments, func(a queueArgument) bool { return a.key == key && a.compared })
	return compared || key == "x-queue-version" || slices.Contains(typeRules[q.DeclaredType()].alsoCompared, key)
}

// ParseArgument gives the text of an argument on a command line the type that its key demands. So "7" is a number for x-max-length, and
// a name for x-dead-letter-routing-key. The value of an unknown key is a number or a boolean if it looks like one.
func ParseArgument(key, text string) any {
	if key == "x-dead-letter-exchange" || key == "x-dead-letter-routing-key" {
		return text
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n
	}
	if x, err := strconv.ParseFloat(text, 64); err == nil && key == "x-"+policy.RetryMultiplier {
		return x
	}
	if text == "true" || text == "false" {
		return text == "true"
	}
	return text
}
