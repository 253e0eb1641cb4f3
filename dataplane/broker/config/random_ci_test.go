//go:build ci

package config

import "testing"

// What `rabbitmqctl environment` prints configures a node in the same way.
func TestSettingsOfRandomFiles(t *testing.T) {
	randomFiles(t, 150, func(_ []Setting, c *Config) { checkSettings(t, c) })
}

// A later line leaves nothing of an earlier one with the same key.
func TestLaterLineReplaces(t *testing.T) {
	for _, settings := range samples(t) {
		last := settings[len(settings)-1]
		if want, err := readAll(nil, fileOf(last)); err == nil {
			readsAs(t, want, nil, fileOf(Setting{last.Key, settings[0].Value}, last))
		}
	}
}
