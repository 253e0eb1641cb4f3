package command

import (
	"cmp"
	"fmt"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/ctl/monitor/why"
	"warren/dataplane/base/info"
	"warren/metadata/base/bounds"
)

// This file prints the report of "warren apply".

// longestValue is the most bytes of one value that the text shows. The JSON has the whole value.
const longestValue = 300

// applyText returns the differences by virtual host, followed by the effects, the refusals and notes, and a summary.
func applyText(r *admin.ApplyReport) string {
	var lines []string
	marks := map[string]string{admin.ActionAdd: "+", admin.ActionChange: "~", admin.ActionRemove: "-"}
	for i, c := range r.Changes {
		switch {
		case i > 0 && c.VHost == r.Changes[i-1].VHost:
		case c.VHost == "":
			lines = append(lines, "cluster")
		default:
			lines = append(lines, "vhost "+c.VHost)
		}
		object := format.Escape(c.Kind + " " + c.Name)
		lines = append(lines, strings.TrimRight(fmt.Sprintf("  %s %-24s  %s", marks[c.Action], object, fieldsText(c)), " "))
	}
	if r.OmittedChanges > 0 {
		lines = append(lines, fmt.Sprintf("%d more differences are not shown.", r.OmittedChanges))
	}
	for _, e := range r.Effects {
		lines = append(lines, effectLine(e, r.Outcome == admin.ApplyApplied))
	}
	for _, l := range r.Lines {
		if l.Outcome != admin.ImportRefused {
			l.Outcome = "note"
		}
		lines = append(lines, l.String())
	}
	if r.OmittedLines > 0 {
		lines = append(lines, fmt.Sprintf("%d more refusals or notes are not shown.", r.OmittedLines))
	}
	var text strings.Builder
	for _, line := range append(lines, applySummary(r)) {
		text.WriteString(format.Escape(line) + "\n")
	}
	return text.String()
}

// fieldsText lists the old and the new values of a changed object, and the values of a new or removed one.
func fieldsText(c admin.ApplyChange) string {
	shown := func(value string) string {
		return bounds.Clip(cmp.Or(strings.ReplaceAll(value, `"(hidden)"`, "(hidden)"), "(none)"), longestValue)
	}
	all := make([]string, len(c.Fields))
	for i, f := range c.Fields {
		all[i] = f.Name + " " + shown(cmp.Or(f.After, f.Before))
		if c.Action == admin.ActionChange {
			all[i] = fmt.Sprintf("%s %s -> %s", f.Name, shown(f.Before), shown(f.After))
		}
	}
	return strings.Join(all, ", ")
}

// applySummary counts the differences and the objects that stay.
func applySummary(r *admin.ApplyReport) string {
	var summary string
	switch {
	case r.Outcome == admin.ApplyApplied:
		summary = fmt.Sprintf("%d added, %d changed, %d removed, %d unchanged.", r.Added, r.Changed, r.Removed, r.Unchanged)
	case r.Differs() || r.Outcome == admin.ApplyRefused:
		summary = fmt.Sprintf("%d to add, %d to change, %d to remove.", r.Added, r.Changed, r.Removed)
	case r.Unchanged == 0:
		summary = "The file defines nothing."
	default:
		summary = fmt.Sprintf("The cluster matches the file: %d unchanged.", r.Unchanged)
	}
	if r.Prunable > 0 {
		summary += fmt.Sprintf(" Objects that have left the file: %d; --prune removes them.", r.Prunable)
	}
	if r.Unmanaged > 0 {
		summary += fmt.Sprintf(" Objects that do not belong to this file, and stay: %d.", r.Unmanaged)
	}
	if r.Outcome == admin.ApplyDrift {
		summary += " Nothing was changed."
	}
	return summary
}

// applyStatus returns the error that ends the command with the exit status of the report's outcome. accepted is what the command line has
// accepted already.
func applyStatus(r *admin.ApplyReport, accepted string) error {
	hasRefusals := len(r.Lines) > 0 && r.Lines[0].Outcome == admin.ImportRefused
	switch {
	case r.Outcome == admin.ApplyUnchanged, r.Outcome == admin.ApplyApplied:
		return nil
	case r.Outcome == admin.ApplyDrift:
		return &exitError{status: exitDrift}
	case hasRefusals: // the report may be long, or may have gone to a file
		first := r.Lines[0]
		return &exitError{exitDataErr, format.Escape(fmt.Sprintf("Refused, and nothing was changed. The first refusal is of %s: %s", first.Subject, first.Reason))}
	}
	consent := strings.TrimPrefix(accepted+","+r.Accept, ",")
	return &exitError{exitDataErr, "Refused, and nothing was changed. Correct the file, or run it with --accept " + why.Quote(consent)}
}

// effectLine returns the line of an effect. An exclamation mark sets the losses apart.
func effectLine(e info.Effect, done bool) string {
	mark, sentence := "!", e.Advice()
	if !e.Kind.IsLoss() {
		mark = "*"
	}
	if done {
		sentence = why.Warning(e, "")
	}
	if e.VHost == "" {
		return fmt.Sprintf("%s %s: %s", mark, e.Kind, sentence)
	}
	return fmt.Sprintf("%s %s in vhost %s: %s", mark, e.Kind, e.VHost, sentence)
}
