package check

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/broker/declare"
	"warren/dataplane/door"
	"warren/metadata/base/bounds"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// Options of an import.
type Options struct {
	// Node supplies the node and the type for queues that specify none.
	Node declare.Node
	// MapNodes maps the node names in policies to the names in this cluster.
	MapNodes map[string]string
	// SkipRefused leaves out what is refused, and takes the rest.
	SkipRefused bool
	// VHost is the virtual host for entries that name none, as in a file that was exported from a single virtual host. If it is empty, such
	// entries are refused.
	VHost string
	// SingleObjects means that the entries are declarations of single objects, not a file. Queue types that Warren does not have are refused, and
	// nothing is left out.
	SingleObjects bool
	// Adopted means that the entries come from a RabbitMQ cluster that is being adopted. Its shovels do not run until the switch, and its
	// users lose any limits that the entries do not list.
	Adopted bool
	// RefuseLoops refuses a shovel that leads into its own source, as for an operator's own request. Without it, such a shovel is left out,
	// so that a node's start, an adoption or a restore goes on. SingleObjects implies it.
	RefuseLoops bool
	// KeepProtected refuses changes to users with the tag protected, as the HTTP API must.
	KeepProtected bool
	// WithoutMetadata means that the cluster's metadata are not known yet, so only faults that do not depend on them are refused.
	WithoutMetadata bool
	// IgnoredCodes lists the codes of refusals by the metadata that are ignored, because the real cluster may differ in that respect.
	IgnoredCodes []state.Code
	// Memory is each node's memory watermark in bytes; 0: any number of objects may be created.
	Memory uint64
	// MaxQueues is how many queues the cluster may have after Restore; 0: any number.
	MaxQueues int
	// Interrupted, if not nil, ends the check with Result.Fault when it returns an error.
	Interrupted func() error
	// Defaults, if not nil, returns the entries to add for a virtual host that the import creates. Users that exist stay as they are.
	Defaults func(vhost string) ([]admin.Definition, error)
	// Hash salts and hashes a password.
	Hash func(password string) ([]byte, error)
}

// Result of a check. Commands are in the order in which they are to be executed; there are none if something is refused and not skipped.
type Result struct {
	Report   admin.ImportReport
	Commands []state.Command
	// Fault is why the first entry was refused or left out; nil: none was.
	Fault error
	// NoRoom means that the file needs more than Options.Memory, so that nothing of it may be imported.
	NoRoom bool
	// Differing names the exchanges and queues that exist with other properties.
	Differing []string
	// Refused are the subjects of the objects that Restore leaves out.
	Refused []string
}

// File checks the entries of a file, which are in the order of definitions.Parse, against the metadata.
func File(all []admin.Definition, now *state.State, o Options) Result {
	c := &checker{o: o, trial: state.NewTrial(now), leftOut: map[object]int{}}
	c.s = c.trial.State()
	if o.Memory > 0 && c.leastMemory(all) > o.Memory {
		return noRoomResult(o.Memory)
	}
	for _, d := range all {
		if o.Interrupted != nil && o.Interrupted() != nil {
			return Result{Fault: o.Interrupted()}
		}
		c.entry(d)
		if o.Memory > 0 && c.memory > o.Memory {
			return noRoomResult(o.Memory)
		}
	}
	// These report the policies that match queues without applying to them, and those whose queues would refuse every publish.
	c.notePassedOver()
	c.noteUnmet()
	c.finishReport()
	if c.out.Report.Refused > 0 && !o.SkipRefused {
		c.out.Commands = nil
	}
	return c.out
}

// checker tries the entries of a definitions file one by one on a copy of the metadata, and collects the commands and the report.
type checker struct {
	o       Options
	trial   *state.Trial
	s       *state.State // the trial's state, with all earlier entries applied
	out     Result
	leftOut map[object]int // the objects left out, each with the number of bindings left out with it
	lines   []line
	// withoutVHost is how many entries name no virtual host.
	withoutVHost int
	memory       uint64 // the memory that the new objects take on each node
}

// object is an exchange or a queue.
type object struct {
	vhost string
	kind  state.Kind
	name  string
}

// line is a line of the report while it is being built.
type line struct {
	admin.ImportLine
	of object // the object that was left out, or zero
}

// entry checks one entry, and notes what becomes of it.
func (c *checker) entry(d admin.Definition) {
	if err := bounds.CheckJSON("the entry", d.JSON); err != nil {
		c.refuse(fmt.Sprintf("an entry of %q", d.Section), sizeError(err))
		return
	}
	d, err := c.withDefaultVHost(d)
	if err == nil {
		err = c.checkSection(d)
	}
	if errors.Is(err, errNoVHost) {
		c.withoutVHost++
		if c.withoutVHost > 1 { // only the first is listed; finishReport adds the number of the others
			return
		}
	}
	if err != nil {
		c.refuse(subject(d), err)
	}
}

// checkSection checks an entry according to its section. An error means that the entry is refused.
func (c *checker) checkSection(d admin.Definition) error {
	switch d.Section {
	case admin.SectionUsers:
		return c.user(d)
	case admin.SectionVHosts:
		return c.vhost(d)
	case admin.SectionPermissions:
		return c.permission(d)
	case admin.SectionTopicPermissions:
		return c.topicPermission(d)
	case admin.SectionParameters:
		return c.parameter(d)
	case admin.SectionGlobals:
		return c.global(d)
	case admin.SectionPolicies:
		return c.policy(d)
	case admin.SectionExchanges:
		return c.exchange(d)
	case admin.SectionQueues:
		return c.queue(d)
	case admin.SectionBindings:
		return c.binding(d)
	}
	return nil // a section from another product, which RabbitMQ ignores too
}

// applyDefaults gives a new virtual host what Options.Defaults has for it.
func (c *checker) applyDefaults(vhost string) error {
	if c.o.Defaults == nil || c.o.Adopted { // an adopted virtual host gets only the old cluster's definitions
		return nil
	}
	all, err := c.o.Defaults(vhost)
	for _, d := range all {
		named, _ := decodeEntry[struct{ Name string }](d) // checkSection reports what cannot be read
		if _, exists := c.s.User(named.Name); err == nil && (d.Section != admin.SectionUsers || !exists) {
			err = c.checkSection(d)
		}
	}
	return err
}

// applyCommand tries a command on the copy of the metadata, adds it to the result and counts it. With was, the command changes an existing
// object, and so does not count as a creation. A binding that exists already is counted as unchanged, and its command is dropped.
func (c *checker) applyCommand(cmd state.Command, was bool) error {
	if err := checkSizes(cmd); err != nil {
		return err
	}
	created, err := c.trial.Do(cmd)
	if err != nil {
		return err
	}
	c.out.Commands = append(c.out.Commands, cmd)
	if _, binding := cmd.(*state.Bind); binding && !created {
		c.out.Commands = c.out.Commands[:len(c.out.Commands)-1]
		c.out.Report.Unchanged++
	} else if !was {
		c.out.Report.Created++
		c.memory += c.memoryOf(cmd)
	}
	return nil
}

func (c *checker) countUnchanged() { c.out.Report.Unchanged++ }

// refuse reports an entry as refused, unless Options.WithoutMetadata or Options.IgnoredCodes excuses the error.
func (c *checker) refuse(subject string, err error) {
	var refused *state.Error
	if errors.As(err, &refused) && (c.o.WithoutMetadata || slices.Contains(c.o.IgnoredCodes, refused.Code)) {
		return
	}
	if c.out.Fault == nil {
		c.out.Fault = err
	}
	c.out.Report.Refused++
	reason, cure := explain(err)
	c.note(admin.ImportRefused, subject, reason, cure)
}

// leaveOut reports an exchange or a queue that the import skips. err is the reason, and becomes Result.Fault for a caller that declares
// only this object.
func (c *checker) leaveOut(o object, err error, cure string) {
	if c.out.Fault == nil {
		c.out.Fault = err
	}
	c.out.Report.Ignored++
	c.leftOut[o] = 0
	reason, _ := explain(err)
	c.lines = append(c.lines, line{admin.ImportLine{Outcome: admin.ImportIgnored, Subject: o.String(), Reason: reason, Remedy: cure}, o})
}

func (c *checker) noteIgnored(subject, reason, cure string) {
	c.out.Report.Ignored++
	c.note(admin.ImportIgnored, subject, reason, cure)
}

func (c *checker) noteChange(subject, reason, cure string) {
	c.out.Report.Changed++
	c.note(admin.ImportChanged, subject, reason, cure)
}

func (c *checker) note(outcome, subject, reason, cure string) {
	subject, reason = bounds.Clip(subject, bounds.Name), bounds.Clip(reason, bounds.Name)
	c.lines = append(c.lines, line{ImportLine: admin.ImportLine{Outcome: outcome, Subject: subject, Reason: reason, Remedy: cure}})
}

// finishReport sorts the report's lines with the refusals first, and limits their number.
func (c *checker) finishReport() {
	order := []string{admin.ImportRefused, admin.ImportIgnored, admin.ImportChanged}
	slices.SortStableFunc(c.lines, func(a, b line) int {
		return cmp.Compare(slices.Index(order, a.Outcome), slices.Index(order, b.Outcome))
	})
	report := &c.out.Report
	report.Lines = []admin.ImportLine{}
	for _, l := range c.lines {
		if n := c.leftOut[l.of]; l.of != (object{}) && n > 0 {
			l.Reason += fmt.Sprintf("; %s left out with it", pluralise(n, "binding is", "bindings are"))
		}
		if c.withoutVHost > 1 && strings.HasPrefix(l.Reason, errNoVHost.Error()) {
			l.Reason += fmt.Sprintf(", nor do %s", pluralise(c.withoutVHost-1, "other entry", "other entries"))
		}
		if len(report.Lines) == admin.MaxImportLines {
			report.OmittedLines++
			continue
		}
		report.Lines = append(report.Lines, l.ImportLine)
	}
}

func pluralise(n int, one, more string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, more)
}

// String names the object as errors do.
func (o object) String() string { return fmt.Sprintf("%s '%s' in vhost '%s'", o.kind, o.name, o.vhost) }

// errNoVHost refuses an entry that names no virtual host.
var errNoVHost = errors.New("it names no vhost")

// withDefaultVHost fills in Options.VHost in an entry that needs a virtual host and names none.
func (c *checker) withDefaultVHost(d admin.Definition) (admin.Definition, error) {
	switch d.Section {
	case admin.SectionPermissions, admin.SectionTopicPermissions, admin.SectionParameters, admin.SectionPolicies,
		admin.SectionQueues, admin.SectionExchanges, admin.SectionBindings:
	default:
		return d, nil
	}
	v, err := decodeEntry[struct{ VHost *string }](d)
	if err != nil || v.VHost != nil {
		return d, err
	}
	if c.o.VHost == "" {
		return d, errNoVHost
	}
	fields, err := decodeEntry[map[string]json.RawMessage](d)
	if err != nil {
		return d, err
	}
	name, err := json.Marshal(c.o.VHost)
	if err == nil && fields != nil {
		fields["vhost"] = name
		var text []byte
		text, err = json.Marshal(fields)
		d.JSON = string(text)
	}
	return d, err
}

// decodeEntry decodes an entry.
func decodeEntry[T any](d admin.Definition) (T, error) {
	var zero T
	return readWithDefaults(d, zero)
}

// readWithDefaults decodes an entry into v, whose fields keep their values where the entry omits a key or has null.
func readWithDefaults[T any](d admin.Definition, v T) (T, error) {
	if err := json.Unmarshal([]byte(d.JSON), &v); err != nil {
		return v, admin.Errorf(admin.CodeValidation, "%v", admin.PlainJSON(err))
	}
	return v, nil
}

// requireKeys refuses an entry that omits one of the keys that say which object it is, as RabbitMQ does.
func requireKeys(d admin.Definition, keys ...string) error {
	present, err := decodeEntry[map[string]any](d)
	for _, key := range keys {
		if err == nil && present[key] == nil {
			return admin.Errorf(admin.CodeValidation, "it has no %s", key)
		}
	}
	return err
}

// subject names an entry for the report. It never quotes the whole entry, which may hold a password.
func subject(d admin.Definition) string {
	var all map[string]any
	if json.Unmarshal([]byte(d.JSON), &all) != nil || all == nil {
		return fmt.Sprintf("an entry of %q that is not an object", d.Section)
	}
	text := func(key string) string { s, _ := all[key].(string); return s }
	kind := map[string]string{
		admin.SectionUsers: "user", admin.SectionVHosts: "vhost", admin.SectionPolicies: "policy", admin.SectionExchanges: "exchange",
		admin.SectionQueues: "queue", admin.SectionGlobals: "global parameter", admin.SectionParameters: text("component"),
	}[d.Section]
	var s string
	switch d.Section {
	case admin.SectionPermissions:
		s = fmt.Sprintf("permissions of user '%s'", text("user"))
	case admin.SectionTopicPermissions:
		s = fmt.Sprintf("topic permissions of user '%s' for exchange '%s'", text("user"), text("exchange"))
	case admin.SectionBindings:
		s = fmt.Sprintf("binding from exchange '%s' to %s '%s' with key '%s'", text("source"), text("destination_type"), text("destination"), text("routing_key"))
	default:
		s = fmt.Sprintf("%s '%s'", kind, text("name"))
	}
	if _, named := all["vhost"]; named {
		s += fmt.Sprintf(" in vhost '%s'", text("vhost"))
	}
	return s
}

// explain turns a refusal into a reason of one line, and a cure that says what to do about it.
func explain(err error) (reason, cure string) {
	var own *admin.Error
	var invalid *policy.ValidationError
	var refused *state.Error
	var exception *door.Error
	reason, cure = err.Error(), "correct it in the file"
	switch {
	case errors.Is(err, errNoVHost):
		return reason, "the file was exported from a single vhost: name it with --vhost NAME, or in the path definitions/NAME"
	case errors.As(err, &own):
		reason = own.Text
		if own.Code == admin.CodePattern {
			reason = patternReason(own.Text)
		}
	case errors.As(err, &invalid):
		reason = invalid.Text
	case errors.As(err, &refused):
		reason = refused.Error()
		switch {
		case refused.Code == state.CodeNotFound:
			reason = fmt.Sprintf("there is no %s '%s'", refused.Kind, refused.Name)
			cure = fmt.Sprintf("add the %s to the file, or create it first", refused.Kind)
		case refused.Code == state.CodeLimit:
			cure = "raise the limit max-queues of the vhost"
		case refused.Code == state.CodeNoNode:
			cure = "import it when a node is up that can carry it"
		}
	case errors.As(err, &exception):
		reason = exception.Text
		if strings.HasPrefix(reason, "unknown exchange type") {
			cure = "give it a type that Warren has, or leave it out"
		}
	}
	return strings.Join(strings.Fields(reason), " "), cure
}
