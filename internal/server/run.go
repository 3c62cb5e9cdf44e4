package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"syscall"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"limitd/cluster"
	"limitd/internal/config"
	"limitd/proc/timeslice"
)

// Options configures a node.
type Options struct {
	Config  config.Config
	Node    config.Node // this node's entry of the configuration
	Join    Join
	Lab     Lab
	Version string
	Log     *slog.Logger
	Level   *slog.LevelVar                  // of Log
	Reload  func() (config.Resolved, error) // reads the configuration again, on SIGHUP

	StatusLog    *slog.Logger // in JSON; needed with log.status_every
	FeatureLevel int          // see [cluster.Config]

	carried carried
}

// StopTime is the longest that an orderly stop waits for leadership and clients to move. A voter
// may then wait for up to two heartbeat timeouts for regional reports. With spares, cluster.Node.Retire comes first.
const StopTime = grace + drainTime

// FatalError is why a node stopped itself: continuing would have been unsafe.
type FatalError struct{ reason error }

func (e *FatalError) Error() string { return e.reason.Error() }
func (e *FatalError) Unwrap() error { return e.reason }

// Run runs a node until a signal, until it is no member any more, or until it
// must not go on.
func Run(ctx context.Context, o Options) error {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	defer signal.Stop(signals)
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	defer paceCollector()()
	if _, err := memlimit.Set(); err != nil { // after paceCollector, which would take it for the operator's GOMEMLIMIT
		o.Log.Debug("no cgroup memory limit was applied", "error", err)
	}
	if o.Config.Process.ShortTimeSlices {
		if err := timeslice.Shorten(); err != nil { // a node works for some microseconds at a time; bench/NOTES.md has what it does
			o.Log.Info("cannot shorten scheduler time slices; latency may rise on a busy machine", "err", err)
		}
	}

	if o.Lab.Profiles != "" {
		end, err := serveProfiles(o.Lab.Profiles)
		if err != nil {
			return fmt.Errorf("--profiles: %w", err)
		}
		defer end()
	}
	if !awaitOwnNames(ctx, signals, o) {
		return nil
	}
	for {
		err := runOnce(ctx, &o, signals, hangups)
		if _, again := err.(restart); !again {
			return err
		}
		if o.carried.Recover {
			recoverData(o)
		}
	}
}

// runOnce opens the node and runs it. If the error is a restart, it has prepared o for the next run.
func runOnce(ctx context.Context, o *Options, signals, hangups <-chan os.Signal) error {
	s, err := openServer(*o)
	for _, fatal := range []error{cluster.ErrVersion, cluster.ErrSuperseded, cluster.ErrRestoredTwice, errOwnCluster} {
		if errors.Is(err, fatal) {
			return &FatalError{err} // as if it had met that while it ran
		}
	}
	if err != nil {
		return err
	}
	done := make(chan struct{})
	defer close(done)
	defer s.endChores()
	go s.reloadOn(hangups, done, *o)
	go s.addMembers(o.carried.Joins)
	end := s.await(ctx, signals, s.stop)
	if r, ok := end.(restart); ok {
		*o, err = s.closeForRestart(*o, r.Restart)
	}
	return cmp.Or(err, end)
}

// await calls stop when it is time, and waits for it. Only a second signal interrupts that, even
// if the node was already stopping when the first came.
func (s *server) await(ctx context.Context, signals <-chan os.Signal, stop func() error) error {
	stopped := make(chan error, 1)
	begin := sync.OnceFunc(func() { go func() { stopped <- stop() }() })
	var gone removal
	signalled, cancelled, removed := false, ctx.Done(), s.removed
	restarts := s.restarts
	for {
		select {
		case <-cancelled:
		case sig := <-signals:
			if signalled {
				return fmt.Errorf("shutdown interrupted by a signal (%v)", sig)
			}
			signalled = true
			s.log.Info("stopping; a second signal stops immediately", "signal", sig.String())
		case gone = <-removed:
			s.log.Info("stopping after pending calls finish")
		case r := <-restarts:
			return restart{r}
		case err := <-s.failed:
			return s.abandon(err)
		case err := <-stopped:
			if err == nil {
				err = s.end(gone)
			}
			return err
		}
		cancelled, removed, restarts = nil, nil, nil
		begin()
	}
}

// abandon leaves everything as it is, except that clients are cut off: the state is
// not to be touched again, not even by an orderly close. A disk that hangs keeps what
// is left of the process, and its open connections with it, until it answers.
func (s *server) abandon(why error) error {
	s.closeFrontEnds()
	return why
}

func (s *server) closeFrontEnds() {
	s.resp.Close()
	s.http.drain(0)
	s.grpc.Drain(0)
}

// end is how an orderly stop is told, in the last line.
func (s *server) end(gone removal) error {
	switch {
	case gone.reason == nil:
		s.log.Info("stopped")
	case gone.asked:
		s.log.Info("stopped: this node has left the cluster as requested; to rejoin, start it with an empty data directory and --join")
	default:
		return &FatalError{gone.reason}
	}
	return nil
}

// Check reads the credentials that Run would, without opening the data or any port.
func Check(_ context.Context, o Options) error {
	s := newServer(o.Log)
	if err := s.openSettings(o); err != nil {
		return err
	}
	if _, err := s.openPeerTLS(o); err != nil {
		return err
	}
	o.Log.Info("the configuration is valid")
	return nil
}
