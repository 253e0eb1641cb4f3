package command

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/dataplane/base/info"
	"warren/metadata/state"
)

// Commands about users.

func userCommands() []command {
	return []command{
		addUserCommand(), authenticateUserCommand(), changePasswordCommand(), clearPasswordCommand(), deleteUserCommand(),
		listUsersCommand(), setUserTagsCommand(), hashPasswordCommand(),
	}
}

// hashPasswordCommand returns the command that hashes a password for a definitions file, without asking a node. RabbitMQ has it from 3.12
// on.
func hashPasswordCommand() command {
	return command{
		name: "hash_password", tools: []string{toolCtl}, group: "Users", summary: "Prints the hash of a password, for definitions files", usage: "<cleartext_password>",
		details: []string{"<cleartext_password>", "the plaintext password to hash; read from standard input if it is left out"}, most: 1,
		banner: line(func(*call) string { return "Will hash password ..." }),
		run: func(_ context.Context, c *call) error {
			password, err := c.password(0)
			if err != nil {
				return err
			}
			var salt [4]byte
			_, _ = rand.Read(salt[:]) // never fails (crypto/rand)
			return c.message(base64.StdEncoding.EncodeToString(state.HashPassword(salt, password)))
		},
	}
}

func userName() []string { return []string{"<username>", "name of the user"} }

func addUserCommand() command {
	return command{
		name: "add_user", tools: []string{toolCtl}, group: "Users",
		summary: "Creates a user without permissions",
		usage:   "<username> <password>",
		flags:   []flag{{"pre-hashed-password", 0, flagBool}},
		details: []string{
			"--pre-hashed-password", "the password is a hash, as hash_password prints it",
			"<username>", "name of the user",
			"<password>", "the password; an empty one disables login by password; " +
				"read from standard input if it is left out",
		},
		guides: []string{"access-control"}, least: 1, most: 2, running: true,
		check: func(c *call) error {
			if c.args[0] == "" {
				return &usageError{status: exitDataErr, text: "Bad argument: user cannot be an empty string"}
			}
			return nil
		},
		banner: named(`Adding user "%s" ...`),
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			password, err := c.password(1)
			if err != nil {
				return err
			}
			if !c.set["pre-hashed-password"] {
				err = admin.AddUser.Do(ctx, node, admin.Credentials{Name: c.args[0], Password: password})
			} else if _, err = base64.StdEncoding.DecodeString(password); err != nil {
				return errorf(exitDataErr, "Could not Base64 decode provided password hash value")
			} else {
				err = addHashedUser(ctx, node, c.args[0], password)
			}
			exists, asJSON := admin.CodeOf(err) == admin.CodeAlreadyExists, c.format == format.FormatJSON
			switch {
			case exists && asJSON:
				return c.failure(exitUnavailable, "User "+c.args[0]+" already exists", nil)
			case exists:
				return errorf(exitSoftware, "User \"%s\" already exists", c.args[0])
			case err != nil, !asJSON && (c.set["quiet"] || c.set["silent"] || c.format.Machine()):
				return err
			}
			return c.answer("Done. Don't forget to grant the user permissions to some virtual hosts! "+
				"See 'rabbitmqctl help set_permissions' to learn more.", fields{"status": "ok"})
		}),
	}
}

func authenticateUserCommand() command {
	return command{
		name: "authenticate_user", tools: []string{toolCtl}, group: "Users",
		summary: "Checks a user's password",
		usage:   "<username> <password>", guides: []string{"access-control"}, least: 1, most: 2, running: true,
		details: userName(),
		banner:  named(`Authenticating user "%s" ...`),
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			password, err := c.password(1)
			if err != nil {
				return err
			}
			err = admin.Authenticate.Do(ctx, node, admin.Credentials{Name: c.args[0], Password: password})
			var denied *admin.Error
			if errors.As(err, &denied) && denied.Code == admin.CodeDenied {
				return errorf(exitDataErr, "Error: failed to authenticate user \"%s\"\n%s", c.args[0], denied.Text)
			} else if err != nil {
				return err
			}
			return c.message("Success")
		}),
	}
}

func changePasswordCommand() command {
	return command{
		name: "change_password", tools: []string{toolCtl}, group: "Users", summary: "Changes a user's password",
		usage: "<username> <password>", guides: []string{"access-control"}, least: 1, most: 2, running: true,
		details: userName(),
		banner:  named(`Changing password for user "%s" ...`),
		run: change(func(ctx context.Context, c *call, node Client) error {
			password, err := c.password(1)
			if err != nil {
				return err
			}
			return admin.ChangePassword.Do(ctx, node, admin.Credentials{Name: c.args[0], Password: password})
		}),
	}
}

func clearPasswordCommand() command {
	return command{
		name: "clear_password", reviewed: true, tools: []string{toolCtl}, group: "Users",
		summary: "Removes a user's password; the user can no longer log in with one",
		usage:   "<username>", guides: []string{"access-control"}, least: 1, most: 1, running: true,
		details: userName(),
		banner:  named(`Clearing password for user "%s" ...`),
		run: change(func(ctx context.Context, c *call, node Client) error {
			return noUserAsTerm(admin.ClearPassword.Do(ctx, node, admin.ObjectName{Name: c.args[0]}))
		}),
	}
}

func deleteUserCommand() command {
	return command{
		name: "delete_user", reviewed: true, tools: []string{toolCtl}, group: "Users",
		summary: "Removes a user and closes the user's connections",
		usage:   "<username>", guides: []string{"access-control"}, least: 1, most: 1, running: true,
		details: userName(),
		banner:  named(`Deleting user "%s" ...`),
		run: change(func(ctx context.Context, c *call, node Client) error {
			return admin.DeleteUser.Do(ctx, node, admin.ObjectName{Name: c.args[0]})
		}),
	}
}

func setUserTagsCommand() command {
	return command{
		name: "set_user_tags", reviewed: true, tools: []string{toolCtl}, group: "Users", summary: "Sets user tags",
		usage:   "<username> <tag> [...]",
		details: []string{"<username>", "name of the user", "<tags>", "tags, one argument each"},
		guides:  []string{"management", "access-control"}, least: 1, most: anyNumber, running: true,
		banner: line(func(c *call) string {
			return fmt.Sprintf(`Setting tags for user "%s" to %s ...`, c.args[0], bracketed(c.args[1:]))
		}),
		run: change(func(ctx context.Context, c *call, node Client) error {
			return admin.SetUserTags.Do(ctx, node, info.User{Name: c.args[0], Tags: c.args[1:]})
		}),
	}
}

func listUsersCommand() command {
	return command{
		name: "list_users", tools: readOnlyTools(), group: "Users",
		summary: "Shows the users and their tags",
		usage:   "[--no-table-headers] [--timeout <timeout>]",
		guides:  []string{"access-control"},
		running: true,
		banner:  func(*call) []string { return []string{"Listing users ..."} },
		run: withClient(func(ctx context.Context, c *call, node Client) error {
			all, err := admin.ListUsers.All(ctx, node, admin.ObjectName{})
			if err != nil {
				return err
			}
			return table(c, all, knownColumn("user", func(u info.User) any { return u.Name }),
				knownColumn("tags", func(u info.User) any { return textList(u.Tags) }))
		}),
	}
}
