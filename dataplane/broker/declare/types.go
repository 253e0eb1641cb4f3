package declare

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren/dataplane/door"
	"warren/dataplane/message/field"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// This file decides which type of queue a declaration gets, checks the declaration against the rules of that type, and lists the settings
// that have no effect on a type.

// queueTypes is a set of types of queues.
type queueTypes uint8

const (
	classic queueTypes = 1 << iota
	quorum
	stream

	anyType = classic | quorum | stream
)

// typeRule holds the rules for declaring one type of queue. The arguments that each type accepts are listed in queueArguments.
type typeRule struct {
	set    queueTypes
	module string // RabbitMQ's name of the type, which its errors use
	// shared is set if such a queue must be durable, named by the client, and neither exclusive nor auto-delete.
	shared bool
	// alsoCompared are arguments that a second declaration must repeat, beyond those that the metadata compare.
	alsoCompared []string
}

var typeRules = map[state.QueueType]typeRule{
	state.Classic: {set: classic, module: "rabbit_classic_queue", alsoCompared: []string{"x-queue-master-locator"}},
	state.Quorum: {set: quorum, module: "rabbit_quorum_queue", shared: true,
		alsoCompared: []string{"x-dead-letter-strategy", "x-max-in-memory-length", "x-max-in-memory-bytes", leaderLocator}},
	state.Stream: {set: stream, module: "rabbit_stream_queue", shared: true, alsoCompared: []string{leaderLocator}},
}

// TypeSettings holds the settings about queue types, from a node's configuration and from the metadata.
type TypeSettings struct {
	// Default is the type of queues that are declared without one.
	Default state.QueueType
	// Relaxed allows an existing quorum queue to be redeclared as a classic queue.
	Relaxed bool
	// RefuseQuorum and QuorumAsMirrored are warren.quorum_queues_as_mirrored, set to false and to true. QuorumAsMirrored has no effect.
	RefuseQuorum, QuorumAsMirrored bool
	// GroupSize is how many members a quorum queue has whose declaration names no size; 0: the metadata's default.
	GroupSize int
}

// Resolve fills in the queue type that a declaration gets, and updates the type settings of at from the metadata. Every way of declaring a
// queue calls it before Queue and SameQueue. The error is a *state.Error.
func Resolve(s *state.State, vhost string, d door.QueueDeclare, at Node) (door.QueueDeclare, Node, error) {
	existing, _ := s.Queue(vhost, d.Name)
	resolved, node, err := resolveFor(s, vhost, existing, d, at)
	if existing == nil || len(existing.FormerDeclarations) == 0 || (err == nil && fits(existing, resolved)) {
		return resolved, node, err
	}
	// An operator has altered the queue, and FormerDeclarations lists its earlier declarations, which clients may still use. The default type and the
	// unsupported arguments depend on the queue, so the declaration is resolved again for each earlier form of the queue.
	for _, f := range existing.FormerDeclarations {
		if old, node, err := resolveFor(s, vhost, existing.WithDeclaration(f), d, at); err == nil && fits(existing.WithDeclaration(f), old) {
			return old, node, nil
		}
	}
	return resolved, node, err
}

// resolveFor is Resolve for one declaration of the existing queue, which is nil if there is no such queue.
func resolveFor(s *state.State, vhost string, existing *state.Queue, d door.QueueDeclare, at Node) (door.QueueDeclare, Node, error) {
	if existing != nil {
		at.Types.GroupSize = configuredSize(existing) // a redeclaration gets the queue's original size, even if the configuration differs now
	}
	if named, given := d.Arguments[queueType]; !given || named == "undefined" {
		d = withDefaultType(d, DefaultType(s, vhost, at.Types.Default), existing)
	}
	if t, err := typeOf(vhost, d); err == nil && t == state.Classic && at.Types.Relaxed && existing != nil && existing.Type == state.Quorum {
		d, err = redeclareRelaxed(existing, d)
		return d, at, err
	}
	return withoutUnsupportedArguments(d, existing), at, nil
}

// withoutUnsupportedArguments removes from a redeclaration the arguments that RabbitMQ's queues of that type do not support, because RabbitMQ does
// not compare them. An argument that the queue was originally declared with is kept.
func withoutUnsupportedArguments(d door.QueueDeclare, existing *state.Queue) door.QueueDeclare {
	if existing == nil {
		return d
	}
	t := existing.DeclaredType()
	had, err := Arguments(existing.Arguments)
	if named, fault := typeOf(existing.Vhost, d); err != nil || fault != nil || named != t {
		return d // SameQueue reports it
	}
	d.Arguments = maps.Clone(d.Arguments)
	for _, a := range queueArguments {
		idle := !a.belongsTo(t, d.Arguments) || t == state.Quorum && a.key == "x-max-priority"
		if _, has := had[a.key]; idle && !has {
			delete(d.Arguments, a.key)
		}
	}
	return d
}

// DefaultType is the type of the queues that are declared in a virtual host without one: the virtual host's, or else the node's.
func DefaultType(s *state.State, vhost string, ofNode state.QueueType) state.QueueType {
	if v, ok := s.Vhost(vhost); ok {
		if t, known := state.ParseQueueType(v.DefaultQueueType); known {
			return t
		}
	}
	return ofNode
}

// withDefaultType sets the default type t in a declaration that names none. A queue that cannot be of that type becomes a classic queue. An
// existing queue that was declared without a type before the default was set also stays classic, so that its clients keep working.
func withDefaultType(d door.QueueDeclare, t state.QueueType, existing *state.Queue) door.QueueDeclare {
	d.Arguments = maps.Clone(d.Arguments)
	delete(d.Arguments, queueType)
	if t == state.Classic {
		return d
	}
	if existing != nil {
		if had, err := Arguments(existing.Arguments); err == nil && had[queueType] == nil {
			return d
		}
	}
	if !d.Durable || d.Exclusive || d.AutoDelete {
		t = state.Classic
	}
	return WithType(d, t)
}

// WithType returns the declaration with a type.
func WithType(d door.QueueDeclare, t state.QueueType) door.QueueDeclare {
	args := door.Table{}
	maps.Copy(args, d.Arguments)
	args[queueType] = t.String()
	d.Arguments = args
	return d
}

// redeclareRelaxed handles the redeclaration of the quorum queue q as a classic queue. It compares only the arguments that both types have, and
// returns the quorum queue's own declaration if they match.
func redeclareRelaxed(q *state.Queue, d door.QueueDeclare) (door.QueueDeclare, error) {
	have, err := Arguments(q.Arguments)
	if err != nil {
		return d, fmt.Errorf("compare queue '%s' in vhost '%s' with its declaration: %w", q.Name, q.Vhost, err)
	}
	for _, key := range []string{
		"x-dead-letter-exchange", "x-dead-letter-routing-key", "x-expires", "x-max-length", "x-max-length-bytes", singleActive, "x-message-ttl",
	} {
		if e := sameArgument(key, have, d.Arguments); e != nil {
			e.Vhost, e.Name = q.Vhost, q.Name
			return d, e
		}
	}
	return door.QueueDeclare{Name: q.Name, Durable: true, Arguments: have}, nil
}

// typeOf is the type that a declaration names.
func typeOf(vhost string, d door.QueueDeclare) (state.QueueType, error) {
	v, given := d.Arguments[queueType]
	if !given {
		return state.Classic, nil
	}
	name, isText := v.(string)
	if !isText {
		return state.Classic, invalidArgument(queueType, d.Name, vhost, wrongTypeFault(v))
	}
	t, known := state.ParseQueueType(name)
	if !known {
		return t, invalidArgument(queueType, d.Name, vhost, fmt.Sprintf(`"unsupported queue type '%s'"`, name))
	}
	return t, nil
}

// checkType refuses a type that this cluster does not offer, and properties that the type does not allow.
func checkType(vhost string, d door.QueueDeclare, t state.QueueType, settings TypeSettings) error {
	if t == state.Quorum && settings.RefuseQuorum {
		return invalidArgument(queueType, d.Name, vhost, "quorum queues are switched off; remove warren.quorum_queues_as_mirrored = false from the configuration")
	}
	rule := typeRules[t]
	if !rule.shared {
		return nil
	}
	if d.ServerNamed {
		return door.Errorf(door.PreconditionFailed, "Cannot declare a server-named queue for type %s", rule.module)
	}
	for _, p := range []struct {
		name string
		has  bool
	}{{"auto-delete", d.AutoDelete}, {"exclusive-owner", d.Exclusive}, {"non-durable", !d.Durable}} {
		if p.has {
			return door.Errorf(door.PreconditionFailed, "invalid property '%s' for queue '%s' in vhost '%s'", p.name, d.Name, vhost)
		}
	}
	if t == state.Stream {
		return checkStream(d.Arguments)
	}
	return nil
}

// checkOtherTypesArguments refuses arguments that only other types of queues have. The error names the first one in alphabetical order.
func checkOtherTypesArguments(vhost string, d door.QueueDeclare, t state.QueueType) error {
	var foreign []string
	for _, a := range queueArguments {
		if _, given := d.Arguments[a.key]; given && !a.belongsTo(t, d.Arguments) {
			foreign = append(foreign, a.key)
		}
	}
	if len(foreign) == 0 {
		return nil
	}
	return wrongTypeArgumentError(slices.Min(foreign), d.Name, vhost, t)
}

func wrongTypeArgumentError(key, queue, vhost string, t state.QueueType) error {
	return door.Errorf(door.PreconditionFailed, "invalid arg '%s' for queue '%s' in vhost '%s' of queue type %s", key, queue, vhost, typeRules[t].module)
}

// SettingsWithoutEffect returns the arguments and policy keys that a queue of its type may have, and that have no effect on this one.
func SettingsWithoutEffect(q *state.Queue) (notes []Note) {
	args, _ := Arguments(q.Arguments) // if they cannot be decoded, the policies still apply
	_, notes = retryOf(q, args)
	_, ungrouped := groupsOf(q, args)
	notes = append(notes, ungrouped...)
	if q.Effective.ConfirmsConsumed() && !q.MayConfirmConsumed() {
		notes = append(notes, Note{policy.ConfirmWhen, "quorum queues, streams and the queues of shovels confirm only from the disks"})
	}
	if value, set := q.Effective.String(policy.KeepRemoved); set && value != q.KeepsRemoved() {
		notes = append(notes, Note{policy.KeepRemoved, "streams, transient queues and exclusive queues keep no removed messages"})
	}
	if q.DeclaredType() == state.Classic {
		return notes
	}
	if q.Type == state.Stream {
		return append(notes, streamNotes(args, q.Effective)...)
	}
	strategy, _ := mergedSetting{key: "x-dead-letter-strategy", args: args, policies: q.Effective}.text()
	// KeepLetters means that at-least-once dead-lettering is in effect.
	if s := SettingsOf(q, args); strategy == atLeastOnce && !s.KeepLetters {
		need := "overflow reject-publish"
		if !s.DeadLetter {
			need = "a dead letter exchange"
		}
		notes = append(notes, Note{"dead-letter-strategy", "at-least-once needs " + need})
	}
	for _, key := range []string{"x-max-in-memory-bytes", "x-max-in-memory-length"} {
		if m := (mergedSetting{key: key, args: args, policies: q.Effective}); m.limit().Set {
			notes = append(notes, Note{m.policyKey(), "the node's memory budget decides which messages stay in memory"})
		}
	}
	if m := (mergedSetting{key: "x-consumer-disconnected-timeout", args: args, policies: q.Effective}); m.limit().Set {
		notes = append(notes, Note{m.policyKey(), "a consumer's messages return as soon as its node is declared down"})
	}
	if _, given := args[targetSize]; given {
		notes = append(notes, Note{targetSize, "use " + initialSize + ", or the policy key target-group-size"})
	}
	return notes
}

// WithoutEffect returns the arguments of a declaration that have no effect unless a policy gives them one.
func WithoutEffect(d door.QueueDeclare) (keys []string) {
	args, _ := field.AppendTable(nil, d.Arguments) // Queue refuses arguments that cannot be encoded
	// The record stands for a queue with these arguments and no policies. Its declared type is read from EquivalenceArgs.
	for _, note := range SettingsWithoutEffect(&state.Queue{Arguments: args, EquivalenceArgs: comparedArguments(d.Arguments)}) {
		keys = append(keys, "x-"+strings.TrimPrefix(note.Argument, "x-"))
	}
	return keys
}
