package command

import (
	"context"
	"errors"
	"log/slog"
	"os"

	"warren/ctl/backup"
	"warren/ctl/backup/archive"
	"warren/ctl/command/internal/rehearsal"
)

// rehearse implements "warren backup rehearse". It proves that a backup works by restoring it into a temporary node inside this process,
// and removes that node afterwards.
func (c *backupCall) rehearse(ctx context.Context) (err error) {
	if err := c.refuseEmptyFlags("id", "work-dir"); err != nil {
		return err
	}
	if c.server == nil {
		return errorf(exitSoftware, "this program cannot run a node; use warren")
	}
	progress := c.showProgress("messages")
	o := backup.RehearseOptions{ID: c.cc.String("id")}
	o.Warn = func(text string) { c.printInfo("Warning: %s", text) }
	if o.Meter, err = c.meter(progress); err != nil {
		return err
	}
	dir, err := archive.Open(c.cc.Args().First())
	if err != nil {
		return err
	}
	defer dir.Close()
	var node *rehearsal.Node
	o.Start = func(ctx context.Context, b *archive.Backup) (_ backup.Dial, err error) {
		node, err = c.startTemporaryNode(ctx, b)
		return func(ctx context.Context, _, _ string) (backup.Connection, error) { return node.Dial(ctx) }, err
	}
	restored, err := backup.Rehearse(ctx, dir, o)
	progress.end()
	if node != nil {
		err = errors.Join(err, node.Close())
	}
	if err != nil {
		return err
	}
	return c.sayRehearsed(restored)
}

// startTemporaryNode starts the temporary node, after checking that the disk has room for b.
func (c *backupCall) startTemporaryNode(ctx context.Context, b *archive.Backup) (*rehearsal.Node, error) {
	parent := os.TempDir()
	if c.cc.IsSet("work-dir") {
		parent = c.cc.String("work-dir")
	}
	return rehearsal.Start(ctx, rehearsal.Options{
		Run: c.server, Parent: parent, Bytes: b.Bytes(), Version: Version,
		Log: slog.NewTextHandler(c.env.Stderr, &slog.HandlerOptions{Level: slog.LevelError}),
	})
}
