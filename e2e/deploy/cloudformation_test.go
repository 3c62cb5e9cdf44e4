//go:build deploy

package deploy

import (
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"limitd/e2e/framework"
	"limitd/e2e/framework/netns"
	"limitd/e2e/framework/s3test"
	"limitd/internal/base/peertls"
)

const (
	awsDir    = "../../deploy/aws/"
	nodesName = "nodes.limitd.internal"
	s3Address = "127.0.0.1:9000" // in each task's own namespace
	noValue   = "AWS::NoValue"
)

// values are what !Ref returns. A secret's content stands for its ARN, and any other resource has its logical name.
type values map[string]string

// stackValues are those of all the tests' stacks.
var stackValues = values{
	"AWS::StackName": "limitd",
	"AWS::Partition": "aws",
	"AWS::Region":    "us-east-1",
	"Address":        nodesName,
	"Zones":          "a=10.77.0.32/27,b=10.77.0.64/27,c=10.77.0.96/27",
	"Bucket":         s3test.Bucket,
	"ClusterSecret":  peertls.NewSecret(),
	"Password":       "pw",
}

// stack is a CloudFormation template whose functions have been evaluated.
type stack struct {
	Resources map[string]stackResource `yaml:"Resources"`
	Outputs   map[string]struct {
		Value string `yaml:"Value"`
	} `yaml:"Outputs"`
}

type stackResource struct {
	Properties struct {
		Containers []ecsContainer `yaml:"ContainerDefinitions"`
		TaskRole   string         `yaml:"TaskRoleArn"`
		Policies   []struct {
			Document struct {
				Statements []iamStatement `yaml:"Statement"`
			} `yaml:"PolicyDocument"`
		} `yaml:"Policies"`
		Ingress []struct {
			Source string `yaml:"SourceSecurityGroupId"`
		} `yaml:"SecurityGroupIngress"`
		Network map[string]struct {
			Groups []string `yaml:"SecurityGroups"`
		} `yaml:"NetworkConfiguration"`
		Dashboard string       `yaml:"DashboardBody"`
		Filter    metricFilter `yaml:",inline"`
		Alarm     metricAlarm  `yaml:",inline"`
	} `yaml:"Properties"`
}

type iamStatement struct {
	Actions  []string  `yaml:"Action"`
	Resource yaml.Node `yaml:"Resource"` // one, or a list
}

// allows reports whether a role has a statement for an action on a resource.
func (r stackResource) allows(action, arn string) bool {
	matches := func(n *yaml.Node) bool {
		if prefix, ok := strings.CutSuffix(n.Value, "*"); ok {
			return strings.HasPrefix(arn, prefix)
		}
		return n.Value == arn
	}
	for _, policy := range r.Properties.Policies {
		for _, s := range policy.Document.Statements {
			if slices.Contains(s.Actions, action) && (matches(&s.Resource) || slices.ContainsFunc(s.Resource.Content, matches)) {
				return true
			}
		}
	}
	return false
}

func readStack(t *testing.T, file string, parameters values) (s stack) {
	var root yaml.Node
	if err := yaml.Unmarshal([]byte(framework.ReadText(t, awsDir+file)), &root); err != nil {
		t.Fatal(err)
	}
	var template struct {
		Parameters map[string]map[string]yaml.Node `yaml:"Parameters"`
		Conditions map[string]yaml.Node            `yaml:"Conditions"`
	}
	if err := root.Decode(&template); err != nil {
		t.Fatal(err)
	}
	v := values{}
	for name, parameter := range template.Parameters {
		v[name] = parameter["Default"].Value
	}
	maps.Copy(v, stackValues)
	maps.Copy(v, parameters)
	for name, condition := range template.Conditions {
		v.evaluate(&condition)
		v[name] = condition.Value
	}
	v.evaluate(&root)
	if err := root.Decode(&s); err != nil {
		t.Fatal(err)
	}
	return s
}

func (v values) ref(name string) string {
	if value, ok := v[name]; ok {
		return value
	}
	return strings.TrimSuffix(name, ".Arn")
}

// evaluate replaces the functions in n with their results.
func (v values) evaluate(n *yaml.Node) {
	for _, child := range n.Content {
		v.evaluate(child)
	}
	switch args := n.Content; n.Tag {
	case "!Ref", "!GetAtt":
		n.SetString(v.ref(n.Value))
	case "!Sub":
		text, local := n.Value, maps.Clone(v)
		if len(args) > 0 {
			text = args[0].Value
			args[1].Decode(&local)
		}
		n.SetString(os.Expand(text, local.ref))
	case "!Equals":
		n.SetString(strconv.FormatBool(args[0].Value == args[1].Value))
	case "!Not":
		n.SetString(strconv.FormatBool(args[0].Value != "true"))
	case "!And":
		anyFalse := slices.ContainsFunc(args, func(arg *yaml.Node) bool { return arg.Value != "true" })
		n.SetString(strconv.FormatBool(!anyFalse))
	case "!Or":
		anyTrue := slices.ContainsFunc(args, func(arg *yaml.Node) bool { return arg.Value == "true" })
		n.SetString(strconv.FormatBool(anyTrue))
	case "!If":
		*n = *args[2]
		if v[args[0].Value] == "true" {
			*n = *args[1]
		}
	case "!Split":
		n.Encode(strings.Split(args[1].Value, args[0].Value))
	case "!!seq":
		n.Content = slices.DeleteFunc(args, func(item *yaml.Node) bool { return item.Value == noValue })
	}
}

// container returns the first container of a task definition.
func (s stack) container(definition string) ecsContainer {
	return s.Resources[definition].Properties.Containers[0]
}

// ecsContainer is a container definition in a CloudFormation template.
type ecsContainer struct {
	Command       []string            `yaml:"Command"`
	Environment   []ecsVariable       `yaml:"Environment"`
	Secrets       []ecsVariable       `yaml:"Secrets"`
	StopTimeout   int                 `yaml:"StopTimeout"`
	MountPoints   []map[string]string `yaml:"MountPoints"`
	RestartPolicy struct {
		Enabled bool  `yaml:"Enabled"`
		Ignored []int `yaml:"IgnoredExitCodes"`
	} `yaml:"RestartPolicy"`
	HealthCheck struct {
		Command []string `yaml:"Command"`
	} `yaml:"HealthCheck"`
}

type ecsVariable struct {
	Name      string `yaml:"Name"`
	Value     string `yaml:"Value"`
	ValueFrom string `yaml:"ValueFrom"`
}

// env returns the way to S3, the image's addresses, and the container's variables.
func (c ecsContainer) env() []string {
	env := append(s3test.RoleEnv("http://"+s3Address), "LIMITD_LISTEN=0.0.0.0:6380", "LIMITD_HTTP_LISTEN=0.0.0.0:8380")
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
