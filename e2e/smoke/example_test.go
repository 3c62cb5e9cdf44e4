package smoke

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"limitd/e2e/framework"
)

// TestExampleConfigurationRuns starts the nodes of cluster.example.toml as the
// file says, on other ports.
func TestExampleConfigurationRuns(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../cluster.example.toml")
	if err != nil {
		t.Fatal(err)
	}
	c := &framework.Cluster{T: t, Dir: t.TempDir()}
	c.ConfigFile = filepath.Join(c.Dir, "cluster.toml")
	ports := framework.ReservePorts(t, 6)
	config := string(text)
	for i := range 3 {
		for offset, port := range map[int]int{6381: ports[2*i], 7381: ports[2*i+1]} {
			old := `"` + framework.Addr(offset+i) + `"`
			if strings.Count(config, old) != 1 {
				t.Fatalf("%s is not in the example, or twice", old)
			}
			config = strings.Replace(config, old, `"`+framework.Addr(port)+`"`, 1)
		}
		id := fmt.Sprintf("n%d", i+1)
		c.Nodes = append(c.Nodes, &framework.Node{ID: id, Addr: framework.Addr(ports[2*i]), Client: framework.Dial(t, framework.Addr(ports[2*i])),
			Args: []string{"serve", "--config", c.ConfigFile, "--node", id}})
	}
	if err := os.WriteFile(c.ConfigFile, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, nd := range c.Nodes {
		c.Start(nd)
	}
	for i, nd := range c.Nodes {
		c.AwaitReady(nd)
		if r := nd.Client.MustThrottle("user:42", 15, 16, 86400, 1); r[0] != 0 || r[2] != int64(15-i) {
			t.Errorf("%s: %v", nd.ID, r)
		}
		if _, err := os.Stat(filepath.Join(c.Dir, "limitd-data", nd.ID, framework.WALDir)); err != nil {
			t.Errorf("the data of %s are not where the example says: %v", nd.ID, err)
		}
	}
}
