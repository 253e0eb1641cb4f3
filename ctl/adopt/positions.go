package adopt

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/stream"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// How far a shovel of RabbitMQ has come is known only to its process (adoption.md, Shovels).

// shovel returns the settings of a link that is a shovel.
func (l link) shovel() (s parameter.Shovel, ok bool) {
	if l.Component != parameter.ComponentShovel {
		return s, false
	}
	s, err := parameter.ParseShovel(string(l.Value))
	return s, err == nil // the import reports what cannot be read
}

// counts reports whether a link is a shovel that ends after so many messages.
func (l link) counts() bool {
	s, ok := l.shovel()
	return ok && (s.Count > 0 || s.WholeQueue)
}

// streamShovels names the shovels whose source is a stream, or cannot be asked.
func streamShovels(ctx context.Context, home side, links []link) []string {
	ctx, cancel := context.WithTimeout(ctx, statusLimit)
	defer cancel()
	found := make([]string, len(links))
	var asking errgroup.Group
	asking.SetLimit(lanes)
	for i, l := range links {
		s, ok := l.shovel()
		if !ok || s.Source.Queue == nil {
			continue
		}
		asking.Go(func() error {
			if is, err := readsStream(ctx, home, s); err != nil {
				found[i] = l.Name + " (perhaps: its source cannot be asked)"
			} else if is {
				found[i] = l.Name
			}
			return nil
		})
	}
	_ = asking.Wait() // none fails
	return slices.DeleteFunc(found, func(name string) bool { return name == "" })
}

// readsStream reports whether a shovel's source queue is a stream. It asks the home, or the broker that the shovel names.
func readsStream(ctx context.Context, home side, s parameter.Shovel) (bool, error) {
	if _, named := s.ConsumerArgs[stream.OffsetHeader]; named {
		return true, nil
	}
	if len(s.Source.URIs) == 0 {
		return false, nil
	}
	if uri := s.Source.URIs[0]; uri.Local {
		all, err := home.in(uri.ShovelVHost()).queues(ctx, false)
		return slices.Contains(names(all, queue.isStream), *s.Source.Queue), err
	}
	c, err := home.outward().DialAny(ctx, s.Source.URIs, 0, "/", moverName)
	if err != nil {
		return false, err
	}
	defer c.Close()
	is, err := c.IsStream(*s.Source.Queue)
	if amqpclient.Missing(err) {
		return false, nil
	}
	return is, err
}

func (o old) in(vhost string) side {
	o.vhost = vhost
	return o
}

func (h here) in(vhost string) side {
	h.vhost = vhost
	return h
}

func (o old) outward() bridge.Dialer { return o.dialer }

func (h here) outward() bridge.Dialer { return h.dialer() }

// resumed returns a shovel as the old cluster is to get it. RabbitMQ would start one from a stream at the stream's end,
// so it is told where to begin. start is nil if the shovel stays as it is.
func (s *Service) resumed(ctx context.Context, r record, l link) (_ link, start any) {
	settings, ok := l.shovel()
	if !ok || settings.Source.Queue == nil {
		return l, nil
	}
	if own, named := settings.ConsumerArgs[stream.OffsetHeader]; named && own != "next" && own != "last" {
		return l, nil // it begins where it began in Warren
	}
	var at *state.Position
	s.View(func(st *state.State) {
		for _, p := range st.Parameters(r.vhost) {
			if p.Component == l.Component && p.Name == l.Name {
				at = p.Position
			}
		}
	})
	if at == nil || at.Source == "" {
		return l, nil
	}
	ctx, cancel := context.WithTimeout(ctx, statusLimit)
	defer cancel()
	start = "first"
	if *at == state.UnknownPosition(*settings.Source.Queue) { // other queues have that mark, too
		if is, err := readsStream(ctx, s.here(r), settings); err == nil && !is {
			return l, nil
		}
	} else if s.sameOffsets(ctx, r, settings, at.Next-1) {
		start = at.Next
	}
	var value, arguments map[string]json.RawMessage
	_ = json.Unmarshal(l.Value, &value) // it was read as a shovel
	_ = json.Unmarshal(value[consumerArguments], &arguments)
	if arguments == nil {
		arguments = map[string]json.RawMessage{}
	}
	arguments[stream.OffsetHeader], _ = json.Marshal(start) // none of these can fail
	value[consumerArguments], _ = json.Marshal(arguments)
	l.Value, _ = json.Marshal(value)
	return l, start
}

const consumerArguments = "src-consumer-args"

// sameOffsets reports whether a shovel finds the same message at an offset of its source, whichever cluster runs it.
func (s *Service) sameOffsets(ctx context.Context, r record, settings parameter.Shovel, offset int64) bool {
	if offset < 0 || len(settings.Source.URIs) == 0 || !settings.Source.URIs[0].Local {
		return true
	}
	var marks []mark
	for _, cluster := range []side{s.here(r), s.old(r)} {
		c, err := cluster.in(settings.Source.URIs[0].ShovelVHost()).dial(ctx)
		if err != nil {
			return false
		}
		d, err := c.StreamMessage(ctx, *settings.Source.Queue, offset)
		c.Close()
		if err != nil || d == nil {
			return false
		}
		marks = append(marks, markOf(d))
	}
	return marks[0] == marks[1]
}

// markShovels sets the positions of the imported shovels to unknown, before Warren runs them. A shovel from a stream then
// begins at the stream's first message instead of its end, and skips nothing. A position from an earlier time in Warren may
// be of another source.
func (s *Service) markShovels(ctx context.Context, r record) error {
	var marks []*state.ReplaceParameter
	s.View(func(st *state.State) {
		for _, p := range st.Parameters(r.vhost) {
			settings, ok := link{p.Component, p.Name, []byte(p.Value)}.shovel()
			_, imported := r.Imported[keyOf(p.Component, p.Name)]
			if !ok || !imported || settings.Source.Queue == nil {
				continue
			}
			unknown := state.UnknownPosition(*settings.Source.Queue)
			if p.Position != nil && *p.Position == unknown {
				continue
			}
			set := state.SetParameter{Vhost: p.Vhost, Component: p.Component, Name: p.Name, Value: p.Value, Position: &unknown}
			marks = append(marks, &state.ReplaceParameter{Set: set, Version: p.Version, Term: p.Term})
		}
	})
	for _, m := range marks {
		if _, err := s.Propose(ctx, m); err != nil {
			return fmt.Errorf("note that shovel '%s' has run in the old cluster: %w", m.Set.Name, err)
		}
	}
	return nil
}
