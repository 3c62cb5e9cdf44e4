//go:build e2e

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/internal/testutil/testenv"
)

// Flask-Limiter calls one follower, and the console is another's. The browser's steps are in
// internal/api/console/test/library.js.
func TestConsoleShowsALibrary(t *testing.T) {
	t.Parallel()
	nodeJS, chromium, python := needNode(t, "internal/api/console"), testenv.Program(t, "chromium"), testenv.Program(t, "python3-limits")
	c := newCluster(t, 3, "[limits]\nrequest_timeout = \"10s\"")
	urls := c.withHTTP()
	for _, nd := range c.nodes { // the probes of startAll would store keys
		c.start(nd)
	}
	for _, url := range urls {
		awaitHTTP(t, url+"/readyz", 200, "ready")
	}
	followers := c.others(c.leader())
	called, watched := followers[0], followers[1]
	r := redis.NewClient(&redis.Options{Addr: called.resp, DB: 2, ReadTimeout: time.Minute})
	defer r.Close()
	wantReply(t, r, "1", "EVAL", `for i=1,250 do redis.call('incr','app:seen:'..i) redis.call('setex','app:code:'..i,900,i) end return 1`, 0)
	wantReply(t, r, "1", "HSET", "<img src=x>[\\\xff:a", "<img src=y>", strings.Repeat("\x1b", 300))
	flask := launchBinary(t, python, nil, ".", "flask", "libraries/flask_load.py", "redis://"+called.resp+"/2")
	awaitAdmitted := func(n int) {
		eventually(t, time.Minute, fmt.Sprint(n, " admissions"), func() bool { return strings.Count(flask.out.String(), "admitted") == n })
	}
	awaitAdmitted(5)

	for line, pattern := range map[string]string{
		"top":                            `(?s)\nevalsha +[1-9].*\n\d+ +2 +LIMITS:LIMITER/203.0.113.7/.* local current `,
		"keys 113.7":                     `/203.0.113.7/index/5/1/hour +string +\w+s +\d+ +\d+ +\d+\n$`,
		"keys img":                       regexp.QuoteMeta(`"<img src=y>"="\x1b`),
		"keys app: --no-ttl --rows 250":  `^KEY.*\n(app:seen:.*\n){250}$`,
		"keys --by-prefix app: --no-ttl": `^PREFIX.*\napp:seen: +250 +\d+ +250 .*\n$`,
	} {
		eventually(t, time.Minute, line+" shows "+pattern, func() bool {
			out, _, _ := limitd(t, append(strings.Fields(line), "--addr", "redis://"+watched.resp+"/2")...)
			return regexp.MustCompile(pattern).MatchString(out)
		})
	}
	awaitHTTP(t, urls[called]+"/metrics?keys=1", 200, `limitd_key_recent_calls{db="2",key="LIMITS:LIMITER/203.0.113.7/`)
	awaitHTTP(t, urls[watched]+"/metrics", 200, "limitd_keys_without_ttl{db=\"2\"} 251\n")

	browser := launchBinary(t, nodeJS, nil, ".", "browser", "../internal/api/console/test/library.js", chromium, urls[watched])
	if browser.wait(3*time.Minute) != 0 {
		t.Fatal(browser.out.String())
	}
	awaitAdmitted(10)
}
