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

// This file decides where a shovel that reads a stream resumes when it moves to the other cluster. In RabbitMQ, only the shovel's process
// knows its position, so the position cannot be copied (adoption.md, Shovels).

// shovel returns the settings of a link that is a shovel.
func (l link) shovel() (s parameter.Shovel, ok bool) {
	if l.Component != parameter.ComponentShovel {
		return s, false
	}
	s, err := parameter.ParseShovel(string(l.Value))
	return s, err == nil // the import reports what cannot be read
}

// counts reports whether a link is a shovel that ends after a number of messages.
func (l link) counts() bool {
	s, ok := l.shovel()
	return ok && (s.Count > 0 || s.WholeQueue)
}

// streamShovels names the shovels whose source is a stream, or whose source cannot be reached to find out.
func streamShovels(ctx context.Context, home side, links []link) []string {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	found := make([]string, len(links))
	var asking errgroup.Group
	asking.SetLimit(parallelQueues)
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
	_ = asking.Wait() // the goroutines return no errors
	return slices.DeleteFunc(found, func(name string) bool { return name == "" })
}

// readsStream reports whether a shovel's source queue is a stream. It asks home, the serving cluster, or the remote broker that the shovel
// names.
func readsStream(ctx context.Context, home side, s parameter.Shovel) (bool, error) {
	if _, named := s.ConsumerArgs[stream.OffsetHeader]; named {
		return true, nil
	}
	if len(s.Source.URIs) == 0 {
		return false, nil
	}
	if uri := s.Source.URIs[0]; uri.IsLocal { // the URI names no host, and so means the shovel's own cluster
		all, err := home.in(uri.ShovelVHost()).queues(ctx, false)
		return slices.Contains(names(all, queue.isStream), *s.Source.Queue), err
	}
	c, err := home.outboundDialer().DialAny(ctx, s.Source.URIs, 0, "/", moverName)
	if err != nil {
		return false, err
	}
	defer c.Close()
	is, err := c.IsStream(*s.Source.Queue)
	if amqpclient.IsNotFound(err) {
		return false, nil
	}
	return is, err
}

// in implements side. It returns another virtual host of the same cluster.
func (o rabbitSide) in(vhost string) side {
	o.vhost = vhost
	return o
}

func (h warrenSide) in(vhost string) side {
	h.vhost = vhost
	return h
}

// outboundDialer implements side. It returns a dialer for connections to other brokers.
func (o rabbitSide) outboundDialer() bridge.Dialer { return o.dialer }

func (h warrenSide) outboundDialer() bridge.Dialer { return h.dialer() }

// withResumeOffset returns the definition of a shovel for the move back to the old cluster. RabbitMQ would start reading a stream at its end, so the
// definition gets a start offset, which is also returned. start is nil if the definition is unchanged.
func (s *Service) withResumeOffset(ctx context.Context, r record, l link) (_ link, start any) {
	settings, ok := l.shovel()
	if !ok || settings.Source.Queue == nil {
		return l, nil
	}
	if own, named := settings.ConsumerArgs[stream.OffsetHeader]; named && own != "next" && own != "last" {
		return l, nil // its own offset makes it begin where it began in Warren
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
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	// The shovel begins at the stream's first message, which skips nothing, unless its position is known and means the same in both
	// clusters.
	start = "first"
	if *at == state.UnknownPosition(*settings.Source.Queue) { // shovels from ordinary queues have this mark too
		if is, err := readsStream(ctx, s.here(r), settings); err == nil && !is {
			return l, nil
		}
	} else if s.offsetMatchesInBoth(ctx, r, settings, at.Next-1) {
		start = at.Next
	}
	var value, arguments map[string]json.RawMessage
	_ = json.Unmarshal(l.Value, &value) // it has been parsed as a shovel above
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

// offsetMatchesInBoth reports whether a shovel finds the same message at an offset of its source, whichever cluster runs it.
func (s *Service) offsetMatchesInBoth(ctx context.Context, r record, settings parameter.Shovel, offset int64) bool {
	// A source at a remote broker is the same stream for both clusters.
	if offset < 0 || len(settings.Source.URIs) == 0 || !settings.Source.URIs[0].IsLocal {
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
		marks = append(marks, fingerprintedOffset(d))
	}
	return marks[0] == marks[1]
}

// resetShovelPositions sets the positions of the imported shovels to unknown before Warren runs them. A shovel from a stream then begins at the
// stream's first message instead of its end, and skips nothing. A position left from an earlier run in Warren is overwritten, because it
// may refer to another source.
func (s *Service) resetShovelPositions(ctx context.Context, r record) error {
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
