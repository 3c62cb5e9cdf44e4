package sim

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"net"
	"time"

	protocol "limitd/internal/proxy/link"
)

// proxySession stands in for limitd proxy, which needs real sockets. It speaks the same protocol to
// the nodes, for a client that sends one command at a time. It changes nodes at random, and loses and
// delays copies as askAsProxy does.
type proxySession struct {
	w     *world
	rng   *rand.Rand
	async bool

	slot           [16]byte
	number         uint64
	session, queue []byte // as the last node has described them

	node net.Conn // nil: none
	in   *protocol.Reader
}

// dialProxy returns a connection that outlives the failure of a node.
func (w *world) dialProxy(rng *rand.Rand, async bool) (net.Conn, error) {
	s := &proxySession{w: w, rng: rand.New(rand.NewPCG(rng.Uint64(), 0)), async: async, slot: newSlot(rng)}
	client, server := net.Pipe()
	w.running.Go(func() { s.serve(server) })
	return client, nil
}

func (s *proxySession) serve(client net.Conn) {
	defer client.Close()
	defer s.leave()
	for {
		command := make([]byte, 4096)
		n, err := client.Read(command)
		if err != nil {
			return
		}
		reply, err := s.deliver(command[:n])
		if err != nil {
			return
		}
		if !reply.KeepsQueue {
			s.queue = nil
		}
		s.session, s.queue = reply.Session, append(s.queue, reply.Queue...)
		s.announce(command[:n])
		if _, err := client.Write(reply.Replies); err != nil {
			return
		}
	}
}

var errNoAnswer = errors.New("no node has answered")

// deliver sends copies of a command until one is answered.
func (s *proxySession) deliver(command []byte) (*protocol.Reply, error) {
	s.number++
	q := protocol.Request{Slot: s.slot, Number: s.number, Commands: command}
	if s.rng.IntN(4) == 0 {
		s.leave()
	}
	for deadline := time.Now().Add(proxyTimeout); time.Now().Before(deadline); time.Sleep(between(s.rng, 0, proxyPause)) {
		if s.node == nil && s.connect(deadline) != nil {
			s.leave()
			continue
		}
		s.node.SetDeadline(deadline)
		if q.Flags == 0 && s.rng.IntN(10) == 0 {
			defer s.holdBack(q)()
			q.Flags = protocol.Again
			continue
		}
		reply, err := exchange(s.node, s.in, q)
		switch {
		case err != nil, reply.Outcome == protocol.InDoubt, s.rng.IntN(10) == 0:
			q.Flags = protocol.Again
		case reply.Outcome != protocol.Undecided:
			return reply, nil
		}
		s.leave()
	}
	return nil, errNoAnswer
}

// holdBack leaves the node, and returns a function that has the request arrive there after all.
func (s *proxySession) holdBack(q protocol.Request) (release func()) {
	node, in := s.node, s.in
	s.node = nil
	return func() {
		s.w.later(func() {
			defer node.Close()
			node.SetDeadline(time.Now().Add(proxyTimeout))
			exchange(node, in, q)
		})
	}
}

func exchange(node net.Conn, in *protocol.Reader, q protocol.Request) (*protocol.Reply, error) {
	if _, err := node.Write(q.Append(nil)); err != nil {
		return nil, err
	}
	reply, room := new(protocol.Reply), func(int) bool { return true }
	err := in.Reply(reply, room)
	if err == protocol.ErrWaiting {
		err = in.Reply(reply, room)
	}
	return reply, err
}

// connect restores the session at a random node.
func (s *proxySession) connect(deadline time.Time) (err error) {
	if s.node, err = s.w.dial(s.rng, s.async); err != nil {
		return err
	}
	s.in = protocol.NewReader(s.node)
	if len(s.session) == 0 {
		return nil
	}
	s.node.SetDeadline(deadline)
	if _, err := s.node.Write(protocol.AppendResume(nil, s.session, s.queue)); err != nil {
		return err
	}
	return s.in.OK()
}

func (s *proxySession) leave() {
	if s.node != nil {
		s.node.Close()
		s.node = nil
	}
}

// moment is a place between two commands of a session, at which a fault kills the leader.
type moment struct {
	name  string
	after string // a part of the command before it
	async bool
}

var moments = [...]moment{
	{"inside MULTI", "\nDECRBY\r", false},
	{"between WATCH and EXEC", "\nWATCH\r", false},
	{"before WAIT", "\nINCR\r", true},
}

func (m moment) count() string { return "leaders killed " + m.name }

// announce tells a fault that waits for it that a command has been answered.
func (s *proxySession) announce(command []byte) {
	for i, m := range moments {
		if s.async == m.async && bytes.Contains(command, []byte(m.after)) {
			select {
			case s.w.reached[i] <- struct{}{}:
			default:
			}
		}
	}
}

// momentFaults returns a fault for each moment.
func (w *world) momentFaults() (all []fault) {
	for i, at := range moments {
		all = append(all, fault{"kill " + at.name, 3, func(w *world, rng *rand.Rand) func() {
			power := rng.IntN(2) == 0
			select {
			case <-w.reached[i]:
			case <-time.After(5 * time.Second):
				return nil
			}
			m := w.leader()
			if m == nil {
				return nil
			}
			w.count(at.count(), 1)
			return w.kill(power, m)
		}})
		w.reached[i] = make(chan struct{})
	}
	return all
}
