package node

import (
	"context"
	"log/slog"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/redact"
)

func (a *adapter) environment(context.Context, admin.None) (out []admin.Setting, _ error) {
	c := *a.cfg.Config
	c.MemoryLimit, c.DiskFree = a.n.Alarms.Limits()
	c.LogLevel = a.cfg.LogLevel.Level()
	if !slices.ContainsFunc(a.cfg.OwnLogLevels, func(own *slog.LevelVar) bool { return own.Level() != c.LogLevel }) {
		c.Log = c.Log.WithoutOwnLevels()
	}
	for _, s := range c.Settings() {
		out = append(out, admin.Setting{Name: s.Key, Value: redact.Setting(s.Key, s.Value)})
	}
	return out, nil
}
