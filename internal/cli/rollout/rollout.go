// Package rollout decides whether an upgrade of the Helm chart would harm the running cluster.
//
// A StatefulSet with parallel pod management restarts its highest pod even while another is down,
// and stops the pods above its replicas whether or not they are members. The chart's check runs
// before Kubernetes sees the change, and describes it in the variables LIMITD_CHART_*.
package rollout

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// EnvName is set only in the chart's check.
const EnvName = "LIMITD_CHART_NAME"

// Plan is an install, upgrade or rollback of the chart.
type Plan struct {
	Name       string   // of the StatefulSet, whose pods are NAME-0, NAME-1 and so on
	Replicas   int      // afterwards
	Restarts   bool     // the pod template changes
	Installed  []string // host names of the present pods; none before the first install
	PolicyFile string   // the document that will be applied, if any
	HeldLevel  int      // the value featureLevel; 0 if the level may rise
}

// Member is a member of the running cluster. It may belong to another release.
type Member struct {
	ID    string
	Voter bool
	Ready bool // it answered, and is in contact with a quorum
	Level int  // the feature level that it reports; 0 if it did not answer
}

// FromEnv reads the plan from the chart's variables.
func FromEnv(getenv func(string) string) (Plan, error) {
	text := getenv("LIMITD_CHART_REPLICAS")
	replicas, err := strconv.Atoi(text)
	if err != nil || replicas < 1 {
		return Plan{}, fmt.Errorf("LIMITD_CHART_REPLICAS is %q: expected a positive number", text)
	}
	// The first chart stored no revision, so its pods are taken to restart.
	installed := getenv("LIMITD_CHART_INSTALLED_REVISION")
	p := Plan{
		Name:       getenv(EnvName),
		Replicas:   replicas,
		Restarts:   installed == "" || installed != getenv("LIMITD_CHART_REVISION"),
		PolicyFile: getenv("LIMITD_CHART_POLICY"),
	}
	p.HeldLevel, _ = strconv.Atoi(getenv("LIMITD_FEATURE_LEVEL")) // serve --check validates it
	for host := range strings.SplitSeq(getenv("LIMITD_CHART_INSTALLED_PEERS"), ",") {
		pod, _, _ := strings.Cut(host, ".")
		if _, ok := p.ordinal(pod); ok {
			p.Installed = append(p.Installed, host)
		}
	}
	return p, nil
}

// ordinal returns the number of a pod of this StatefulSet.
func (p Plan) ordinal(pod string) (n int, ok bool) {
	suffix, ok := strings.CutPrefix(pod, p.Name+"-")
	n, err := strconv.Atoi(suffix)
	return n, ok && err == nil
}

// Check returns why the plan must not be applied to a cluster with these members, or nil.
func (p Plan) Check(members []Member) error {
	if err := p.checkScale(members); err != nil {
		return err
	}
	level := featureLevel(members)
	if p.HeldLevel > 0 && p.HeldLevel < level {
		return fmt.Errorf("featureLevel is %d, but the cluster is already at feature level %d, which cannot be lowered. Set featureLevel to %[2]d or 0",
			p.HeldLevel, level)
	}
	return p.checkQuorum(members)
}

// CheckImage returns why an image that reads feature levels up to highest cannot run these members, or nil.
func CheckImage(highest int, members []Member) error {
	level := featureLevel(members)
	if level <= highest {
		return nil
	}
	return fmt.Errorf("the cluster is at feature level %d, and the image reads at most level %d, so its pods would stop. "+
		`Keep the present image; see "Return to the previous release" in docs/upgrading.md`, level, highest)
}

func featureLevel(members []Member) (level int) {
	for _, m := range members {
		level = max(level, m.Level)
	}
	return level
}

// UpdatedBefore returns the hosts among peers that Kubernetes updates before this pod: the higher
// ones of its StatefulSet.
func UpdatedBefore(pod string, peers []string) (hosts []string) {
	p := Plan{Name: strings.TrimSuffix(strings.TrimRight(pod, "0123456789"), "-")}
	own, _ := p.ordinal(pod)
	for _, host := range peers {
		name, _, _ := strings.Cut(host, ".")
		n, ok := p.ordinal(name)
		if ok && n > own {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

func (p Plan) checkScale(members []Member) error {
	var stranded []string
	for _, m := range members {
		if n, ok := p.ordinal(m.ID); ok && n >= p.Replicas {
			stranded = append(stranded, m.ID)
		}
	}
	if len(stranded) == 0 {
		return nil
	}
	slices.Sort(stranded)
	return fmt.Errorf("replicas=%d would stop pods that are still members: %s. First run `limitd cluster remove POD` for each",
		p.Replicas, strings.Join(stranded, ", "))
}

func (p Plan) checkQuorum(members []Member) error {
	if !p.Restarts {
		return nil
	}
	first := p.highestVoter(members)
	if !first.Ready {
		return nil // restarting it costs no vote, and may be the repair
	}
	voters := 0
	var down []string
	for _, m := range members {
		if !m.Voter {
			continue
		}
		voters++
		if !m.Ready {
			down = append(down, m.ID)
		}
	}
	if voters < 3 {
		return nil // no restart keeps such a quorum
	}
	left, needed := voters-len(down)-1, voters/2+1
	if left >= needed {
		return nil
	}
	return fmt.Errorf("restarting %s would cost the quorum: %d of %d voters would be left, and %d are needed. First bring back or replace %s",
		first.ID, left, voters, needed, strings.Join(down, ", "))
}

// highestVoter returns the voter that Kubernetes restarts first, or the zero Member.
func (p Plan) highestVoter(members []Member) (highest Member) {
	top := -1
	for _, m := range members {
		if n, ok := p.ordinal(m.ID); ok && m.Voter && n > top {
			highest, top = m, n
		}
	}
	return highest
}
