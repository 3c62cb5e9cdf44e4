// Package farlink simulates distance by delaying all bytes of a connection.
package farlink

import (
	"net"
	"sync"
	"time"
)

const (
	chunkBytes = 32 << 10
	inFlight   = 1024 // chunks in one direction; a sender then waits
)

// Serve passes the connections of ln on to target, until ln is closed. A connection takes one
// round trip to open, and its bytes take half of one in each direction.
func Serve(ln net.Listener, target string, roundTrip time.Duration) {
	for {
		near, err := ln.Accept()
		if err != nil {
			return
		}
		go func() {
			defer near.Close()
			time.Sleep(roundTrip)
			far, err := net.Dial("tcp", target)
			if err != nil {
				return
			}
			var both sync.WaitGroup
			both.Go(func() { carry(far, near, roundTrip/2) })
			both.Go(func() { carry(near, far, roundTrip/2) })
			both.Wait()
		}()
	}
}

// carry copies from src to dst with a delay, and then closes dst.
func carry(dst, src net.Conn, delay time.Duration) {
	type chunk struct {
		due   time.Time
		bytes []byte
	}
	line := make(chan chunk, inFlight)
	go func() {
		defer close(line)
		buf := make([]byte, chunkBytes)
		for {
			n, err := src.Read(buf)
			line <- chunk{time.Now().Add(delay), append([]byte(nil), buf[:n]...)}
			if err != nil {
				return
			}
		}
	}()
	defer dst.Close()
	for c := range line {
		time.Sleep(time.Until(c.due))
		if _, err := dst.Write(c.bytes); err != nil {
			src.Close()
		}
	}
}
