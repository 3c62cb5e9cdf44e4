package resp

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"limitd/internal/auth"
	"limitd/internal/service"
	"limitd/internal/testutil/testnode"
)

// readThrough returns what arrives up to and including the marker.
func readThrough(t *testing.T, c net.Conn, marker string) string {
	t.Helper()
	var got []byte
	for b := make([]byte, 1); !strings.HasSuffix(string(got[max(0, len(got)-len(marker)):]), marker); got = append(got, b[0]) {
		if _, err := c.Read(b); err != nil {
			t.Fatalf("waiting for %q after %q: %v", marker, got, err)
		}
	}
	return string(got)
}

// subscriber sends inline commands and waits for their replies.
func subscriber(t *testing.T, addr, commands string) net.Conn {
	t.Helper()
	c := dial(t, addr)
	io.WriteString(c, commands+"\r\nPING ready\r\n")
	readThrough(t, c, "ready\r\n")
	return c
}

func messageOn(channel, text string) string { return string(commandBytes("message", channel, text)) }

func TestMessagesArriveAsOnRedis(t *testing.T) {
	w := newTwins(t, redisServer(t))
	const published = "PUBLISH news 1\r\nPUBLISH other 2\r\nPUBLISH nobody \"\"\r\nSPUBLISH news 3\r\nPUBLISH left 4\r\nPUBLISH news\r\n" +
		"MULTI\r\nPUBLISH news 5\r\nINCR n\r\nPUBLISH news \"\\x00\\r\\n\"\r\nEXEC\r\nMULTI\r\nPUBLISH news discarded\r\nDISCARD\r\n" +
		"WATCH n\r\nINCR n\r\nMULTI\r\nPUBLISH news aborted\r\nEXEC\r\nEVAL \"redis.call('publish', 'news', 6)\" 0\r\n" +
		"PUBSUB CHANNELS n*\r\nPUBSUB NUMSUB news left\r\nPUBSUB NUMPAT\r\nPUBSUB SHARDCHANNELS\r\nPUBSUB SHARDNUMSUB news\r\nPUBSUB CHANNELS a b\r\nPUBLISH end END\r\n"
	run := func(addr string) (seen []string) {
		var subscribers []net.Conn
		for _, protocol := range []string{"2", "3"} {
			subscribers = append(subscribers, subscriber(t, addr, "HELLO "+protocol+"\r\nSUBSCRIBE news left end\r\nPSUBSCRIBE n*\r\nSSUBSCRIBE news\r\nUNSUBSCRIBE left"))
		}
		seen = append(seen, exchange(t, addr, []byte(published)))
		for _, c := range subscribers {
			seen = append(seen, readThrough(t, c, "END\r\n"))
		}
		return seen
	}
	want, got := run(w.redis), run(w.ours)
	for i := range want {
		if got[i] != want[i] {
			t.Errorf("connection %d\n redis: %q\nlimitd: %q", i, want[i], got[i])
		}
	}
}

func TestOnlyCommittedAndPermittedMessagesArrive(t *testing.T) {
	for _, async := range []bool{false, true} {
		s := newScripted(t, true).durable(async)
		users := []User{{Name: "all", May: auth.MayAll}, *scriptUsers["library"], *scriptUsers["operator"]}
		srv, addr := listen(t, Config{}, s.cluster.Leader)
		for i := range users {
			users[i].Password = sha256.Sum256([]byte(password))
		}
		srv.svc.Users.Replace(users)
		login := func(name string) net.Conn {
			return subscriber(t, addr, "AUTH "+name+" "+password+"\r\nSUBSCRIBE mine:a theirs +switch-master __redis__:invalidate")
		}
		all, library, operator := login("all"), login("library"), login("operator")
		s.run(`EVAL "redis.call('publish','mine:a','rolled back') error('no')" 0 -> ERR *
PUBLISH +switch-master x -> ERR channels that begin with +switch-master are reserved*
EVAL "return redis.call('publish','__redis__:invalidate','x')" 0 -> ERR channels that begin with __redis__: are reserved*
down
PUBLISH mine:a refused -> *not*
up
as operator
PUBLISH mine:a forbidden -> NOPERM *
as library
PUBLISH theirs forbidden -> NOPERM *
EVAL "return redis.call('publish','theirs','forbidden')" 0 -> *NOPERM *
as default
EVAL "return redis.call('publish','theirs',1)" 0 -> 3
PUBLISH mine:a 2 -> 0`)
		expect(t, all, messageOn("theirs", "1")+messageOn("mine:a", "2"))
		expect(t, library, messageOn("mine:a", "2"))

		users[1].Keys, users[2].May = []string{"theirs"}, MayData
		srv.svc.Users.Replace(users)
		s.run("PUBLISH mine:a 3 -> 0\nPUBLISH theirs 4 -> 0")
		expect(t, library, messageOn("theirs", "4"))
		expect(t, operator, messageOn("mine:a", "3"))
	}
}

func TestASlowSubscriberIsDisconnected(t *testing.T) {
	cluster := testnode.New(t, nil)
	srv, addr := listen(t, Config{OutputBuffer: 64 << 10, WriteTimeout: time.Hour}, cluster.Leader)
	subscriber(t, addr, "SUBSCRIBE c")
	reader, publisher, text := subscriber(t, addr, "SUBSCRIBE c"), &session{}, strings.Repeat("x", 60_000)
	publisher.use(NewFrontEnd(Config{Logger: quiet()}, service.New(service.Config{MaxKey: 100}, cluster.Leader, newFakeAdmin())))
	for i := 0; publisher.do("PUBLISH", "c", text) == ":2\r\n"; i++ {
		expect(t, reader, messageOn("c", text))
		if i == 2000 {
			t.Fatal("120 MB are unread")
		}
	}
	expect(t, reader, messageOn("c", text))
	for deadline := time.Now().Add(time.Minute); srv.buffers.Used() != 0 || srv.Connections() != 1; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%d connections hold %d bytes", srv.Connections(), srv.buffers.Used())
		}
	}
}

// In RESP2, a message outside its subscription would be read as the reply to another command.
func TestMessagesStayBetweenTheConfirmations(t *testing.T) {
	_, addr := listen(t, Config{}, testnode.New(t, nil).Leader)
	publisher, c := dial(t, addr), dial(t, addr)
	go io.Copy(io.Discard, publisher)
	go func() {
		for err := error(nil); err == nil; time.Sleep(50 * time.Microsecond) {
			_, err = io.WriteString(publisher, "PUBLISH c m\r\n")
		}
	}()
	for i := range 200 {
		io.WriteString(c, "SUBSCRIBE c\r\n")
		expect(t, c, "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n"+messageOn("c", "m"))
		io.WriteString(c, "UNSUBSCRIBE c\r\n")
		readThrough(t, c, "unsubscribe\r\n$1\r\nc\r\n:0\r\n")
		fmt.Fprintf(c, "ECHO %03d\r\n", i)
		expect(t, c, fmt.Sprintf("$3\r\n%03d\r\n", i))
	}
}
