package command

import (
	"errors"
	"slices"

	"warren/ctl/bitnami"
	"warren/ctl/volume"
	"warren/dataplane/broker/config"
)

// withBitnami lets the variables and files of Bitnami's image stand in for RabbitMQ's. They count only in Warren's image: elsewhere, names
// such as RABBITMQ_PASSWORD belong to applications.
func withBitnami(env Env) Env {
	layout, inImage := volume.Of(env.Getenv)
	if !inImage {
		return env
	}
	env.bitnami, env.bitnamiFault = bitnami.Read(env.Getenv, "/", layout.BitnamiDir() != "")
	env.Getenv = env.bitnami.Getenv
	return env
}

// readWithBitnami is config.Read with the settings of Bitnami's variables below the files.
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
	// From where the first user may log in depends on the name and the password that the files and variables give together.
	access, warning := env.bitnami.Access(c)
	if len(access) == 0 {
		return c, warnings, nil
	}
	sources.Variables = append(sources.Variables, access...)
	c, warnings, err = config.Read(sources)
	if err == nil && warning != "" && slices.Contains(c.LoopbackUsers, c.DefaultUser) {
		warnings = append(warnings, config.Warning{File: "environment", Text: warning})
	}
	return c, warnings, err
}
