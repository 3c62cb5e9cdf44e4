//go:build libraries

package libraries

import (
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"limitd/e2e/framework"
)

func importTakesSeveralPatterns(t *testing.T, im importRun) {
	source := launchRedis(t)
	framework.WantReply(t, framework.Dial(t, source), "OK", "MSET", "p:a", 1, "p:ab", 1, "p:b,c", 1, "p:d", 1, "limitd:mirror:p", 1)
	args := []string{"redis://" + source, "--match", "p:a*", "--match", "p:b,c", "--match", "p:ab"}
	im.want(0, "copied=3", args...)
	framework.WantReply(t, im.to.Client, "[p:a p:ab p:b,c]", "KEYS", "p:*")
	_, stderr := im.want(2, "unchanged=3", append(args, "--match", "typo:*", "--match", "limitd:*")...)
	if !strings.Contains(stderr, `matches "typo:*" "limitd:*"`) {
		t.Errorf("the unmatched patterns are not in %q", stderr)
	}
	im.wantError("say which keys", append(args, "--match", "")...)
}

// A key appears in limitd after the import has found it absent.
func importMeetsANewKey(t *testing.T, im importRun) {
	source := launchRedis(t)
	from, to := framework.Dial(t, source), im.to.Client
	framework.WantReply(t, from, "OK", "SET", "n:string", "redis")
	framework.WantReply(t, from, "1", "RPUSH", "n:list", "redis")
	race := func(code int, counts, winner string, flags ...string) {
		framework.WantReply(t, to, "", "DEL", "n:string", "n:list")
		appear := sync.OnceFunc(func() {
			to.Set(t.Context(), "n:string", "limitd", 0)
			to.RPush(t.Context(), "n:list", "limitd")
		})
		relay := framework.StartRelay(t, im.to.Addr, nil, func(sent string) {
			if strings.Contains(sent, "MULTI") {
				appear()
			}
		})
		im.want(code, counts, append(flags, "redis://"+source, "--match", "n:*", "--addr", relay)...)
		framework.WantReply(t, to, winner, "GET", "n:string")
		framework.WantReply(t, to, "["+winner+"]", "LRANGE", "n:list", 0, -1)
	}
	race(2, "skipped=2", "limitd")
	race(0, "copied=2", "redis", "--replace")
}

func importCleansUpARehearsal(t *testing.T, im importRun) {
	source := launchRedis(t)
	from, to := framework.Dial(t, source), im.to.Client
	framework.WantReply(t, from, "OK", "MSET", "r:count", 1, "r:lockout", 1)
	args := []string{"redis://" + source, "--match", "r:*"}
	im.want(0, "copied=2", args...)
	framework.WantReply(t, from, "1", "DEL", "r:lockout")
	framework.WantReply(t, to, "OK", "MSET", "r:count", 9, "unrelated", 1)
	framework.WantReply(t, to, "1", "ZADD", "r:log", 1, "a")
	framework.WantReply(t, to, "", "RL.TAKE", "r:native", "1/1d")

	if _, stderr := im.want(0, "replaced=1", append(args, "--replace", "--dry-run")...); !strings.Contains(stderr, "only limitd has: 2;") {
		t.Errorf("no warning in %q", stderr)
	}
	im.wantError("needs --replace", append(args, "--prune")...)
	_, section, _ := strings.Cut(framework.ReadText(t, "../../docs/mirror.md"), "### After a rehearsal")
	args = append(args, strings.Fields(regexp.MustCompile(`--match \S+(.*)`).FindStringSubmatch(section)[1])...)
	im.want(0, "deleted=2 replaced=1", append(args, "--dry-run")...)
	im.want(0, "deleted=2 replaced=1", args...)
	framework.WantReply(t, to, "[r:count r:native]", "KEYS", "r:*")
	framework.WantReply(t, to, "[1 1]", "MGET", "r:count", "unrelated")
	im.want(2, "unchanged=1", append(args, "--match", "limitd:*")...) // the import's own record stays
}

// A user who has only the documented permissions, and only the application's keys, can import.
func TestLibrariesImportAsARestrictedUser(t *testing.T) {
	c := framework.NewCluster(t, 1, "[[user]]\nname = 'app'\npassword = 's3cret'\ncommands = ['data', 'limit']\nkeys = ['app:*', 'limitd:ready']")
	to, source := c.Nodes[0], launchRedis(t)
	to.Client.Options().Username = "app"
	to.Client.Options().Password = "s3cret"
	c.StartAll()
	framework.Eventually(t, time.Minute, "the feature level", func() bool { return to.Client.SAdd(t.Context(), "app:stale", 1).Err() == nil })
	framework.WantReply(t, framework.Dial(t, source), "OK", "MSET", "app:count", 1, "foreign", 1)
	im, args := importRun{t, to}, []string{"redis://" + source, "--user", "app", "--password", "s3cret", "--match", "app:*"}
	im.want(0, "copied=1", args...)
	im.want(2, "deleted=1 skipped=1 unchanged=1", append(args, "--match", "*", "--replace", "--prune")...)
}

func importCopiesFunctions(t *testing.T, im importRun) {
	source := launchRedis(t)
	from := framework.Dial(t, source)
	load := func(name, result string) {
		framework.WantReply(t, from, name, "FUNCTION", "LOAD", "REPLACE", "#!lua name="+name+"\nredis.register_function('"+name+"', function() return "+result+" end)")
	}
	args := []string{"redis://" + source, "--match", "f:*"}
	warns := func(text string) {
		t.Helper()
		if _, stderr := im.want(0, "unchanged=1", args...); !strings.Contains(stderr, text) {
			t.Errorf("%q lacks %q", stderr, text)
		}
	}
	framework.WantReply(t, from, "OK", "SET", "f:key", 1)
	load("answer", "1")
	im.want(0, "copied=1 functions=1", append(args, "--dry-run")...)
	im.want(0, "copied=1 functions=1", args...)
	im.want(0, "unchanged=1", append(args, "--replace")...)
	load("answer", "2")
	warns("other code")
	framework.WantReply(t, im.to.Client, "1", "FCALL", "answer", 0)
	im.want(0, "functions=1 unchanged=1", append(args, "--replace")...)
	framework.WantReply(t, im.to.Client, "2", "FCALL", "answer", 0)

	load("huge", "'"+strings.Repeat("x", 70_000)+"'")
	warns(`"huge" is not copied`)
	framework.WantReply(t, im.to.Client, "mine", "FUNCTION", "LOAD", "#!lua name=mine\nredis.register_function('taken', function() end)")
	load("taken", "1")
	warns(`"taken" is not copied`)
	framework.WantReply(t, from, "OK", "ACL", "SETUSER", "default", "-function")
	warns("does not list its function libraries")

	older := launchRedis(t, "--rename-command", "FUNCTION", "")
	framework.WantReply(t, framework.Dial(t, older), "OK", "SET", "f:key", 1)
	if _, stderr := im.want(0, "unchanged=1", "redis://"+older, "--match", "f:*"); strings.Contains(stderr, "function") {
		t.Errorf("a needless warning: %q", stderr)
	}
}
