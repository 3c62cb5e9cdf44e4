//go:build deploy

package deploy

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"go.yaml.in/yaml/v3"

	"limitd/e2e/framework"
	"limitd/e2e/framework/netns"
	"limitd/internal/base/peertls"
	"limitd/internal/testutil/testenv"
)

const (
	awsDir    = "../../deploy/aws/"
	nodesName = "nodes.limitd.internal"
)

// stackValues are the parameters and the secrets of the tests' stacks.
var stackValues = map[string]string{
	"AWS::StackName": "limitd",
	"Address":        nodesName,
	"Zones":          "a=10.77.0.32/27,b=10.77.0.64/27,c=10.77.0.96/27",
	"ClusterSecret":  peertls.NewSecret(),
	"Password":       "pw",
}

// ecsContainer is a container definition in a CloudFormation template.
type ecsContainer struct {
	Command     []string      `yaml:"Command"`
	Environment []ecsVariable `yaml:"Environment"`
	Secrets     []ecsVariable `yaml:"Secrets"`
	StopTimeout int           `yaml:"StopTimeout"`
	HealthCheck struct {
		Command []string `yaml:"Command"`
	} `yaml:"HealthCheck"`
}

type ecsVariable struct {
	Name      string `yaml:"Name"`
	Value     string `yaml:"Value"`
	ValueFrom string `yaml:"ValueFrom"`
}

// readContainer returns the first container of a task definition.
func readContainer(t *testing.T, file, resource string) ecsContainer {
	var root yaml.Node
	if err := yaml.Unmarshal([]byte(framework.ReadText(t, awsDir+file)), &root); err != nil {
		t.Fatal(err)
	}
	substitute(&root)
	var template struct {
		Resources map[string]struct {
			Properties struct {
				Containers []ecsContainer `yaml:"ContainerDefinitions"`
			} `yaml:"Properties"`
		} `yaml:"Resources"`
	}
	if err := root.Decode(&template); err != nil {
		t.Fatal(err)
	}
	return template.Resources[resource].Properties.Containers[0]
}

// substitute evaluates !Ref and !Sub.
func substitute(n *yaml.Node) {
	switch n.Tag {
	case "!Ref":
		n.SetString(stackValues[n.Value])
	case "!Sub":
		n.SetString(os.Expand(n.Value, func(name string) string { return stackValues[name] }))
	}
	for _, child := range n.Content {
		substitute(child)
	}
}

// env returns the image's addresses, and the container's variables.
func (c ecsContainer) env() []string {
	env := []string{"LIMITD_LISTEN=0.0.0.0:6380", "LIMITD_HTTP_LISTEN=0.0.0.0:8380"}
	for _, v := range slices.Concat(c.Environment, c.Secrets) {
		env = append(env, v.Name+"="+v.Value+v.ValueFrom)
	}
	return env
}

func (c ecsContainer) start(h *netns.Host) *framework.Process {
	return h.Start(c.env(), append([]string{framework.Binary}, c.Command...)...)
}

// run runs another command of limitd with the container's variables.
func (c ecsContainer) run(h *netns.Host, command ...string) (string, error) {
	return h.Run(c.env(), append([]string{framework.Binary}, command...)...)
}

func TestDeployCloudFormation(t *testing.T) {
	t.Parallel()
	framework.MustRun(t, awsDir, testenv.Program(t, "cfn-lint"), "ecs.yaml", "ecs-app.yaml")
	node := readContainer(t, "ecs.yaml", "NodeTask")
	if want := fmt.Sprintf("--stop-timeout=%ds", node.StopTimeout-10); !slices.Contains(node.Command, want) {
		t.Errorf("the command %q lacks %s", node.Command, want)
	}
	if check := node.HealthCheck.Command; !slices.Equal(check[:2], []string{"CMD", "/usr/bin/limitd"}) {
		t.Errorf("the image cannot run the health check %q", check)
	}
}
