package logoutput

import (
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/broker/config"
)

func TestRotationByDate(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		settings := config.Default().Log
		settings.Date = "$D0"
		file, err := OpenFile(filepath.Join(dir, "a.log"), settings, nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		for range 3 {
			_, _ = io.WriteString(file, "a")
			_, _ = io.WriteString(file, "b")
			time.Sleep(24 * time.Hour)
		}
		if err := file.Close(); err != nil {
			t.Fatal(err)
		}
	})
	files, _ := filepath.Glob(dir + "/*")
	if len(files) != 3 {
		t.Errorf("three days gave the files %q", files)
	}
	for _, file := range files {
		if text, err := os.ReadFile(file); string(text) != "ab" {
			t.Errorf("%s has %q, %v", file, text, err)
		}
	}
}

func TestSyslogServerThatReadsNothingHoldsNobodyUp(t *testing.T) {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	settings := config.Default().Log.Syslog
	settings.Transport, settings.Port = "tcp", uint16(listener.Addr().(*net.TCPAddr).Port)
	reports, report := io.Pipe()
	s := OpenSyslog(settings, "box", slog.New(slog.NewTextHandler(report, nil)))
	log := slog.New(s.Handler(func(w io.Writer) slog.Handler { return slog.NewTextHandler(w, nil) }))
	for range 5 * syslogBacklog {
		log.Info(strings.Repeat("x", syslogLine))
	}
	line := make([]byte, 1000)
	if n, _ := reports.Read(line); !strings.Contains(string(line[:n]), "did not reach the syslog server") {
		t.Errorf("the report is %q", line[:n])
	}
	_ = listener.Close() // which resets the connection
	_ = s.Close()
}
