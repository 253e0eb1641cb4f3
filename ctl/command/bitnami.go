package command

import (
	"errors"

	"warren/ctl/command/internal/bitnami"
	"warren/ctl/command/internal/volume"
	"warren/dataplane/broker/config"
)

// Warren's container image can replace Bitnami's image of RabbitMQ, which has its own environment variables and paths. This file applies
// them to the node's environment and configuration.

// withBitnami returns an Env in which the variables and files of Bitnami's image replace RabbitMQ's where those are unset. This applies
// only in Warren's container image, because elsewhere names such as RABBITMQ_PASSWORD belong to applications.
func withBitnami(env Env) Env {
	layout, inImage := volume.DetectLayout(env.Getenv)
	if !inImage {
		return env
	}
	env.bitnami, env.bitnamiFault = bitnami.Read(env.Getenv, "/", layout.BitnamiDir() != "")
	env.Getenv = env.bitnami.Getenv
	return env
}

// readWithBitnami is config.Read with the settings that Bitnami's variables imply. The configuration files take precedence over them.
func readWithBitnami(sources config.Sources, env Env) (*config.Config, []config.Warning, error) {
	var err error
	sources.Variables, err = env.bitnami.Settings()
	if err := errors.Join(env.bitnamiFault, err); err != nil {
		return nil, nil, err
	}
	c, warnings, err := config.Read(sources)
	if err != nil {
		return nil, nil, err
	}
	// The loopback_users key contains the first user's name, which is known only after a first read. So the configuration is read again.
	if access := env.bitnami.LoopbackUsersSetting(c); len(access) > 0 {
		sources.Variables = append(sources.Variables, access...)
		if c, warnings, err = config.Read(sources); err != nil {
			return nil, nil, err
		}
	}
	if warning := env.bitnami.PasswordWarning(c); warning != "" {
		warnings = append(warnings, config.Warning{File: "environment", Text: warning})
	}
	return c, warnings, nil
}
