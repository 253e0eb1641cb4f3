package command

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/backup/standby"
)

// This file prints the state of a standby: a directory that a follower process keeps filling with cuts, which are snapshots of the primary
// cluster's queues. In a take-over, an empty cluster is restored from a cut and replaces the primary. A sealed cluster is also called
// fenced.
//
// unfinishedTakeover is the advice for an interrupted take-over.
const unfinishedTakeover = "The take-over is not finished, and both clusters may be sealed. The same warren standby promote goes on " +
	"with it; warren standby unseal at the primary gives a planned switch up"

// status implements "warren standby status". It fails if the standby has a problem, so that it can serve as a health check.
func (c standbyCall) status(context.Context) error {
	if name := c.cc.String("formatter"); name != "" && name != "json" {
		return &cliUsageError{fmt.Sprintf("the formatter %q is not supported; use json", name)}
	}
	s, err := standby.ReadStatus(c.cc.Args().First())
	if err != nil {
		return err
	}
	switch t := s.Takeover; {
	case t != nil && !t.Done && s.Promoting:
		s.Troubles = []string{"a take-over is running"}
	case t != nil && !t.Done:
		s.Troubles = []string{unfinishedTakeover}
	case t != nil && !t.Fenced:
		s.Troubles = []string{"the old cluster is not sealed yet"}
	}
	if c.cc.String("formatter") == "" {
		c.sayStatus(s)
		c.sayKept(s)
	} else if err := json.NewEncoder(c.env.Stdout).Encode(statusFields(s)); err != nil {
		return err
	}
	if len(s.Troubles) > 0 {
		return errorf(exitUnavailable, "%s", strings.Join(s.Troubles, "\n"))
	}
	return nil
}

// statusFields returns the status for --formatter json. A complete cut has all queues, and a partial one lacks some. "chosen" names the cut
// that promote --force would take.
func statusFields(s *standby.Status) map[string]any {
	fields := map[string]any{
		"primary": s.Primary.Node, "following": s.Following, "taken_over": s.Takeover != nil && s.Takeover.Done,
		"problems": append([]string{}, s.Troubles...), "notes": append([]string{}, s.Notes...), "complete": nil, "partial": nil,
		"lost": lostIn(s.Takeover), "delay": s.Delay, "chosen": nil, "kept": keptFields(s.Kept), "given_up": s.RecentlyGivenUp(),
	}
	for name, cut := range map[string]*standby.Cut{"complete": s.Complete, "partial": s.Partial} {
		if cut != nil && cut == s.Chosen {
			fields["chosen"] = name
		}
		if cut != nil {
			fields[name] = map[string]any{
				"backup": cut.Backup, "moment": cut.Moment.UTC(), "age_seconds": cut.Age().Seconds(), "queues": cut.Queues,
				"messages": cut.Messages, "bytes": cut.Bytes, "takeover_seconds": cut.Duration().Seconds(),
			}
		}
	}
	return fields
}

func (c standbyCall) sayStatus(s *standby.Status) {
	if t := s.Takeover; t != nil && t.Done {
		c.sayTakenOver(t, s.Following)
		for _, text := range lostIn(t) {
			c.printInfo("Warning: %s", text)
		}
		return
	}
	c.printInfo("Standby of the cluster of %s", s.Primary.Node)
	if cut := s.Complete; cut != nil {
		c.printInfo("The last complete cut is %s old (%s)", admin.FormatDuration(cut.Age()), cut.Moment.UTC().Format(time.RFC3339))
	}
	if cut := s.Partial; cut != nil {
		c.printInfo("A partial cut is %s old, and has %d messages in %d queues; promote --partial takes it", admin.FormatDuration(cut.Age()), cut.Messages, cut.Queues)
	}
	if s.Chosen != nil {
		c.sayTakeoverEstimate(s.Chosen)
	}
	if s.Delay != "" {
		c.printInfo("Warning: the round is slow: %s", s.Delay)
	}
	c.sayNotes(s.Notes)
}

func (c standbyCall) sayTakeoverEstimate(cut *standby.Cut) {
	c.printInfo("A take-over would bring the definitions and %d messages in %d queues (%s), and take about %s",
		cut.Messages, cut.Queues, sizeText(cut.Bytes), admin.FormatDuration(cut.Duration()))
}

// sayTakenOver describes a finished take-over, and whether the old cluster is sealed. following says whether a follower process still runs.
func (c standbyCall) sayTakenOver(t *standby.Takeover, following bool) {
	share := "the"
	if len(t.Losses)+len(t.Drops) > 0 {
		share = "only a part of the"
	}
	c.printInfo("The cluster of %s has taken over with %s %d messages of %s, and serves",
		t.Target.Node, share, t.Cut.Messages, t.Cut.Moment.UTC().Format(time.RFC3339))
	const both = "Warning: the old cluster is not sealed yet, so both sites can serve; keep the clients away from it. "
	switch {
	case t.Fenced && t.Forced:
		c.printInfo("The old cluster is sealed, and keeps the messages that came after the cut")
	case t.Fenced:
		c.printInfo("The old cluster is sealed")
	case following:
		c.printInfo(both + "The follower seals it as soon as it answers")
	default:
		c.printInfo(both + "Start warren standby follow on this directory: it seals that cluster as soon as it answers")
	}
}

// lostIn describes the messages that a take-over has lost or dropped. t may be nil.
func lostIn(t *standby.Takeover) []string {
	if t == nil {
		return []string{}
	}
	return append(append([]string{}, t.Losses...), t.Drops...)
}
