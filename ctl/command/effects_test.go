package command

import (
	"context"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// change answers admin.Change as a node does whose every change has the effects f.effects.
func (f *fakeNode) change(ctx context.Context, c admin.ChangeRequest, row func(admin.ChangeRow) error) error {
	if f.before09 {
		return admin.Errorf(admin.CodeUnsupported, "this node does not know the request")
	}
	reviewing := nodeFunc(func(ctx context.Context, request string, args any, row func(any) error) error {
		review, _ := admin.ReviewOf(ctx)
		review.Guarded = request == string(admin.Undelete)
		if proceed, err := review.Admit(f.effects); !proceed {
			return err
		}
		review.Effects = f.effects
		return f.node().Call(ctx, request, args, row)
	})
	node := admin.NewHandlers(nil, []admin.Handler{admin.HandleChange(func() admin.Node { return reviewing })})
	return admin.Change.Each(ctx, node, c, row)
}

// nodeFunc is an admin.Node that answers every request with one function.
type nodeFunc func(ctx context.Context, request string, args any, row func(any) error) error

func (f nodeFunc) Call(ctx context.Context, request string, args any, row func(any) error) error {
	return f(ctx, request, args, row)
}

func effectOn(kind info.EffectKind, undo info.Undo, names ...string) []info.Effect {
	e := info.Effect{Kind: kind, VHost: "/", ObjectType: "queue", Cause: "policy 'p'", Verb: "drop", Lead: "of", Remedy: "wait", Undo: undo}
	for _, name := range names {
		e.Objects = append(e.Objects, info.AffectedObject{Name: name, Messages: 2})
	}
	return []info.Effect{e}
}

// The warning goes to standard error, and changes neither standard output nor the exit status.
func TestSetPolicyWarnsOfItsEffects(t *testing.T) {
	const sync = "  rabbitmqctl -n rmq1@localhost sync_queue -p / "
	for want, effects := range map[string][]info.Effect{
		"": nil,
		"Warning: policy 'p' drops up to 2 messages of queue 'a'; wait\n": effectOn(info.EffectDrops, "", "a"),
		"run: warren messages replay --removed maxlen --vhost / 'a b'\n":  effectOn(info.EffectDrops, info.UndoReplay, "a b"),
		"Warning: policy 'p' drops up to 2 messages of queue 'gone'\n":    effectOn(info.EffectDeletes, "", "gone"),
		"run: rabbitmqctl undelete --vhost / -- -c\n":                     effectOn(info.EffectDeletes, info.UndoUndelete, "-c"),
		sync + "'a b'\n" + sync + "-- -c\n":                               effectOn(info.EffectUnsynchronised, "", "a b", "-c"),
		"Do the same for 2 more queues":                                   effectOn(info.EffectUnsynchronised, "", "1", "2", "3", "4", "5", "6", "7"),
	} {
		s := newSession(t)
		s.node.effects = effects
		s.run("rabbitmqctl", "-q", "set_policy", "ha", "^", `{"ha-mode":"all"}`).want(t, exitOK, "", want)
		s.run("rabbitmqctl", "-q", "set_operator_policy", "ha", "^", `{"max-length":9}`).want(t, exitOK, "", want)
	}
}

func TestDryRunChangesNothing(t *testing.T) {
	s := newSession(t)
	s.node.effects, s.node.policies = effectOn(info.EffectDrops, info.UndoReplay, "a"), nil
	try := []string{"rabbitmqctl", "-q", "set_policy", "--dry-run", "p", "^", `{"max-length":9}`}
	s.run(try...).want(t, exitOK, "Nothing was changed, because of --dry-run.\n", "would drop up to 2 messages of queue 'a'; wait")
	s.node.before09 = true
	s.run(try...).want(t, exitUnavailable, "", "Nothing was checked or changed")
	if len(s.node.policies) > 0 {
		t.Errorf("a dry run has set %v", s.node.policies)
	}
	s.run("rabbitmqctl", "-q", "set_policy", "p", "^", `{"max-length":9}`).want(t, exitOK, "", "")
	if len(s.node.policies) != 1 {
		t.Errorf("a node before 0.9 has the policies %v", s.node.policies)
	}
}

func TestRefusalSaysHowToAcceptTheRemainingLosses(t *testing.T) {
	s := newSession(t)
	s.node.effects = effectOn(info.EffectDrops, "", "a", "b c")
	s.run("rabbitmqctl", "undelete", "a", "--accept", "drops:a").want(t, exitDataErr, "", "add --accept drops:b%20c\n")
	s.run("rabbitmqctl", "undelete", "a", "--accept", "drops:a", "--accept", "drops:b c", "--dry-run", "-s").want(t, exitOK, "", "would drop")
	if r := s.run("rabbitmqctl", "undelete", "a", "--accept", "everything"); r.status != exitUsage {
		t.Errorf("an unknown kind gives %+v", r)
	}
}
