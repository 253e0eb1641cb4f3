package command

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren/ctl/backup"
	"warren/ctl/backup/archive"
	"warren/ctl/backup/offsite"
)

// This file has the parts of "warren backup" that work with a bucket: push, pull, create --push, and list and verify of a URL.

func roleFlag() cli.Flag {
	return &cli.BoolFlag{Name: "use-role", Usage: "reach the bucket with the cloud's role for this machine or pod, instead of AWS_ACCESS_KEY_ID"}
}

func encryptFlag() cli.Flag {
	return &cli.GenericFlag{
		Name: "encrypt-to", Usage: "encrypt uploads to the public keys of age in this `FILE`, or to this key; may be repeated", Value: new(repeatedFlag),
	}
}

func identityFlag() cli.Flag {
	return &cli.StringFlag{Name: "identity", Usage: "`FILE` with the secret key of age that decrypts the bucket's backups"}
}

// refuseBucketFlags refuses the flags that have no effect in a command that uses no bucket. remedy says how to name one.
func (c *backupCall) refuseBucketFlags(remedy string, names ...string) error {
	for _, name := range names {
		if c.cc.IsSet(name) {
			return &cliUsageError{fmt.Sprintf("--%s is for a bucket; %s", name, remedy)}
		}
	}
	return nil
}

func (c *backupCall) openBucket(url string) (*offsite.Bucket, error) {
	bucket, err := offsite.Open(url, offsite.Settings{Getenv: c.env.Getenv, UseRole: c.cc.Bool("use-role")})
	if err != nil {
		return nil, &cliUsageError{err.Error()}
	}
	return bucket, nil
}

// withInventory calls use with the contents of the bucket that the first argument names.
func (c *backupCall) withInventory(ctx context.Context, use func(*offsite.Inventory) error) error {
	bucket, err := c.openBucket(c.cc.Args().First())
	if err != nil {
		return err
	}
	defer bucket.Close()
	in, err := bucket.Inventory(ctx)
	if err != nil {
		return err
	}
	return use(in)
}

func (c *backupCall) identities() (offsite.Identities, error) {
	if err := c.refuseEmptyFlags("identity"); err != nil || !c.cc.IsSet("identity") {
		return nil, err
	}
	identities, err := offsite.ReadIdentities(c.cc.String("identity"))
	if err != nil {
		return nil, errorf(exitDataErr, "--identity: %v", err)
	}
	return identities, nil
}

// pushFunc uploads a directory's backups, and prints what it has done.
type pushFunc func(context.Context, *archive.Dir) (*offsite.PushResult, error)

// preparePush checks the options of a push to url, without making a request.
func (c *backupCall) preparePush(url string) (pushFunc, error) {
	bucket, err := c.openBucket(url)
	if err != nil {
		return nil, err
	}
	progress := c.showProgress("MiB")
	o := offsite.PushOptions{OnFirstClearPush: func() {
		c.printInfo("Note: these backups are not encrypted, so whoever can read %s can read all messages, and the passwords of shovels "+
			"and federation links. To prevent that, push to a new prefix with --encrypt-to", bucket)
	}}
	sources := *c.cc.Generic("encrypt-to").(*repeatedFlag)
	if slices.Contains(sources, "") {
		return nil, &cliUsageError{"--encrypt-to has an empty value"}
	}
	if o.Recipients, err = offsite.ReadRecipients(sources...); err != nil {
		return nil, errorf(exitDataErr, "--encrypt-to: %v", err)
	}
	if o.Meter, err = c.meter(progress); err != nil {
		return nil, err
	}
	return func(ctx context.Context, dir *archive.Dir) (*offsite.PushResult, error) {
		defer bucket.Close()
		pushed, err := offsite.Push(ctx, dir, bucket, o)
		progress.end()
		if err == nil {
			c.sayPushed(bucket, pushed)
		}
		return pushed, err
	}, nil
}

func (c *backupCall) push(ctx context.Context) error {
	push, err := c.preparePush(c.cc.Args().Get(1))
	if err != nil {
		return err
	}
	dir, err := archive.Open(c.cc.Args().First())
	if err != nil {
		return err
	}
	defer dir.Close()
	pushed, err := push(ctx, dir)
	if err == nil && len(pushed.Failed) > 0 {
		return errorf(exitDataErr, "%d backups could not be uploaded", len(pushed.Failed))
	}
	return err
}

// uploadFunc is the step that "create" takes after a backup. Only that backup decides whether the step has succeeded.
type uploadFunc func(context.Context, *archive.Dir, *archive.Backup) error

// prepareUpload returns the upload that --push asks for, or a step that does nothing.
func (c *backupCall) prepareUpload() (uploadFunc, error) {
	if !c.cc.IsSet("push") {
		nothing := func(context.Context, *archive.Dir, *archive.Backup) error { return nil }
		return nothing, c.refuseBucketFlags("add --push s3://BUCKET/PREFIX. The directory itself is never encrypted", "encrypt-to", "use-role")
	}
	push, err := c.preparePush(c.cc.String("push"))
	return func(ctx context.Context, dir *archive.Dir, b *archive.Backup) error {
		pushed, err := push(ctx, dir)
		if err != nil {
			return err
		}
		return pushed.Failed[b.ID]
	}, err
}

// sayCreatedAndUploaded is sayCreated, and also fails if the upload has failed. The status exitIOErr tells a script that the directory
// has a new complete backup.
func (c *backupCall) sayCreatedAndUploaded(b *backup.CreateResult) error {
	partial := c.sayCreated(b)
	if b.UploadErr == nil {
		return partial
	}
	failed := errorf(exitIOErr, "backup %s is in the directory, but not in the bucket: %v\n"+
		"warren backup push, or the next create --push, uploads it", b.ID, b.UploadErr)
	if partial == nil {
		return failed
	}
	print(c.env.Stderr, failed.Error()+"\n")
	return partial
}

func (c *backupCall) sayPushed(bucket *offsite.Bucket, r *offsite.PushResult) {
	for _, id := range slices.Sorted(maps.Keys(r.Failed)) {
		print(c.env.Stderr, fmt.Sprintf("Warning: backup %s is not uploaded: %v\n", id, r.Failed[id]))
	}
	if r.NotDeleted != nil {
		print(c.env.Stderr, fmt.Sprintf("Warning: pruned backups remain in %s: %v\n", bucket, r.NotDeleted))
	}
	if n := len(r.Unknown); n > 0 {
		c.printInfo("Note: %d backups in the bucket are not from this directory, the newest is %s. They stay until you add their IDs to "+
			"the directory's file PRUNED, or pull and prune them", n, r.Unknown[n-1])
	}
	for _, id := range r.Deleted {
		c.printInfo("Deleted the pruned backup %s from the bucket", id)
	}
	c.printInfo("%s has %d backups of this directory; uploaded %s in %d objects", bucket, r.Backups, sizeText(r.Bytes), r.Objects)
}

func (c *backupCall) pull(ctx context.Context) (err error) {
	if err := c.refuseEmptyFlags("id"); err != nil {
		return err
	}
	progress := c.showProgress("MiB")
	o := offsite.PullOptions{ID: c.cc.String("id")}
	if o.Identities, err = c.identities(); err != nil {
		return err
	}
	if o.Meter, err = c.meter(progress); err != nil {
		return err
	}
	return c.withInventory(ctx, func(in *offsite.Inventory) error {
		if err := in.RequireBackups(); err != nil { // before a directory is created in vain
			return err
		}
		dir, err := archive.OpenForWriting(c.cc.Args().Get(1), true)
		if err != nil {
			return err
		}
		defer dir.Close()
		pulled, err := offsite.Pull(ctx, in, dir, o)
		progress.end()
		if err != nil {
			return err
		}
		return c.sayPulled(dir, pulled)
	})
}

// sayPulled prints the result of "backup pull", and fails if objects are damaged.
func (c *backupCall) sayPulled(dir *archive.Dir, r *offsite.PullResult) error {
	if c.cc.IsSet("identity") && !r.Encrypted && len(r.IDs) > 0 {
		c.printInfo("Note: the backups in the bucket are not encrypted, so --identity has no effect")
	}
	c.printInfo("%s has %d backups of the bucket; downloaded %s in %d data files", dir.Path(), len(r.IDs), sizeText(r.Bytes), r.Files)
	if len(r.Damaged) > 0 {
		return errorf(exitDataErr, "%v\nAll else was downloaded and can be restored; warren backup verify %s says which messages are lost",
			errors.Join(r.Damaged...), dir.Path())
	}
	return nil
}

// listBucket prints the backups in a bucket or, with --id, the queues of one backup.
func (c *backupCall) listBucket(ctx context.Context) error {
	if c.cc.IsSet("identity") && !c.cc.IsSet("id") {
		return &cliUsageError{"--identity is needed only with --id; the list of backups is not encrypted"}
	}
	identities, err := c.identities()
	if err != nil {
		return err
	}
	return c.withInventory(ctx, func(in *offsite.Inventory) error {
		if !c.cc.IsSet("id") {
			return c.listInventory(in)
		}
		m, err := in.Manifest(ctx, c.cc.String("id"), identities)
		if err != nil {
			return err
		}
		return c.listQueues(m.Backup)
	})
}

// listInventory is listBackups for a bucket.
func (c *backupCall) listInventory(in *offsite.Inventory) error {
	if err := in.RequireBackups(); err != nil {
		return err
	}
	rows := c.rows(backupColumns(), true)
	var unreadable error
	var notes string
	for _, id := range in.IDs {
		list, damage := in.Lists[id], in.Damage(id)
		if list == nil {
			unreadable = errors.Join(unreadable, fmt.Errorf("backup %s cannot be described, but may still be pulled: %w", id, damage[0]))
			continue
		}
		status := completeness(list.Complete)
		if len(damage) > 0 {
			status = "damaged"
			notes += fmt.Sprintf("Backup %s is damaged: %v; warren backup verify names all such objects\n", id, damage[0])
		}
		row := []any{id, list.Finished.Format(time.RFC3339), status, list.ClusterName, vhostsText(list.VHosts), list.Queues, list.Messages}
		if err := rows.Row(row); err != nil {
			return err
		}
	}
	if err := rows.Close(); err != nil {
		return err
	}
	for _, id := range in.Unfinished {
		notes += fmt.Sprintf("The upload or the deletion of backup %s is running or was interrupted; the next push goes on with it\n", id)
	}
	print(c.env.Stderr, notes)
	return unreadable
}

func (c *backupCall) verifyBucket(ctx context.Context) error {
	progress := c.showProgress("MiB")
	return c.withInventory(ctx, func(in *offsite.Inventory) error {
		found, err := offsite.Verify(ctx, in, progress.show)
		progress.end()
		if err != nil {
			return err
		}
		for _, id := range found.SingleManifest {
			c.printInfo("Note: backup %s has only one of its two manifests; the next push adds the other", id)
		}
		var lines []string
		for _, id := range slices.Sorted(maps.Keys(found.Damaged)) {
			for _, err := range found.Damaged[id] {
				lines = append(lines, fmt.Sprintf("backup %s: %v", id, err))
			}
		}
		if len(lines) > 0 {
			return errorf(exitDataErr, "%s\nDelete the damaged objects; the next push then uploads all that are missing, if the directory "+
				"still has them. Check that no rule of the bucket expires objects", strings.Join(lines, "\n"))
		}
		c.printInfo("No damage in %d backups and %d objects of %s", len(in.IDs), found.Objects, sizeText(found.Bytes))
		return nil
	})
}
