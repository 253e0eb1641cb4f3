package check

import (
	"cmp"
	"encoding/json"
	"errors"
	"hash/fnv"
	"maps"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/dataplane/door"
	"warren/dataplane/message/field"
	"warren/metadata/placement"
	"warren/metadata/state"
)

// This file checks the definitions of exchanges, queues and bindings. An import only adds protection to those that exist. Each entry becomes a
// command, which applyCommand tries on a copy of the metadata (c.trial) and adds to the result. The last argument of applyCommand is true
// if the command does not count as a creation.

// QueueJSON is a queue in a file.
type QueueJSON struct {
	Arguments  info.Arguments `json:"arguments"`
	AutoDelete bool           `json:"auto_delete"`
	Durable    bool           `json:"durable"`
	Name       string         `json:"name"`
	Protected  bool           `json:"protected_from_deletion,omitempty"`
	Type       string         `json:"type"`
	VHost      string         `json:"vhost"`
}

// ReadQueue decodes a queue of a file. A queue without the key "durable" is durable, as in RabbitMQ.
func ReadQueue(d admin.Definition) (QueueJSON, error) {
	return readWithDefaults(d, QueueJSON{Durable: true})
}

// ReadExchange decodes an exchange of a file. An exchange without the key "durable" is durable, like a queue. RabbitMQ has no default
// for that key, and refuses the file.
func ReadExchange(d admin.Definition) (info.Exchange, error) {
	return readWithDefaults(d, info.Exchange{Durable: true})
}

// isFederationName reports whether a name is one that RabbitMQ gives to the objects that a federation link creates at its upstream.
func isFederationName(name string) bool { return strings.HasPrefix(name, "federation: ") }

// exchange checks an exchange's entry and declares it, together with its internal queue if its type has one.
func (c *checker) exchange(d admin.Definition) error {
	x, err := ReadExchange(d)
	if err != nil {
		return err
	}
	o := object{x.VHost, state.KindExchange, x.Name}
	if x.Type == "x-federation-upstream" || isFederationName(x.Name) {
		c.leaveOut(o, errors.New("a federation link created it for itself"), "nothing: a link that still runs creates it again")
		return nil
	}
	_, exists := c.s.Exchange(x.VHost, x.Name)
	cmd, err := declare.Exchange(x.VHost, door.ExchangeDeclare{
		Name: x.Name, Type: x.Type, Durable: x.Durable, AutoDelete: x.AutoDelete, Internal: x.Internal, Arguments: field.TableOf(x.Arguments),
	}, false)
	if exists {
		if err == nil {
			_, err = c.trial.Do(cmd) // the metadata refuse a declaration that differs
		}
		c.noteExisting(o, err)
		return nil
	}
	if err == nil {
		err = c.applyCommand(cmd, false)
	}
	if err == nil {
		c.noteIneffective(o, declare.IneffectiveOnExchange(x.Type, field.TableOf(x.Arguments)))
	}
	if err == nil && state.OwnQueue(x.Name, x.Type) != "" {
		var hold *state.DeclareQueue
		if hold, err = declare.HoldingQueue(cmd, c.o.Node, 0); err == nil {
			err = c.applyCommand(hold, true)
		}
	}
	return c.noteIfRefused(o, err)
}

func (c *checker) noteIneffective(o object, notes []declare.Note) {
	for _, note := range notes {
		c.noteChange(o.String(), "its argument '"+note.Argument+"' has no effect", note.Reason)
	}
}

// noteExisting reports that an existing object is left unchanged. err says how the file's version differs, or is nil if it does not.
func (c *checker) noteExisting(o object, err error) {
	if err == nil {
		c.countUnchanged()
		return
	}
	reason, _ := explain(err)
	c.out.Differing = append(c.out.Differing, o.String())
	remedy := "'rabbitmqctl alter_queue' or 'warren apply' changes a queue in place"
	if o.kind == state.KindExchange {
		remedy = "an exchange cannot be changed; correct the file, or give the new exchange another name"
	}
	c.noteIgnored(o.String(), "it exists with other properties, and stays as it is: "+reason, remedy)
}

// noteIfRefused records an object as left out if err is not nil, so that its bindings are skipped too. It returns err.
func (c *checker) noteIfRefused(o object, err error) error {
	if err != nil {
		c.leftOut[o] = 0 // no binding has been skipped with the object yet
	}
	return err
}

// queue checks a queue's entry and declares it. Queues that the broker or a federation link declares for itself are left out, unless the
// entry is a single declaration (Options.SingleObjects) and not part of a file.
func (c *checker) queue(d admin.Definition) error {
	q, err := ReadQueue(d)
	if err := cmp.Or(err, requireKeys(d, "name")); err != nil {
		return err
	}
	o := object{q.VHost, state.KindQueue, q.Name}
	if !c.o.SingleObjects && (state.IsTable(q.Name) || strings.HasPrefix(q.Name, state.FanOutPrefix)) { // it would collide with MQTT's own queues
		c.leaveOut(o, errors.New("its name is reserved for MQTT"), "nothing: the broker declares it when a client needs it")
		return nil
	}
	declaration := door.QueueDeclare{Name: q.Name, Durable: q.Durable, AutoDelete: q.AutoDelete, Arguments: field.TableOf(q.Arguments)}
	_, named := declaration.Arguments[state.ArgQueueType]
	t, known := state.ParseQueueType(q.Type)
	switch {
	case named || q.Type == "":
	case !known:
		return c.noteIfRefused(o, admin.Errorf(admin.CodeValidation, "unsupported queue type '%s'", q.Type))
	case t != state.Classic || declare.DefaultType(c.s, q.VHost, c.o.Node.Types.Default) != state.Classic:
		declaration = declare.WithType(declaration, t) // the queue keeps the type that it had where the file was made
	}
	declaration, node, err := declare.Resolve(c.s, q.VHost, declaration, c.o.Node)
	if err != nil {
		c.noteExisting(o, err)
		return nil
	}
	if !c.o.SingleObjects && isFederationName(q.Name) {
		c.leaveOut(o, errors.New("a federation link created it for itself"), "nothing: a link that still runs creates it again")
		return nil
	}
	if was, exists := c.s.Queue(q.VHost, q.Name); exists {
		running := *was // SameQueue does not compare a queue that is down, although the metadata have its declaration
		running.Status = state.QueueRunning
		difference := declare.SameQueue(&running, declaration, state.Owner{})
		if difference != nil || !q.Protected || was.Protected { // otherwise protectQueue counts the queue
			c.noteExisting(o, difference)
		}
		return c.protectQueue(o, q, true)
	}
	if !c.o.SingleObjects && state.IsHoldingQueue(q.Name) {
		c.leaveOut(o, errors.New("its name is reserved for the queue of a delayed or history exchange"),
			"nothing: such an exchange declares it for itself")
		return nil
	}
	if !named && q.Type != "" && t == state.Classic {
		// The exported queue is older than the default type. Without the argument, it still admits the clients that name no type.
		delete(declaration.Arguments, state.ArgQueueType)
	}
	// The seed for the command's random choices follows from the queue's name, so every check of the entry uses the same seed.
	seed := fnv.New64a()
	_, _ = seed.Write([]byte(o.String())) // it never fails
	cmd, err := declare.Queue(q.VHost, declaration, state.Owner{}, node, seed.Sum64())
	if err == nil {
		if !c.o.SingleObjects && cmd.Locator != placement.Random { // an import has no client connection whose node the queues could be placed on
			cmd.Locator = placement.MinMasters
		}
		err = c.applyCommand(cmd, false)
	}
	if err == nil {
		c.noteIneffective(o, declare.Ineffective(declaration.Arguments))
	}
	if err != nil {
		return c.noteIfRefused(o, err)
	}
	return c.protectQueue(o, q, false)
}

// protectQueue gives a queue the protection that its entry has. An import never ends a protection. existed means that the queue is older
// than the import.
func (c *checker) protectQueue(o object, q QueueJSON, existed bool) error {
	was, exists := c.s.Queue(q.VHost, q.Name)
	if !q.Protected || !exists || was.Protected {
		return nil
	}
	if was.AutoDelete || was.Exclusive {
		c.noteIgnored(o.String(), "it deletes itself, so it is not protected from deletion", "remove the key protected_from_deletion")
		return nil
	}
	err := c.applyCommand(&state.Protect{Vhost: q.VHost, Queue: q.Name, On: true}, true)
	if err == nil && existed {
		c.noteChange(o.String(), "it exists, and gets the imported protection from deletion", "")
	}
	return err
}

// binding checks a binding's entry and creates it. A binding is skipped if either end is missing or was left out.
func (c *checker) binding(d admin.Definition) error {
	b, err := decodeEntry[info.Binding](d)
	if err := cmp.Or(err, requireKeys(d, "source", "destination")); err != nil {
		return err
	}
	if _, ok := c.s.Vhost(b.VHost); !ok {
		return &state.Error{Code: state.CodeNotFound, Kind: state.KindVhost, Name: b.VHost}
	}
	source, to := object{b.VHost, state.KindExchange, b.Source}, object{b.VHost, state.Kind(b.DestinationKind), b.Destination}
	if b.Source == state.EventExchange && !c.o.SingleObjects && !c.has(source) && c.has(to) { // exports leave out the event exchange
		if err := c.applyCommand(state.DeclareEventExchange(b.VHost), false); err != nil {
			return err
		}
	}
	for _, end := range []object{source, to} {
		if n, leftOut := c.leftOut[end]; leftOut {
			c.leftOut[end] = n + 1
			return nil // the line of the left-out object counts this binding
		}
		if !c.has(end) {
			c.noteIgnored(subject(d), "there is no "+end.String(), "add it to the file, or bind it again where it is declared")
			return nil
		}
	}
	declared := door.Binding{Source: b.Source, Destination: b.Destination, RoutingKey: b.RoutingKey, Arguments: field.TableOf(b.Arguments)}
	if x, ok := c.s.Exchange(b.VHost, b.Source); ok {
		if err := declare.CheckBinding(x.Type, declared); err != nil {
			return err
		}
	}
	binding, err := declare.Binding(b.VHost, declared, to.kind)
	if err != nil {
		return err
	}
	return c.applyCommand(&state.Bind{Binding: binding}, false)
}

func (c *checker) has(o object) (ok bool) {
	if o.kind == state.KindExchange {
		_, ok = c.s.Exchange(o.vhost, o.name)
	} else {
		_, ok = c.s.Queue(o.vhost, o.name)
	}
	return ok
}

func sortedKeys(keys map[string]json.RawMessage) []string { return slices.Sorted(maps.Keys(keys)) }
