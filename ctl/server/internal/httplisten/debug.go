package httplisten

import (
	"errors"
	"net"
	"net/http"
	"net/http/pprof"
	"time"

	"warren/ctl/server/launch"
)

// ServeDebug serves Go's pprof profiles on the loopback address that the configuration names, if any.
func ServeDebug(cfg launch.Config) (stop func(), err error) {
	if cfg.Config.DebugListen == "" {
		return func() {}, nil
	}
	ln, err := net.Listen("tcp", cfg.Config.DebugListen)
	if err != nil {
		return nil, err
	}
	cfg.Log.Info("serving Go's profiles", "address", ln.Addr().String())
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 5 * time.Second}
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := server.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
			cfg.Log.Error("the debug listener ended", "error", err)
		}
	}()
	return func() { _ = server.Close(); <-done }, nil
}
