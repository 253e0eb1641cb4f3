package command

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"warren/ctl/server/launch"
	"warren/dataplane/base/logs/logcategory"
)

// logWith starts a node that only logs, and returns its standard error.
func logWith(t *testing.T, dir, conf string, write func(*slog.Logger)) string {
	t.Helper()
	file := filepath.Join(dir, "warren.conf")
	if err := os.WriteFile(file, []byte(conf), 0o600); err != nil {
		t.Fatal(err)
	}
	server := func(_ context.Context, s launch.Config) error {
		write(s.Log)
		return nil
	}
	r := terminal(t, map[string]string{"XDG_RUNTIME_DIR": dir}, server,
		"server", "--node", "a@b", "--data", filepath.Join(dir, "data"), "--config", file)
	if r.status != exitOK {
		t.Fatalf("%+v", r)
	}
	return r.stderr
}

func contentOf(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestLevelsOfOutputsAndCategories(t *testing.T) {
	dir := t.TempDir()
	console := logWith(t, dir, "log.dir = "+dir+`
log.level = warning
log.file.level = info
log.queue.level = debug
log.connection.level = error
log.ra.file = own.log
log.federation.file = own.log`, func(log *slog.Logger) {
		log.Debug("line0")
		log.Info("line1")
		log.Warn("line2")
		logcategory.Queue.Of(log).With("queue", "q").Debug("line3")
		logcategory.Connection.Of(log).Warn("line4")
		logcategory.Connection.Of(log).Warn("line5", logcategory.Channel.Attr())
		logcategory.Raft.Of(log).Warn("line6")
		logcategory.Raft.Of(log).Info("line7")
		logcategory.Federation.Of(log).Error("line8")
	})
	for want, text := range map[string]string{
		"line2 line3 line5": console, "line1 line2 line3 line5": contentOf(t, dir+"/a@b.log"), "line6 line8": contentOf(t, dir+"/own.log"),
	} {
		got := strings.Join(regexp.MustCompile(`line\d`).FindAllString(text, -1), " ")
		if got != want || strings.Contains(text, "category") {
			t.Errorf("want %s in\n%s", want, text)
		}
	}
}

func TestMessageOfTheDay(t *testing.T) {
	dir := t.TempDir()
	conf := "motd_file = " + dir + "/motd"
	if got := logWith(t, dir, conf, func(*slog.Logger) {}); !strings.Contains(got, "cannot read motd_file") {
		t.Errorf("without the file: %s", got)
	}
	if err := os.WriteFile(dir+"/motd", []byte("Production.\nAsk first.\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := logWith(t, dir, conf, func(*slog.Logger) {}); !strings.Contains(got, `text="Production.\nAsk first."`) {
		t.Errorf("with the file: %s", got)
	}
}

func TestRotationThatFellDueWhileTheNodeWasDown(t *testing.T) {
	dir := t.TempDir()
	conf := "log.dir = " + dir + "\nlog.file.rotation.date = $D0\nlog.file.rotation.compress = true"
	logWith(t, dir, conf, func(log *slog.Logger) { log.Info("earlier") })
	then := time.Now().Add(-48 * time.Hour)
	if err := os.Chtimes(dir+"/a@b.log", then, then); err != nil {
		t.Fatal(err)
	}
	logWith(t, dir, conf, func(log *slog.Logger) { log.Info("later") })
	if text := contentOf(t, dir+"/a@b.log"); strings.Contains(text, "earlier") || !strings.Contains(text, "later") {
		t.Errorf("the file has %s", text)
	}
	if old, _ := filepath.Glob(dir + "/a@b-*.log.gz"); len(old) == 0 {
		t.Error("there is no compressed older file")
	}
}

func TestSyslog(t *testing.T) {
	write := func(log *slog.Logger) {
		log.Info("quiet")
		log.With("queue", "q").Error("loud")
	}
	conf := func(address net.Addr) string {
		_, port, _ := net.SplitHostPort(address.String())
		return "log.syslog = true\nlog.syslog.level = error\nlog.syslog.ip = 127.0.0.1\nlog.syslog.port = " + port + "\n"
	}
	udp, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	logWith(t, t.TempDir(), conf(udp.LocalAddr()), write)
	_ = udp.SetDeadline(time.Now().Add(time.Minute))
	packet := make([]byte, 1000)
	n, _, err := udp.ReadFrom(packet)
	if !regexp.MustCompile(`^<27>\w{3} .\d [\d:]{8} box rabbitmq\[\d+\]: .*msg=loud queue=q$`).Match(packet[:n]) {
		t.Errorf("over UDP: %q, %v", packet[:n], err)
	}

	tcp, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer tcp.Close()
	logWith(t, t.TempDir(), conf(tcp.Addr())+
		"log.syslog.transport = tcp\nlog.syslog.protocol = rfc5424\nlog.syslog.facility = local0\nlog.syslog.identity = bus", write)
	_ = tcp.SetDeadline(time.Now().Add(time.Minute))
	conn, err := tcp.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	text, err := io.ReadAll(conn)
	length, message, _ := strings.Cut(string(text), " ")
	if length != fmt.Sprint(len(message)) || !regexp.MustCompile(`^<131>1 \S+ box bus \d+ - - .*msg=loud queue=q$`).MatchString(message) {
		t.Errorf("over TCP: %q, %v", text, err)
	}
}
