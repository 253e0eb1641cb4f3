package command

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/urfave/cli/v2"

	"warren/ctl/server/launch"
)

// checkConfigCommand is "warren check-config".
func checkConfigCommand(env Env, run launch.Run) *cli.Command {
	return &cli.Command{
		Name:  "check-config",
		Usage: "read the configuration, certificates and definitions as a start would, without starting",
		Description: "It takes the options of 'warren server', listens nowhere and changes nothing, so the node may be running. " +
			"Run it as the node's user, since a file or directory that this user cannot read stops the start. " +
			"The exit status is 78 if the node would not start, if its metadata are damaged or missing, or if its certificate is not valid now.",
		Flags: nodeFlags(),
		Action: func(cc *cli.Context) error {
			if cc.Args().Present() {
				return &cliUsageError{fmt.Sprintf("check-config takes no arguments, found %q; name a file with --config", cc.Args().First())}
			}
			shown := slog.LevelInfo // the level of the notes on defaults, which the configuration's log level must not hide
			if cc.String("log-level") != "" {
				shown = slog.LevelWarn
			}
			s, err := offlineSettings(cc, env, shown)
			if err != nil {
				return err
			}
			if err := checkDataDir(&s, cc.String("data"), env); err != nil {
				return err
			}
			logDataNotes(s)
			s.Check = true // so that run only checks, and starts no node
			checkLogFiles(&s, env)
			ofCookie := readCookieOnly(&s, env)
			if err := errors.Join(ofCookie, run(cc.Context, s)); err != nil {
				return configError(err)
			}
			logSafeDefaults(s.Log, s.Config)
			if names := env.bitnami.Names(); len(names) > 0 {
				s.Log.Info("variables of Bitnami's image take effect; remove those that are not meant for the broker", "variables", strings.Join(names, ","))
			}
			files := cmp.Or(strings.Join(s.ConfigFiles, ", "), "none, so the defaults apply")
			print(env.Stdout, fmt.Sprintf("The configuration of %s is valid. Files read: %s\n", s.Node, files))
			if s.Config.LoadsDefinitions() {
				print(env.Stderr, "Not checked: the definitions against what other nodes hold and this data directory does not. "+
					"'rabbitmqctl import_definitions --dry-run' checks them against a running cluster.\n")
			}
			return nil
		},
	}
}

// nextStart implements launch.Config.NextStart: it reads the settings and the cookie that the node would use at its next start.
func nextStart(cc *cli.Context, env Env) (launch.Config, error) {
	s, _, err := serverSettings(cc, env)
	if err != nil {
		return s, err
	}
	err = readCookieOnly(&s, env)
	return s, err
}
