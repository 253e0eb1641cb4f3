package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unicode"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/ctl/admin/locate"
	"warren/ctl/monitor/doctor"
)

// This file implements "warren doctor". A node examines the cluster and returns a diagnosis, which is a list of findings. Each finding is
// one problem or risk, with a kind that scripts can name, a severity, a cause and a remedy. Only findings that are worse than a note make
// the command fail.

// maxShownSubjects is how many of the queues, shovels or links that a finding concerns are printed as text. The JSON output lists more.
const maxShownSubjects = 10

func doctorCommand() command {
	return command{
		name: "doctor", tools: []string{toolCtl, toolDiagnostics}, group: groupMonitoring,
		summary: "Lists what is wrong or risky in the cluster, worst first, each with its cause and fix",
		usage:   "[--production] [--bundle <file>] [--ignore <kind>,...] [--timeout <timeout>]",
		details: []string{
			"--production", "also check the checklist for production, whose open items are warnings",
			"--bundle <file>", "also write a .tar.gz archive for a bug report, without secrets or message bodies",
			"--ignore <kind>,...", "count these kinds of findings as notes, which do not change the exit status",
		},
		flags: []flag{{"production", 0, flagBool}, {"bundle", 0, flagText}, {"ignore", 0, flagText}},
		limit: 2 * time.Minute,
		check: checkDoctor,
		run:   runDoctor,
	}
}

func ignoredKinds(c *call) []string {
	return strings.FieldsFunc(c.text["ignore"], func(r rune) bool { return r == ',' || r == ' ' })
}

func checkDoctor(c *call) error {
	for _, kind := range ignoredKinds(c) {
		// Scripts may still ignore kinds that are no longer reported.
		if !slices.Contains(doctor.Kinds, kind) && !slices.Contains(doctor.FormerKinds, kind) {
			return badArguments("'%s' is no kind of finding; the kinds are %s", kind, strings.Join(doctor.Kinds, ", "))
		}
	}
	if file, given := c.text["bundle"]; given && file == "" {
		return badArguments("--bundle needs the name of a file")
	}
	return checkDocumentFormat(c)
}

// runDoctor prints the node's diagnosis, with the kinds in --ignore demoted to notes, and writes the bundle if one is asked for. It fails
// unless the cluster is healthy.
func runDoctor(ctx context.Context, c *call) error {
	diagnosis, node, err := examine(ctx, c)
	if err != nil {
		return err
	}
	for i, f := range diagnosis.Findings {
		// Some kinds are special cases of a broader kind, and ignoring the broader kind ignores them too.
		if slices.Contains(ignoredKinds(c), f.Kind) || slices.Contains(ignoredKinds(c), doctor.BroaderKind[f.Kind]) {
			diagnosis.Findings[i].Severity = admin.SeverityNote
		}
	}
	production := diagnosis.Production
	diagnosis = doctor.Summarise(diagnosis.Node, diagnosis.Cluster, diagnosis.Findings)
	diagnosis.Production = production
	if c.format == format.FormatJSON {
		err = c.printJSON(diagnosis)
	} else {
		print(c.env.Stdout, diagnosisText(diagnosis))
	}
	if file := c.text["bundle"]; file != "" && err == nil {
		err = writeBundle(ctx, c, node, diagnosis, file)
	}
	if err == nil && !diagnosis.Healthy {
		return &exitError{status: exitUnavailable}
	}
	return err
}

// examine asks the node for its diagnosis. An unreachable node is reported as a finding instead of an error, and the returned client is
// then nil.
func examine(ctx context.Context, c *call) (diagnosis admin.Diagnosis, node Client, err error) {
	node, err = c.client(ctx)
	if local := localNode(c); err != nil && local != "" {
		print(c.env.Stderr, fmt.Sprintf("%s does not run, so %s is asked. Choose another node with --node.\n", c.node, local))
		c.node = local
		node, err = c.client(ctx)
	}
	if unreachable, ok := errors.AsType[*unreachableError](err); ok {
		cause := "It cannot be reached: " + strings.Join(unreachable.Reasons, "; ") + "."
		return doctor.Unavailable(c.node, cause, "Start it, or ask another node with --node.", startCommand(c)), nil, nil
	}
	if err != nil {
		return diagnosis, nil, err
	}
	diagnosis, err = admin.Examine.Ask(ctx, node, admin.Scope{Production: c.set["production"]})
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) {
		return doctor.Unavailable(c.node, "It closed the connection before it answered, so it has stopped or is restarting.",
			"Read in its log why, or ask another node with --node.", "journalctl --unit warren"), nil, nil
	}
	return diagnosis, node, err
}

// localNode returns a node on this machine to ask instead of the default node. It returns "" if the user has named a node, the default node
// is running, or no node is.
func localNode(c *call) string {
	if _, named := c.text["node"]; named || c.text["address"] != "" || c.env.Getenv("RABBITMQ_NODENAME") != "" || c.env.LocalNodes == nil {
		return ""
	}
	all := c.env.LocalNodes()
	if len(all) == 0 || slices.ContainsFunc(all, func(e locate.Entry) bool { return e.Node == c.node }) {
		return ""
	}
	return all[0].Node
}

// startCommand returns the shell command that starts the node which the tool could not reach.
func startCommand(c *call) string {
	// assumedNode is set if only --address was given.
	if own, err := c.env.Hostname(); c.assumedNode != "" || err == nil && strings.HasSuffix(c.node, "@"+own) {
		return doctor.StartCommand("")
	}
	return doctor.StartCommand(c.node)
}

func diagnosisText(d admin.Diagnosis) string {
	var b strings.Builder
	line := func(form string, args ...any) { b.WriteString(printable(fmt.Sprintf(form, args...)) + "\n") }
	subjects := func(f admin.Finding) {
		shown := f.Subjects[:min(len(f.Subjects), maxShownSubjects)]
		for _, s := range shown {
			line("    - '%s' in vhost '%s': %s", s.Name, s.VHost, s.Detail)
		}
		if f.Count > len(shown) {
			line("    - and %d more", f.Count-len(shown))
		}
	}
	counts := map[string]int{}
	for i, f := range d.Findings {
		// A finding that is a consequence of another is printed below that one.
		if f.CausedBy != "" {
			continue
		}
		counts[f.Severity]++
		line("%s: %s (%s)", strings.ToUpper(f.Severity), f.Summary, f.Kind)
		subjects(f)
		line("  Cause: %s", f.Cause)
		line("  Cure:  %s", f.Remedy)
		line("  Run:   %s", f.Command)
		for _, follower := range doctor.Consequences(d.Findings, i) {
			line("  Also:  %s (%s)", follower.Summary, follower.Kind)
			subjects(follower)
		}
		line("")
	}
	if d.Healthy {
		line("%s finds nothing wrong in cluster %s.", d.Node, d.Cluster)
	} else {
		line("Critical findings: %d. Warnings: %d.", counts[admin.SeverityCritical], counts[admin.SeverityWarning])
	}
	return b.String()
}

// printable escapes control characters, so that a name cannot start a new line or control the terminal.
func printable(text string) string {
	var b strings.Builder
	for _, r := range text {
		if unicode.IsControl(r) {
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}
