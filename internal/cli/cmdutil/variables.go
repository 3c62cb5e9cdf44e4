package cmdutil

// Warnings about LIMITD_ variables that have no effect. They are not errors, because the environment
// is shared with other programs and other releases. They never quote a value.

import (
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/agnivade/levenshtein"
	"github.com/spf13/pflag"

	"limitd/internal/cli/redisimport"
	"limitd/internal/client"
	"limitd/internal/config"
)

// ClientVariables are those of the subcommands and the SDKs.
var ClientVariables = []string{
	client.EnvAddr, client.EnvUser, client.EnvPassword, client.EnvPasswordFile, redisimport.EnvUser, redisimport.EnvPassword,
	"LIMITD_TLS", "LIMITD_CACERT", "LIMITD_CERT", "LIMITD_KEY", "LIMITD_SNI", "LIMITD_BIN", "LIMITD_POLICY", "LIMITD_HOLD_SECONDS",
}

// automaticVariable matches a NAME=value that no operator wrote.
var automaticVariable = regexp.MustCompile(`^LIMITD_(` +
	`(\w+_)?(SERVICE_HOST=|SERVICE_PORT[_=]|PORT=(tcp|udp|sctp)://|PORT_\d+_(TCP|UDP|SCTP)[_=])` + // Kubernetes, for each Service
	`|(LISTEN=0\.0\.0\.0:6380|HTTP_LISTEN=0\.0\.0\.0:8380|DATA_DIR=/data/limitd)$` + // deploy/Dockerfile
	`|CHART_|TEST_)`)

// UnknownVariables returns the LIMITD_ variables that have a value and are not known.
func UnknownVariables(known []string) (names []string) {
	for _, entry := range os.Environ() {
		name, value, _ := strings.Cut(entry, "=")
		if value == "" || !strings.HasPrefix(strings.ToUpper(name), "LIMITD_") {
			continue
		}
		if !slices.Contains(known, name) && !automaticVariable.MatchString(entry) {
			names = append(names, name)
		}
	}
	return names
}

// NearestVariable returns the known name that differs by a typing error, or else by missing words; or "".
func NearestVariable(name string, known []string) string {
	name = strings.ToUpper(name)
	distance := func(other string) int { return levenshtein.ComputeDistance(name, other) }
	words := strings.TrimPrefix(name, "LIMITD")
	near := slices.DeleteFunc(slices.Clone(known), func(other string) bool {
		return distance(other) > 1+len(words)/5 && !strings.Contains(other+"_", words+"_")
	})
	if len(near) == 0 {
		return ""
	}
	return slices.MinFunc(near, func(a, b string) int { return distance(a) - distance(b) })
}

// LogUnknownVariables warns of each variable that a node or a proxy does not read.
func LogUnknownVariables(log *slog.Logger, flags *pflag.FlagSet, known []string) {
	for _, name := range UnknownVariables(known) {
		advice := NearestVariable(name, known)
		flags.VisitAll(func(flag *pflag.Flag) {
			if config.Variable(flag.Name) == name {
				advice = "--" + flag.Name
			}
		})
		fields := []any{"name", name}
		if advice != "" {
			fields = append(fields, "did_you_mean", advice)
		}
		log.Warn("ignoring an unknown variable", fields...)
	}
}
