package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strconv"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/ctl/admin/locate"
	"warren/ctl/command/internal/bitnami"
)

// Env is a tool's access to the outside world: streams, variables and nodes. Tests supply their own.
type Env struct {
	Stdin          io.Reader // supplies passwords and definitions; nil means no input
	Stdout, Stderr io.Writer
	Getenv         func(string) string
	Hostname       func() (string, error) // returns the short host name
	// Dial connects to a node and authenticates. Any error other than the context's is reported as an unreachable node.
	Dial func(ctx context.Context, t Target) (Client, error)
	// CookieFile is where Dial takes the cookie from; nil if that is not known.
	CookieFile func(t Target) (string, error)
	// LocalNodes lists the nodes of this user that run on this machine; nil if they are not known.
	LocalNodes func() []locate.Entry
	// Etc is the directory that has rabbitmq/ and warren/ with the configuration of nodes; empty: there is none.
	Etc string
	// StartupGrace is how long await_startup waits for a node that cannot be reached yet.
	StartupGrace time.Duration
	// Signals catches SIGTERM and SIGINT until release is called, so that a second signal does not end the process. It may be nil.
	Signals func() (signals <-chan os.Signal, release func())

	// bitnami holds the variables of Bitnami's image, and bitnamiFault is the error for those that cannot be read; see withBitnami.
	bitnami      bitnami.Environment
	bitnamiFault error
	// processGetenv is Getenv without the variables that the host's files add; nil if there are none.
	processGetenv func(string) string
	// temporary is set for "warren server --temporary", and asRabbitMQServer if the binary was called as rabbitmq-server.
	temporary        *temporaryNode
	asRabbitMQServer bool
}

// Client is a connection to a node; *admin.Client is one.
type Client interface {
	admin.Node
	Close() error
}

// Target says which node to talk to. The fields other than Node are empty unless the user has set them.
type Target struct {
	Node       string
	Address    string
	CookieFile string
	TLS        locate.TLS
	// Unnamed means that the user gave only Address. Node is then the default name, which serves to find a cookie.
	Unnamed bool
}

// label returns the name of the node for error messages.
func (t Target) label() string {
	if t.Unnamed {
		return t.Address
	}
	return t.Node
}

// command describes one command of RabbitMQ's tools, such as list_queues. check validates the arguments, banner returns the lines that
// announce the command, and run does the work. Any of them may be nil.
type command struct {
	name    string
	tools   []string // the tools that offer it
	group   string   // heading in the help
	summary string   // one line without a full stop
	usage   string   // the syntax after the command's name
	details []string // help on arguments and options, as pairs of term and explanation
	guides  []string // related pages of RabbitMQ's documentation
	flags   []flag
	least   int // least and most bound the number of positional arguments
	most    int
	running bool // needs a running node, which is checked before the banner
	streams bool // prints lines as they come, and perhaps none
	dryRun  bool // implements --dry-run itself
	// reviewed means that the command's only change is one of admin.ReviewedRequests, whose effects are printed, and which --dry-run tries.
	// Under --dry-run, a command with neither field prints its banner, and checks nothing.
	reviewed bool
	require  func(context.Context, *call) error // a further precondition, checked before the banner
	limit    time.Duration                      // timeout if -t gives none; 0: defaultLimit
	check    func(*call) error
	banner   func(*call) []string
	run      func(context.Context, *call) error
}

const defaultLimit = 5 * time.Minute

// anyNumber is the value of command.most for an unlimited number of arguments.
const anyNumber = math.MaxInt32

// call is one run of a command.
type call struct {
	tool       *tool
	command    *command
	argv       []string
	parsedArgs // the command line: text and set hold the flags, and args the arguments
	env        Env
	node       string
	vhost      string
	timeout    time.Duration
	format     format.Format
	conn       Client // the connection to the node; nil until client has made it
	// assumedNode holds the default node name if the user gave only --address. node then holds the address, until the node has reported its
	// real name.
	assumedNode        string
	warnedOfPluginList bool // see listedPlugins
}

// tool is one of the command line tools.
type tool struct {
	script   string // the name it was called by
	name     string // rabbitmqctl, …
	commands []command
	piped    bool // standard output is a file or a pipe
}

// bold formats a heading. Piped output gets no escape sequences, because scripts look for headings at the start of a line.
func (t *tool) bold(heading string) string {
	if t.piped {
		return heading
	}
	return format.Bold(heading)
}

// runTool runs one command line of a tool and returns the exit status.
func runTool(ctx context.Context, t *tool, argv []string, env Env) int {
	t.piped = isPiped(env.Stdout)
	if env.Getenv("NO_COLOR") != "" {
		env.Stdout, env.Stderr = uncoloured{env.Stdout}, uncoloured{env.Stderr}
	}
	// The command line is parsed twice: with the flags of all commands to find the command's name, and then with that command's flags
	// alone.
	all := generalFlags()
	for _, cmd := range t.commands {
		all = append(all, cmd.flags...)
	}
	first := parse(argv, all)
	if len(first.args) == 0 {
		return t.runWithoutCommand(first, env)
	}
	cmd := t.find(first.args[0])
	if cmd == nil {
		print(env.Stderr, t.unknown(first.args[0]))
		return exitUsage
	}
	c := &call{tool: t, command: cmd, argv: argv, env: env, format: format.FormatTable}
	c.parsedArgs = parse(argv, append(generalFlags(), cmd.flags...))
	c.args = without(c.args, first.args[0])
	if c.set["help"] {
		print(env.Stdout, t.helpFor(cmd))
		return exitOK
	}
	if c.text["node"] == "" && c.text["address"] == "" {
		c.warnOfUnreadableEnvFiles()
	}
	err := c.execute(ctx)
	if c.conn != nil {
		_ = c.conn.Close() // the command's outcome is already known
	}
	if err == nil {
		return exitOK
	}
	exit := c.describe(err)
	if exit.text != "" {
		print(env.Stderr, exit.text+"\n")
	}
	return exit.status
}

// print writes text to w and ignores errors, since there is nowhere to report them.
func print(w io.Writer, text string) { _, _ = io.WriteString(w, text) }

// without removes the first argument equal to name: the command itself.
func without(args []string, name string) []string {
	for i, a := range args {
		if a == name {
			return append(append([]string{}, args[:i]...), args[i+1:]...)
		}
	}
	return args
}

func (t *tool) runWithoutCommand(p parsedArgs, env Env) int {
	switch {
	case p.set["version"]:
		print(env.Stdout, announcedRelease()+"\n")
		return exitOK
	case p.set["help"]:
		print(env.Stdout, t.help())
		return exitOK
	}
	print(env.Stderr, t.help())
	return exitUsage
}

func (t *tool) find(name string) *command {
	for i := range t.commands {
		if t.commands[i].name == name {
			return &t.commands[i]
		}
	}
	return nil
}

// execute checks the command line, connects where the command needs it, prints the banner and runs the command.
func (c *call) execute(ctx context.Context) error {
	if err := c.prepare(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	if c.set["dry-run"] && !c.command.dryRun && !c.command.reviewed {
		c.printBanner()
		c.warn(c.command.name + " has no dry run, so nothing was checked or changed")
		return nil
	}
	if c.assumedNode != "" {
		_, _ = c.client(ctx) // the banner needs the node's name; the command reports any error later
	}
	if c.command.running {
		if err := c.requireRunning(ctx); err != nil {
			return err
		}
	}
	if c.command.require != nil {
		if err := c.command.require(ctx, c); err != nil {
			return err
		}
	}
	c.printBanner()
	if c.command.run == nil {
		return nil
	}
	if err := c.runAndAnswer(ctx); !errors.Is(err, errTried) {
		return err
	}
	return nil
}

// prepare checks all that can be checked without a node, in the order in which RabbitMQ's tools report it.
func (c *call) prepare() error {
	if name, ok := c.text["formatter"]; ok {
		f, known := format.Lookup(name)
		if !known {
			return &exitError{exitFormatter, fmt.Sprintf("Error: the formatter %q is not supported; use table, pretty_table, json, csv or erlang", name)}
		}
		c.format = f
	}
	if len(c.invalid) > 0 {
		return c.invalidFlags()
	}
	switch {
	case len(c.args) < c.command.least:
		return badArguments("not enough arguments.")
	case len(c.args) > c.command.most:
		return badArguments("too many arguments.")
	}
	if err := c.resolve(); err != nil {
		return err
	}
	if c.command.check != nil {
		return c.command.check(c)
	}
	return nil
}

func (c *call) invalidFlags() error {
	var b strings.Builder
	b.WriteString("Invalid options for this command:")
	for _, bad := range c.invalid {
		fmt.Fprintf(&b, "\n%s : %s", bad.name, bad.value)
	}
	return badArguments("%s", b.String())
}

// resolve fills in what has a default: time limit, vhost and node.
func (c *call) resolve() error {
	c.timeout = c.command.limit
	if c.timeout == 0 {
		c.timeout = defaultLimit
	}
	if text, ok := c.text["timeout"]; ok {
		seconds, err := strconv.ParseInt(text, 10, 32)
		if err != nil || seconds < 0 {
			return badArguments("Invalid options for this command:\n--timeout : %s", text)
		}
		c.timeout = time.Duration(seconds) * time.Second
		// await_ commands poll, so their timeout may be longer; the Cluster Operator gives them a week
		if !strings.HasPrefix(c.command.name, "await_") {
			c.timeout = min(c.timeout, admin.MaxTimeout)
		}
	}
	c.vhost = "/"
	if v, ok := c.text["vhost"]; ok {
		c.vhost = v
	}
	typed, ok := c.text["node"]
	if !ok {
		typed = c.env.Getenv("RABBITMQ_NODENAME")
		if typed == "" {
			typed = locate.DefaultName
		}
	}
	node, err := locate.NodeName(typed, c.env.Hostname)
	if err != nil {
		return err
	}
	node = inheritedNodeName(node, c.env) // in a container, the node may have kept an earlier container's name
	c.node = node
	if address := c.text["address"]; address != "" && !ok {
		c.node, c.assumedNode = address, node
	}
	if c.timeout == 0 {
		return c.timedOut()
	}
	return nil
}

// target is the node that the command line names.
func (c *call) target() Target {
	return Target{
		Node: cmp.Or(c.assumedNode, c.node), Unnamed: c.assumedNode != "",
		Address: c.text["address"], CookieFile: c.text["cookie-file"],
		TLS: locate.TLS{CACertFile: c.text["tls-cacertfile"], CertFile: c.text["tls-certfile"], KeyFile: c.text["tls-keyfile"]},
	}
}

// client connects to the node; a second call gives the same connection.
func (c *call) client(ctx context.Context) (Client, error) {
	if c.conn != nil {
		return c.conn, nil
	}
	client, err := c.env.Dial(ctx, c.target())
	if err != nil {
		var known *unreachableError
		if ctx.Err() != nil || errors.As(err, &known) {
			return nil, err
		}
		return nil, &unreachableError{Node: c.node, Reasons: []string{err.Error()}}
	}
	c.conn = client
	if c.assumedNode != "" {
		if status, err := admin.Status.Ask(ctx, client, admin.None{}); err == nil && status.Name != "" {
			c.node, c.assumedNode = status.Name, ""
		}
	}
	return client, nil
}

// requireRunning fails unless the node is running. A paused node is accepted for read-only commands.
func (c *call) requireRunning(ctx context.Context) error {
	client, err := c.client(ctx)
	if err != nil {
		return err
	}
	status, err := admin.Status.Ask(ctx, client, admin.None{})
	if err != nil {
		return err
	}
	status = c.awaitCluster(ctx, client, status)
	if c.isReadOnlyCommand() && (status.Running || status.State == "paused") {
		c.warnIfViewUncertain(status.Knowledge)
		return nil
	}
	if status.State == "paused" {
		cluster, err := admin.ClusterStatus.Ask(ctx, client, admin.None{})
		if err != nil {
			return err
		}
		return errorf(exitUnavailable, "node %s is paused: %s. It serves no clients and changes nothing meanwhile; "+
			"'warren doctor' says what to do", status.Name, cluster.Paused)
	}
	if status.Waiting != "" {
		return errorf(exitUsage, "node %s is starting, and takes commands when it is up. It is waiting because: %s", status.Name, status.Waiting)
	}
	if status.State == "starting" {
		return errorf(exitUsage, "node %s is starting, and takes commands when it is up: 'await_startup' waits for that. If it "+
			"takes long, its log says what the node waits for, such as a majority of its cluster", status.Name)
	}
	if !status.Running {
		return errAppStopped()
	}
	return nil
}

// printBanner announces what the command is about to do, except under -q, -s or a machine-readable format.
func (c *call) printBanner() {
	if c.command.banner == nil || c.set["quiet"] || c.set["silent"] || c.format.Machine() {
		return
	}
	for _, line := range c.command.banner(c) {
		print(c.env.Stdout, line+"\n")
	}
}

// rows begins the list that the command prints. whole says that the command knows all rows before it writes the first, in which case
// RabbitMQ's tools print an empty list differently.
func (c *call) rows(columns []string, whole bool) *format.Rows {
	headers, given := c.set["table-headers"]
	rows := format.NewRows(c.env.Stdout, c.format, columns, (!given || headers) && !c.set["silent"], whole)
	rows.Plain = isPiped(c.env.Stdout)
	return rows
}

// borderedRows begins a table with borders, whatever formatter was chosen.
func (c *call) borderedRows(columns []string) *format.Rows {
	rows := format.NewRows(c.env.Stdout, format.FormatPretty, columns, true, true)
	rows.Plain = isPiped(c.env.Stdout)
	return rows
}

// remark tells a person something that RabbitMQ's tool does not print. The text goes to standard error, so that scripts read the same
// output as before, and is left out wherever the banner is.
func (c *call) remark(text string) {
	if c.showsRemarks() {
		print(c.env.Stderr, text+"\n")
	}
}

func (c *call) showsRemarks() bool { return !c.set["quiet"] && !c.set["silent"] && !c.format.Machine() }

// done prints the success of a command that has nothing else to say.
func (c *call) done() error {
	if c.format != format.FormatJSON {
		return nil
	}
	return c.printJSON(map[string]any{"node": c.node, "result": "ok"})
}

// message prints the one line that is a command's answer.
func (c *call) message(text string) error {
	if c.format == format.FormatJSON {
		return c.printJSON(map[string]any{"message": text})
	}
	print(c.env.Stdout, text+"\n")
	return nil
}

// printJSON prints v as JSON.
func (c *call) printJSON(v any) error {
	text, err := format.JSON(v)
	if err != nil {
		return err
	}
	_, err = io.WriteString(c.env.Stdout, string(text)+"\n")
	return err
}

// withClient makes a run function of one that needs a connection.
func withClient(run func(context.Context, *call, Client) error) func(context.Context, *call) error {
	return func(ctx context.Context, c *call) error {
		client, err := c.client(ctx)
		if err != nil {
			return err
		}
		if c.command.reviewed {
			client = reviewedClient{client, c}
		}
		return run(ctx, c, client)
	}
}
