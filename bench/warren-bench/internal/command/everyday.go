package command

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"warren/bench/measure"
)

func isLoad(name string) bool {
	return slices.ContainsFunc(measure.Loads, func(l measure.Load) bool { return l.Name == name })
}

// everydayLoads are the loads of those names, or all if none is named.
func everydayLoads(names []string) (loads []measure.Load, err error) {
	if len(names) == 0 {
		return measure.Loads, nil
	}
	var known []string
	for _, l := range measure.Loads {
		known = append(known, l.Name)
	}
	for _, name := range names {
		i := slices.Index(known, name)
		if i < 0 {
			return nil, fmt.Errorf("%w: no load %q; there are %s", errUsage, name, strings.Join(known, ", "))
		}
		loads = append(loads, measure.Loads[i])
	}
	return loads, nil
}

// everyday measures the everyday loads, which imitate typical applications, one after the other. A load that fails on one target does not
// stop the others.
func (s *session) everyday(ctx context.Context, targets []measure.Target) (failed error) {
	for _, t := range targets {
		if err := measure.Mirror(ctx, t); err != nil {
			return err
		}
	}
	for _, l := range s.o.loads {
		failed = errors.Join(failed, s.everydayTurns(ctx, l, targets))
		if ctx.Err() != nil {
			break
		}
	}
	return failed
}

// everydayTurns does all runs of one load, with the targets taking turns. It prepares the load only once on each target, since that may
// take longer than the runs.
func (s *session) everydayTurns(ctx context.Context, l measure.Load, targets []measure.Target) error {
	prepared, errs := make([]*measure.Prepared, len(targets)), make([]error, len(targets))
	s.progress.say("everyday %s", l.Name)
	for i, t := range targets {
		prepared[i], errs[i] = l.Prepare(ctx, t)
	}
	for run := range s.o.runs {
		for i, t := range targets {
			if _, takesPart := s.variantFor(t, s.o.p, run); errs[i] != nil || !takesPart {
				continue
			}
			var r *measure.Result
			r, errs[i] = prepared[i].Run(s.o.p.Warmup, s.o.p.Duration)
			if errs[i] == nil {
				errs[i] = s.record(r, run+1)
			}
		}
	}
	for i, t := range targets {
		if prepared[i] != nil {
			errs[i] = errors.Join(errs[i], prepared[i].Close())
		}
		if errs[i] != nil {
			errs[i] = fmt.Errorf("%s on %s %s: %w", l.Name, t.Cluster.Name(), t.Kind, errs[i])
			s.progress.say("%v", errs[i])
		}
	}
	return errors.Join(errs...)
}
