//go:build deploy

package deploy

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

func TestDeployCloudFormation(t *testing.T) {
	t.Parallel()
	framework.MustRun(t, awsDir, testenv.Program(t, "cfn-lint"), "ecs.yaml", "ecs-app.yaml")
	node := readStack(t, "ecs.yaml", nil).container("NodeTask")
	if want := fmt.Sprintf("LIMITD_STOP_TIMEOUT=%ds", node.StopTimeout-10); !slices.Contains(node.env(), want) {
		t.Errorf("the variables %q lack %s", node.Environment, want)
	}
	if check := node.HealthCheck.Command; !slices.Equal(check[:2], []string{"CMD", "/usr/bin/limitd"}) {
		t.Errorf("the image cannot run the health check %q", check)
	}
	if path := node.MountPoints[0]["ContainerPath"]; path != dockerfile(t, "VOLUME")[0] {
		t.Errorf("%s is not the image's volume", path)
	}
	if policy := node.RestartPolicy; !policy.Enabled || !slices.Equal(policy.Ignored, []int{0, 3}) {
		t.Errorf("the restart policy %+v must apply to all but removed nodes", policy)
	}
}

func TestDeployCloudFormationRoles(t *testing.T) {
	t.Parallel()
	s := readStack(t, "ecs.yaml", values{"TlsCertArn": "cert", "TlsKeyArn": "key", "TlsCaArn": "ca", "RotationArn": "both"})
	for definition, writes := range map[string]bool{"NodeTask": true, "AdminTask": false} {
		for _, secret := range s.container(definition).Secrets {
			if !s.Resources["ExecutionRole"].allows("secretsmanager:GetSecretValue", secret.ValueFrom) {
				t.Errorf("ECS cannot read %s for %s", secret.Name, definition)
			}
		}
		role := s.Resources[s.Resources[definition].Properties.TaskRole]
		for action, want := range map[string]bool{"s3:GetObject": true, "s3:PutObject": writes, "s3:DeleteObject": writes} {
			if got := role.allows(action, "arn:aws:s3:::backups/limitd/founder"); got != want {
				t.Errorf("%s has %s: %v, want %v", definition, action, got, want)
			}
			if role.allows(action, "arn:aws:s3:::backups/limitd2/founder") {
				t.Errorf("%s has %s under another prefix", definition, action)
			}
		}
	}
}

func TestDeployCloudFormationDashboard(t *testing.T) {
	t.Parallel()
	s := readStack(t, "ecs.yaml", nil)
	var dashboard struct {
		Widgets []struct{ Properties struct{ Metrics [][2]string } }
	}
	if err := json.Unmarshal([]byte(s.Resources["Dashboard"].Properties.Dashboard), &dashboard); err != nil {
		t.Fatal(err)
	}
	for _, widget := range dashboard.Widgets {
		for _, metric := range widget.Properties.Metrics {
			s.samples(t, metric[0], metric[1], "")
		}
	}
}
