package declare

import (
	"fmt"
	"slices"
	"strings"

	"warren/dataplane/door"
	"warren/dataplane/message/field"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// Node describes the node that receives a declaration.
type Node struct {
	Name    string
	Locator string // the master locator of queues that name none
	Types   TypeSettings
	// QuorumAsMirrored has no effect.
	QuorumAsMirrored bool
}

// Queue validates a queue declaration and makes the command for it. seed is used for the command's random choices. The error is a
// *door.Error.
func Queue(vhost string, d door.QueueDeclare, owner state.Owner, at Node, seed uint64) (*state.DeclareQueue, error) {
	if err := checkQueue(vhost, d, at.Types); err != nil {
		return nil, err
	}
	args, err := field.AppendTable(nil, d.Arguments)
	if err != nil {
		return nil, door.Errorf(door.SyntaxError, "arguments of queue '%s': %v", d.Name, err)
	}
	cmd := queueCommand(vhost, withGroupSize(d, at.Types.GroupSize), owner)
	cmd.Arguments, cmd.Node, cmd.Locator, cmd.DefaultLocator, cmd.Seed = args, at.Name, locator(d.Arguments), at.Locator, seed
	return cmd, nil
}

func queueCommand(vhost string, d door.QueueDeclare, owner state.Owner) *state.DeclareQueue {
	return &state.DeclareQueue{
		Vhost: vhost, Name: d.Name, Durable: d.Durable, AutoDelete: d.AutoDelete, Exclusive: d.Exclusive, Owner: owner,
		EquivalenceArgs: comparedArguments(d.Arguments),
	}
}

// checkQueue validates a declaration's type and arguments. The order of the checks is RabbitMQ's, so that clients see the same error.
func checkQueue(vhost string, d door.QueueDeclare, types TypeSettings) error {
	if v, ok := d.Arguments["x-dead-letter-exchange"]; ok {
		if _, isName := v.(string); !isName {
			kind, _ := rendered(v)
			return door.Errorf(door.PreconditionFailed,
				"invalid type '%s' for arg 'x-dead-letter-exchange' in queue '%s' in vhost '%s'", kind, d.Name, vhost)
		}
	}
	t, err := typeOf(vhost, d)
	if err != nil {
		return err
	}
	if err := checkOtherTypesArguments(vhost, d, t); err != nil {
		return err
	}
	for _, a := range queueArguments {
		v, ok := d.Arguments[a.key]
		if !ok || a.check == nil {
			continue
		}
		if fault := a.check(v, d.Arguments); fault != "" {
			return invalidArgument(a.key, d.Name, vhost, fault)
		}
	}
	return checkType(vhost, d, t, types)
}

// locator returns the master locator that the arguments name. An unknown locator is ignored, as in RabbitMQ.
func locator(args door.Table) (locator string) {
	for _, key := range []string{"x-queue-master-locator", leaderLocator} {
		if v, ok := args[key].(string); ok {
			locator = strings.NewReplacer("balanced", "min-masters", "least-leaders", "min-masters").Replace(v)
		}
	}
	if !slices.Contains([]string{"client-local", "min-masters", "random"}, locator) {
		return ""
	}
	return locator
}

// comparedArguments returns the arguments that a redeclaration must repeat, sorted by key.
func comparedArguments(args door.Table) []state.Argument {
	var out []state.Argument
	for _, a := range queueArguments {
		if a.compared {
			out = appendCompared(out, args, a.key)
		}
	}
	slices.SortFunc(out, func(a, b state.Argument) int { return strings.Compare(a.Key, b.Key) })
	return out
}

// SameQueue compares a declaration with the existing queue. It returns nil if the declaration is equivalent to the queue's present
// declaration or to a former one, and otherwise a *state.Error with the difference from the present one. As in RabbitMQ, a difference is
// reported before the arguments are checked for validity.
func SameQueue(q *state.Queue, d door.QueueDeclare, owner state.Owner) error {
	if len(q.FormerDeclarations) == 0 {
		return sameAsPresent(q, d, owner)
	}
	// WithDeclaration gives a record with just one declaration, so the present one and each former one are compared separately.
	err := sameAsPresent(q.WithDeclaration(q.Declaration()), d, owner)
	if err != nil && slices.ContainsFunc(q.FormerDeclarations, func(f state.Declaration) bool { return sameAsPresent(q.WithDeclaration(f), d, owner) == nil }) {
		return nil
	}
	return err
}

// sameAsPresent is SameQueue for a record without former declarations. A declaration that names no group size is given the one that the
// queue got from the configuration. A difference in the queue's type is left to sameArgument, with the further arguments that are compared
// here.
func sameAsPresent(q *state.Queue, d door.QueueDeclare, owner state.Owner) error {
	r := state.Redeclare(q, queueCommand(q.Vhost, withGroupSize(d, configuredSize(q)), owner))
	if r.Err != nil && r.Err.Key != queueType {
		return r.Err
	}
	have, err := Arguments(q.Arguments)
	if err != nil {
		return fmt.Errorf("compare queue '%s' in vhost '%s' with its declaration: %w", q.Name, q.Vhost, err)
	}
	keys := append([]string{"x-queue-version", queueType}, typeRules[q.DeclaredType()].alsoCompared...)
	for _, key := range policy.RetryKeys {
		if _, given := d.Arguments["x-"+key]; given { // a declaration may leave it out
			keys = append(keys, "x-"+key)
		}
	}
	for _, key := range keys {
		if e := sameArgument(key, have, d.Arguments); e != nil {
			e.Vhost, e.Name = q.Vhost, q.Name
			return e
		}
	}
	return nil
}

// sameArgument compares one argument of the existing queue (have) with that of a redeclaration (want), and returns the difference or nil.
func sameArgument(key string, have, want door.Table) *state.Error {
	h, hasIt := have[key]
	w, wantsIt := want[key]
	hKind, hText := rendered(h)
	wKind, wText := rendered(w)
	e := &state.Error{Code: state.CodeInequivalent, Kind: state.KindQueue, Key: key}
	typed := func(kind, text string) string { return fmt.Sprintf("the value '%s' of type '%s'", text, kind) }
	_, hInt := field.Integer(h)
	_, wInt := field.Integer(w)
	switch {
	// appendCompared leaves out the type classic, which is equivalent to naming no type.
	case !hasIt && !wantsIt, len(appendCompared(appendCompared(nil, have, key), want, key)) == 0:
		return nil
	case !hasIt:
		e.Have, e.Want = "none", typed(wKind, wText)
	case !wantsIt:
		e.Have, e.Want = typed(hKind, hText), "none"
	case hText == wText && (hKind == wKind || hInt && wInt):
		return nil
	default:
		e.Have, e.Want = "'"+hText+"'", "'"+wText+"'"
	}
	return e
}
