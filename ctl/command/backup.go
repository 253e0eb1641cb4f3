package command

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/urfave/cli/v2"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/ctl/backup"
	"warren/ctl/backup/archive"
	"warren/ctl/backup/cold"
	"warren/ctl/backup/offsite"
	"warren/ctl/command/internal/rehearsal"
	"warren/ctl/server/launch"
	"warren/dataplane/base/files/vfs"
	"warren/dataplane/broker/config"
	"warren/dataplane/queue/selection"
)

// This file defines the subcommands of "warren backup" and their flags. Their output is in backup_output.go, and all that concerns a
// bucket in backup_offsite.go.

// repeatedFlag is a flag that may be given several times. Unlike the cli library's slice flag, it does not split at commas, which names may
// contain.
type repeatedFlag []string

func (r *repeatedFlag) Set(value string) error { *r = append(*r, value); return nil }
func (r *repeatedFlag) String() string         { return strings.Join(*r, " ") }

// singleValueFlag is a flag that refuses a second, different value, which would otherwise silently replace the first.
type singleValueFlag string

func (s *singleValueFlag) String() string { return string(*s) }

func (s *singleValueFlag) Set(value string) error {
	if *s != "" && string(*s) != value {
		return errors.New("it takes one name; run the command once for each")
	}
	*s = singleValueFlag(value)
	return nil
}

// backupCall is one run of a subcommand.
type backupCall struct {
	*call
	cc     *cli.Context
	vhosts []string
	server launch.Run // runs the node of a rehearsal; nil if the program has no broker
}

func backupCommand(env Env, server launch.Run) *cli.Command {
	var vhosts repeatedFlag
	text := func(name, usage string, aliases ...string) cli.Flag {
		return &cli.StringFlag{Name: name, Usage: usage, Aliases: aliases}
	}
	ofCluster := append([]cli.Flag{
		text("node", "the `NODE` to ask first", "n"),
		&cli.GenericFlag{Name: "vhost", Usage: "only this `VHOST`; may be repeated", Value: &vhosts},
		// -p is not an alias: the library would set an alias to the text of all values so far, which would add a bogus virtual host.
		&cli.GenericFlag{Name: "p", Usage: "the same as --vhost `VHOST`", Value: &vhosts},
		text("max-rate", "copy at most `BYTES` per second, such as 50MB"),
	}, addressFlags()...)
	// sub builds a subcommand, and gives the error of run an exit status.
	sub := func(name, usage string, run func(*backupCall, context.Context) error, flags ...cli.Flag) *cli.Command {
		arguments, described := backupArguments(name)
		return &cli.Command{
			Name: name, Usage: usage, ArgsUsage: arguments, HideHelpCommand: true,
			Flags: append(flags, &cli.BoolFlag{Name: "quiet", Usage: "show no progress"}, &cli.BoolFlag{Name: "q", Hidden: true}),
			Action: func(cc *cli.Context) error {
				c := &backupCall{call: &call{command: &command{name: "backup " + name}, env: env}, cc: cc, vhosts: vhosts, server: server}
				if cc.NArg() != len(strings.Fields(arguments)) && !cc.Bool("from-data") {
					return &cliUsageError{fmt.Sprintf("backup %s takes %s; see warren backup %[1]s --help", name, described)}
				}
				if name == "rehearse" && !signal.Ignored(syscall.SIGHUP) { // also remove the temporary node when the terminal closes
					var stop context.CancelFunc
					cc.Context, stop = signal.NotifyContext(cc.Context, syscall.SIGHUP)
					defer stop()
				}
				return c.failure(run(c, cc.Context))
			},
		}
	}
	return &cli.Command{
		Name: "backup", Usage: "back up definitions and messages while the cluster runs, and restore them",
		Subcommands: []*cli.Command{
			sub("create", "add a backup to DIR; only messages that DIR lacks are copied", (*backupCall).create, slices.Concat(ofCluster, []cli.Flag{
				&cli.BoolFlag{Name: "from-data", Usage: "read the data directories of stopped nodes, named after DIR, instead of a cluster"},
				text("push", "then upload DIR's backups to this `URL`, such as s3://bucket/prefix"), encryptFlag(), roleFlag(),
			})...),
			sub("push", "upload the backups in DIR to URL, such as s3://bucket/prefix, and delete there what prune has removed", (*backupCall).push,
				encryptFlag(), roleFlag(), text("max-rate", "copy at most `BYTES` per second, such as 50MB")),
			sub("pull", "download the backups at URL into DIR, from which they can be restored", (*backupCall).pull,
				text("id", "only the backup with this `ID` (default: all)"), identityFlag(), roleFlag(),
				text("max-rate", "copy at most `BYTES` per second, such as 50MB")),
			sub("list", "list the backups in DIR or at URL", (*backupCall).list,
				text("id", "list the queues of the backup with this `ID`"), text("formatter", "table, pretty_table, json or csv"),
				identityFlag(), roleFlag()),
			sub("verify", "read all files in DIR or at URL, and check their checksums", (*backupCall).verify, roleFlag()),
			sub("rehearse", "prove that the newest backup works: restore it into a temporary node, and compare", (*backupCall).rehearse,
				text("id", "the `ID` of the backup (default: the newest)"),
				text("work-dir", "`DIR` for the temporary node's files (default: TMPDIR or /tmp)"),
				text("max-rate", "copy at most `BYTES` per second, such as 50MB")),
			sub("prune", "remove old backups from DIR", (*backupCall).prune,
				&cli.IntFlag{Name: "keep", Usage: "keep the newest `N` complete backups"},
				text("keep-for", "also keep the backups that are at most this `AGE` older than the newest, such as 30d"),
				&cli.BoolFlag{Name: "drop-lost-queues", Usage: "also remove the last backup of a queue that later ones lack"},
				text("drop-cluster", "remove all backups of the cluster with this `ID`")),
			sub("restore", "restore a backup into a running cluster", (*backupCall).restore, slices.Concat(ofCluster, []cli.Flag{
				text("id", "the `ID` of the backup (default: the newest)"),
				&cli.GenericFlag{Name: "queue", Usage: "only this `QUEUE`", Value: new(singleValueFlag)},
				text("to-queue", "restore the queue under this `NAME`"),
				text("if-not-empty", "`WHAT` to do with a queue that has messages: append, replace or skip (default: refuse the restore)"),
				text("map-node", "`OLD=NEW,…` replaces node names in policies"),
				&cli.BoolFlag{Name: "allow-overflow", Usage: "go on although other messages may be pushed over a length limit"},
				&cli.BoolFlag{Name: "reset-expiry", Usage: "with --queue: restore expired messages too; only the queue's message-ttl applies, from now on"},
				&cli.BoolFlag{Name: "forward-anyway", Usage: "start shovels and send due messages although the restore is not complete"},
				&cli.BoolFlag{Name: "start-shovels", Usage: "in another cluster, also start the shovels and federation links that take messages from other brokers"},
				&cli.BoolFlag{Name: "restore-rights", Usage: "in the same cluster, also bring back the users and permissions that were removed since the backup"},
				&cli.BoolFlag{Name: "dry-run", Usage: "read the backup, say what would be restored, and change nothing"},
			})...),
		},
	}
}

// backupArguments returns the arguments of a subcommand, as its help shows them and in words.
func backupArguments(name string) (arguments, described string) {
	switch name {
	case "push":
		return "DIR URL", "a directory and then a bucket's URL"
	case "pull":
		return "URL DIR", "a bucket's URL and then a directory"
	case "list", "verify":
		return "DIR|URL", "one directory, or a bucket's URL"
	}
	return "DIR", "one directory"
}

// failure gives an error its exit status.
func (c *backupCall) failure(err error) error {
	var usage *cliUsageError
	var unselectable *backup.SelectionError
	var notEmpty *backup.NotEmptyError
	var damage *archive.DamageError
	switch {
	case err == nil || errors.As(err, &usage):
		return err
	case errors.Is(err, archive.ErrURL):
		return &cliUsageError{err.Error()}
	case c.cc.Context.Err() != nil && c.cc.Command.Name != "create" && c.cc.Command.Name != "restore":
		return errorf(exitTempFail, "%s was interrupted; run it again", c.command.name)
	case c.cc.Context.Err() != nil:
		return errorf(exitTempFail, "%s was interrupted; the same command goes on where this one was", c.command.name)
	case errors.As(err, new(*offsite.StoreError)):
		return errorf(exitIOErr, "%v", err)
	case errors.Is(err, offsite.ErrIdentity), errors.Is(err, offsite.ErrPrefix), errors.Is(err, offsite.ErrNoBackup),
		errors.Is(err, archive.ErrOtherOrigin):
		return errorf(exitDataErr, "%v", err)
	case errors.Is(err, vfs.ErrLocked), errors.Is(err, context.DeadlineExceeded), admin.CodeOf(err) == admin.CodeTimeout:
		return errorf(exitTempFail, "%v", err)
	case errors.As(err, &unselectable), errors.As(err, &damage), errors.Is(err, archive.ErrFormat), errors.Is(err, archive.ErrNoBackups),
		errors.Is(err, archive.ErrNotDroppable):
		return errorf(exitDataErr, "%v", err)
	case errors.As(err, &notEmpty), errors.Is(err, rehearsal.ErrNoRoom):
		return errorf(exitUnavailable, "%v", err)
	// An unreachableError is left to describe, even if it wraps one of the next two errors.
	case errors.Is(err, backup.ErrConnection) && !errors.As(err, new(*unreachableError)):
		return errorf(exitUnavailable, "%v", err)
	case errors.Is(err, fs.ErrNotExist) && !errors.As(err, new(*unreachableError)):
		return errorf(exitDataErr, "%v", err)
	}
	return c.describe(err)
}

// addressFlags returns the flags for reaching a node on another machine.
func addressFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "address", Usage: "`HOST:PORT` of the node's inter-node listener"},
		&cli.StringFlag{Name: "cookie-file", Usage: "`FILE` with the cookie of the cluster"},
		&cli.StringFlag{Name: "tls-cacertfile", Usage: "PEM `FILE`, if the inter-node listener has TLS"},
		&cli.StringFlag{Name: "tls-certfile", Usage: "PEM `FILE`, likewise"}, &cli.StringFlag{Name: "tls-keyfile", Usage: "PEM `FILE`, likewise"},
	}
}

// dial returns a function that connects to the node that the command line names, or with the same cookie to other nodes of its cluster.
func (c *backupCall) dial() (backup.Dial, error) { return c.dialWith(c.connectionOptions()) }

// connectionOptions returns the given command line options that say which node to contact, and how.
func (c *backupCall) connectionOptions() map[string]string {
	way := map[string]string{}
	for _, name := range []string{"node", "address", "cookie-file", "tls-cacertfile", "tls-certfile", "tls-keyfile"} {
		if c.cc.IsSet(name) {
			way[name] = c.cc.String(name)
		}
	}
	return way
}

// dialWith is dial for the given connection options. The returned function connects to the node that they name if its node argument is
// empty.
func (c *backupCall) dialWith(way map[string]string) (backup.Dial, error) {
	c.text, c.assumedNode = way, ""
	if err := c.resolve(); err != nil {
		return nil, err
	}
	named := c.target()
	other := named
	if c.env.CookieFile != nil && c.env.Getenv(cookieVariable) == "" {
		other.CookieFile, _ = c.env.CookieFile(named) // on failure, the other nodes are reached through the named one
	}
	return func(ctx context.Context, node, address string) (backup.Connection, error) {
		t := named
		if node != "" {
			t = other
			t.Node, t.Address, t.Unnamed = node, address, false
		}
		client, err := c.env.Dial(ctx, t)
		if err != nil && !errors.As(err, new(*unreachableError)) {
			err = &unreachableError{Node: t.label(), Reasons: []string{err.Error()}}
		}
		return client, err
	}, nil
}

// meter returns the progress callback and the rate limit (--max-rate) of a transfer.
func (c *backupCall) meter(p *backupProgress) (m backup.Meter, err error) {
	m.Progress = p.show
	if c.cc.IsSet("max-rate") {
		if m.BytesPerSecond, err = config.ParseBytes(c.cc.String("max-rate")); err != nil {
			return m, &cliUsageError{fmt.Sprintf("--max-rate: %v", err)}
		}
	}
	return m, nil
}

// refuseEmptyFlags refuses flags with an empty value, as an unset variable in a script produces. An empty value would mean "all" or "the
// newest".
func (c *backupCall) refuseEmptyFlags(names ...string) error {
	for _, name := range names {
		if c.cc.IsSet(name) && c.cc.String(name) == "" {
			return &cliUsageError{fmt.Sprintf("--%s has an empty value", name)}
		}
	}
	return nil
}

func (c *backupCall) create(ctx context.Context) error {
	upload, err := c.prepareUpload()
	if err != nil {
		return err
	}
	if c.cc.Bool("from-data") {
		return c.createFromData(ctx, upload)
	}
	progress := c.showProgress("messages")
	o := backup.CreateOptions{VHosts: c.vhosts, Version: Version}
	if o.Meter, err = c.meter(progress); err != nil {
		return err
	}
	if o.Dial, err = c.dial(); err != nil {
		return err
	}
	dir, err := archive.OpenForWriting(c.cc.Args().First(), true) // true: a missing directory is created
	if err != nil {
		return err
	}
	defer dir.Close()
	o.Upload = func(ctx context.Context, b *archive.Backup) error {
		progress.end()
		return upload(ctx, dir, b)
	}
	created, err := backup.Create(ctx, dir, o)
	progress.end()
	if err != nil {
		return err
	}
	return c.sayCreatedAndUploaded(created)
}

// createFromData implements "backup create --from-data", which reads the data directories of stopped nodes instead of a running cluster.
func (c *backupCall) createFromData(ctx context.Context, upload uploadFunc) error {
	for _, name := range []string{"node", "max-rate", "address", "cookie-file", "tls-cacertfile", "tls-certfile", "tls-keyfile"} {
		if c.cc.IsSet(name) {
			return &cliUsageError{fmt.Sprintf("--%s is for a running cluster, and does not go with --from-data", name)}
		}
	}
	progress := c.showProgress("queues")
	o := cold.Options{VHosts: c.vhosts, Version: Version, Progress: progress.show}
	var others []string
	for _, path := range c.cc.Args().Slice() {
		if cold.IsDataDir(path) {
			o.DataDirs = append(o.DataDirs, path)
		} else {
			others = append(others, path)
		}
	}
	if len(others) != 1 || len(o.DataDirs) == 0 {
		return &cliUsageError{fmt.Sprintf("backup create DIR --from-data DATA_DIR... takes one directory for the backup, and data directories, "+
			"which have a file called node; data directories: %q, others: %q", o.DataDirs, others)}
	}
	dir, err := archive.OpenForWriting(others[0], true)
	if err != nil {
		return err
	}
	defer dir.Close()
	created, err := cold.Create(ctx, dir, o)
	progress.end()
	if err != nil {
		return err
	}
	created.UploadErr = upload(ctx, dir, created.Backup)
	return c.sayCreatedAndUploaded(created)
}

// list prints the backups in the directory or the bucket or, with --id, the queues of one backup.
func (c *backupCall) list(ctx context.Context) error {
	c.format = format.FormatTable
	if name := c.cc.String("formatter"); name != "" {
		var known bool
		c.format, known = format.Lookup(name)
		if !known {
			return &cliUsageError{fmt.Sprintf("the formatter %q is not supported; use table, pretty_table, json or csv", name)}
		}
	}
	if archive.IsURL(c.cc.Args().First()) {
		return c.listBucket(ctx)
	}
	if err := c.refuseBucketFlags("name one in the place of the directory", "identity", "use-role"); err != nil {
		return err
	}
	dir, err := archive.Open(c.cc.Args().First())
	if err != nil {
		return err
	}
	defer dir.Close()
	ids, err := dir.IDs()
	if err != nil {
		return err
	}
	if !c.cc.IsSet("id") {
		return c.listBackups(dir, ids)
	}
	if !slices.Contains(ids, c.cc.String("id")) {
		return errorf(exitDataErr, "%s has no backup %q", dir.Path(), c.cc.String("id"))
	}
	b, _, err := dir.Load(c.cc.String("id"))
	if err != nil {
		return err
	}
	return c.listQueues(b)
}

func (c *backupCall) verify(ctx context.Context) error {
	if archive.IsURL(c.cc.Args().First()) {
		return c.verifyBucket(ctx)
	}
	if err := c.refuseBucketFlags("name one in the place of the directory", "use-role"); err != nil {
		return err
	}
	dir, err := archive.Open(c.cc.Args().First())
	if err != nil {
		return err
	}
	defer dir.Close()
	progress := c.showProgress("MiB")
	found, err := dir.Verify(ctx, func(done, total int64) { progress.show(uint64(done>>20), uint64(total>>20)) })
	progress.end()
	if err != nil {
		return err
	}
	return c.sayVerified(dir, found)
}

func (c *backupCall) prune(context.Context) error {
	r := archive.Retention{Keep: c.cc.Int("keep"), DropLostQueues: c.cc.Bool("drop-lost-queues"), DropCluster: c.cc.String("drop-cluster")}
	if c.cc.IsSet("keep-for") {
		var err error
		if r.KeepFor, err = selection.ParseAge(c.cc.String("keep-for")); err != nil {
			return &cliUsageError{fmt.Sprintf("--keep-for: %v", err)}
		}
		if !c.cc.IsSet("keep") {
			r.Keep = 1
		}
	}
	if r.Keep < 1 {
		return &cliUsageError{"backup prune needs --keep N, with N of 1 or more, or --keep-for AGE"}
	}
	if err := c.refuseEmptyFlags("drop-cluster"); err != nil {
		return err
	}
	dir, err := archive.OpenForWriting(c.cc.Args().First(), false)
	if err != nil {
		return err
	}
	defer dir.Close()
	p, err := dir.PruneTo(r)
	if err != nil {
		return err
	}
	c.sayPruned(p)
	return nil
}

func (c *backupCall) restore(ctx context.Context) error {
	progress := c.showProgress("messages")
	o := backup.RestoreOptions{
		Selection:  backup.Selection{ID: c.cc.String("id"), VHosts: c.vhosts, Queue: c.cc.String("queue"), ToQueue: c.cc.String("to-queue")},
		IfNotEmpty: backup.IfNotEmpty(c.cc.String("if-not-empty")), DryRun: c.cc.Bool("dry-run"), OnWaiting: progress.waiting,
		AllowOverflow: c.cc.Bool("allow-overflow"),
		ResetExpiry:   c.cc.Bool("reset-expiry"),
		ForwardAnyway: c.cc.Bool("forward-anyway"),
		StartShovels:  c.cc.Bool("start-shovels"),
		RestoreRights: c.cc.Bool("restore-rights"),
		OnObstacle:    func(text string) { c.printInfo("Warning: %s", text) },
		OnChange:      func(text string) { c.printInfo("Note: %s", text) },
	}
	if !slices.Contains([]backup.IfNotEmpty{backup.Refuse, backup.Append, backup.Replace, backup.Skip}, o.IfNotEmpty) {
		return &cliUsageError{fmt.Sprintf("--if-not-empty is append, replace or skip, not %q", o.IfNotEmpty)}
	}
	err := c.refuseEmptyFlags("id", "queue", "to-queue")
	if err != nil {
		return err
	}
	if err := o.Normalise(); err != nil {
		return &cliUsageError{err.Error()}
	}
	if o.MapNodes, err = config.ParseNodeMap(c.cc.String("map-node")); err != nil {
		return &cliUsageError{fmt.Sprintf("--map-node: %v", err)}
	}
	if o.Meter, err = c.meter(progress); err != nil {
		return err
	}
	if o.Dial, err = c.dial(); err != nil {
		return err
	}
	dir, err := archive.Open(c.cc.Args().First())
	if err != nil {
		return err
	}
	defer dir.Close()
	var verdict error
	o.Report = func(restored *backup.RestoreResult) {
		progress.end()
		verdict = c.sayRestored(restored, o.DryRun)
	}
	if _, err := backup.Restore(ctx, dir, o); err != nil {
		progress.end()
		return err
	}
	return verdict
}
