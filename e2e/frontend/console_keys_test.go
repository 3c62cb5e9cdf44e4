//go:build e2e

package frontend

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

// Flask-Limiter calls one follower, and the console is another's. The browser's steps are in
// internal/api/console/test/library.js.
func TestConsoleShowsALibrary(t *testing.T) {
	t.Parallel()
	nodeJS, chromium, python := framework.NeedNodeJS(t, "internal/api/console"), testenv.Program(t, "chromium"), testenv.Program(t, "python3-limits")
	c := framework.NewCluster(t, 3, "[limits]\nrequest_timeout = \"10s\"")
	urls := c.EnableHTTP()
	for _, nd := range c.Nodes { // the probes of startAll would store keys
		c.Start(nd)
	}
	for _, url := range urls {
		framework.AwaitHTTP(t, url+"/readyz", 200, "ready")
	}
	followers := c.Others(c.Leader())
	called, watched := followers[0], followers[1]
	r := redis.NewClient(&redis.Options{Addr: called.Addr, DB: 2, ReadTimeout: time.Minute})
	defer r.Close()
	framework.WantReply(t, r, "1", "EVAL", `for i=1,250 do redis.call('incr','app:seen:'..i) redis.call('setex','app:code:'..i,900,i) end return 1`, 0)
	framework.WantReply(t, r, "1", "HSET", "<img src=x>[\\\xff:a", "<img src=y>", strings.Repeat("\x1b", 300))
	flask := framework.LaunchProgram(t, python, nil, ".", "flask", "../libraries/flask_load.py", "redis://"+called.Addr+"/2")
	awaitAdmitted := func(n int) {
		framework.Eventually(t, time.Minute, fmt.Sprint(n, " admissions"), func() bool { return strings.Count(flask.Out.String(), "admitted") == n })
	}
	awaitAdmitted(5)

	for line, pattern := range map[string]string{
		"top":                            `(?s)cannot know.*\nevalsha +[1-9].*\n\d+ +2 +LIMITS:LIMITER/203.0.113.7/.* local current `,
		"keys 113.7":                     `/203.0.113.7/index/5/1/hour +string +\w+s +\d+ +\d+ +\d+\n`,
		"keys img":                       regexp.QuoteMeta(`"<img src=y>"="\x1b`),
		"keys app: --no-ttl --rows 250":  `^KEY.*\n(app:seen:.*\n){250}$`,
		"keys --by-prefix app: --no-ttl": `^PREFIX.*\napp:seen: +250 +\d+ +250 .*\n$`,
	} {
		framework.Eventually(t, time.Minute, line+" shows "+pattern, func() bool {
			out, _, _ := framework.RunCLI(t, append(strings.Fields(line), "--addr", "redis://"+watched.Addr+"/2")...)
			return regexp.MustCompile(pattern).MatchString(out)
		})
	}
	framework.AwaitHTTP(t, urls[called]+"/metrics?keys=1", 200, `limitd_key_recent_calls{db="2",key="LIMITS:LIMITER/203.0.113.7/`)
	framework.AwaitHTTP(t, urls[watched]+"/metrics", 200, "limitd_keys_without_ttl{db=\"2\"} 251\n")

	browser := framework.LaunchProgram(t, nodeJS, nil, ".", "browser", "../../internal/api/console/test/library.js", chromium, urls[watched])
	if browser.Wait(3*time.Minute) != 0 {
		t.Fatal(browser.Out.String())
	}
	awaitAdmitted(10)
	framework.WantReply(t, r, "10", "GET", "LIMITS:LIMITER/203.0.113.7/index/1000/1/month")
	deleted := sha256.Sum256([]byte("LIMITS:LIMITER/203.0.113.7/index/5/1/hour"))
	watched.AwaitLog(fmt.Sprintf(`action="key delete" db=2 key=sha256:%x result=ok`, deleted))
}
