package config

import (
	"cmp"

	"limitd/internal/auth"
	"limitd/internal/base/peertls"
)

// These variables hold what peers.secret_file and passwords_file would. They have no flag, which would
// show in the process list.
const (
	EnvClusterSecret = peertls.EnvSecret
	EnvPasswords     = "LIMITD_PASSWORDS"
)

// applySecrets reads those variables, after the other settings. Each replaces the configuration file's
// setting, and yields to a flag or another variable: an entrypoint may have written it to a file.
func (s Source) applySecrets(c *Config, origins map[string]string, es *KeyErrors) {
	read := func(name, rival string) string {
		text := s.Getenv(name)
		if text != "" && rival != "" {
			c.warnings = append(c.warnings, name+" is ignored, because "+rival+" is set")
			return ""
		}
		return text
	}
	c.Peers.secrets = read(EnvClusterSecret, origins["peers.secret_file"])
	if c.Peers.secrets != "" {
		c.Peers.SecretFile = ""
	}
	text := read(EnvPasswords, cmp.Or(origins["requirepass"], origins["requirepass_file"], origins["passwords_file"]))
	if text == "" {
		return
	}
	passwords, err := auth.ParsePasswords(text)
	if err != nil {
		es.add(EnvPasswords, "%v", err)
	}
	c.RequirePass = ""
	c.RequirePassFile = ""
	c.PasswordsFile = ""
	c.fetched = passwords
}

// onlySecrets hides all variables but those that supply the cluster secret or the default user's passwords.
func onlySecrets(getenv func(string) string) func(string) string {
	return func(name string) string {
		switch name {
		case EnvClusterSecret, Variable("cluster-secret-file"), Variable("peers.secret_file"),
			EnvPasswords, Variable("passwords_file"), Variable("requirepass"), Variable("requirepass_file"):
			return getenv(name)
		}
		return ""
	}
}

// Variables returns the names of the variables that [Source.Load] always reads.
func Variables() []string {
	names := []string{EnvClusterSecret, EnvPasswords}
	for _, s := range Settings() {
		names = append(names, s.Variables()...)
	}
	return names
}

// namedVariables returns those that the configuration file names.
func (c *Config) namedVariables() (names []string) {
	for _, u := range c.Users {
		if u.PasswordEnv != "" {
			names = append(names, u.PasswordEnv)
		}
	}
	for _, w := range c.Webhooks {
		names = append(names, w.SecretEnv)
	}
	return names
}
