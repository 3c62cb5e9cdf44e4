//go:build libraries

package libraries

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// TestTutorialKeepsTheLibrary follows the second part of docs/tutorial.md, with other ports. It installs the current libraries.
func TestTutorialKeepsTheLibrary(t *testing.T) {
	program := regexp.MustCompile("(?s)Save this as `(.+?)`:\n\n```\\w+\n(.*?)```\n\n```sh\n(.*?)\n(.*?)```")
	programs := program.FindAllStringSubmatch(framework.ReadText(t, "../../docs/tutorial.md"), -1)
	if len(programs) != 2 {
		t.Fatalf("the tutorial has %d programs", len(programs))
	}
	for _, m := range programs {
		t.Run(m[1], func(t *testing.T) {
			dir, proxy, app := t.TempDir(), framework.ReserveLocal(t, 4), framework.ReserveAddr(t, 1)
			adapt := strings.NewReplacer("6380", fmt.Sprint(proxy), "8000", framework.PortOf(app))
			if err := os.WriteFile(filepath.Join(dir, m[1]), []byte(adapt.Replace(m[2])), 0o600); err != nil {
				t.Fatal(err)
			}
			framework.StartLocal(t, dir, proxy+1, 3, "--proxy")
			server := framework.LaunchProgram(t, "sh", nil, dir, m[1], "-c", adapt.Replace(m[3]+" && exec "+m[4]))
			status := func(path string) int {
				code, _ := framework.Fetch("http://" + app + path)
				return code
			}
			framework.Eventually(t, 5*time.Minute, "the application listens", func() bool { return !server.Running() || status("/") == 404 })
			for i, want := range []int{200, 200, 200, 200, 200, 429, 429} {
				if i == 6 {
					leader := framework.Dial(t, framework.Addr(proxy)).Do(t.Context(), "RL.TIME").Val().([]any)[4]
					framework.MustRun(t, dir, "sh", "-c", fmt.Sprintf("kill -9 $(cat lab/%s.pid)", leader))
				}
				if got := status("/hello"); got != want {
					t.Fatalf("request %d: got %d, want %d", i+1, got, want)
				}
			}
		})
	}
}
