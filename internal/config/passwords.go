package config

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"limitd/internal/auth"
	"limitd/internal/base/osutil"
)

// readFirstLine reads requirepass_file, whose other lines are not passwords.
func readFirstLine(file string) ([]string, error) {
	b, err := osutil.ReadLimited(file, auth.MaxPasswordFile)
	if err != nil {
		return nil, err
	}
	password, _, _ := strings.Cut(string(b), "\n")
	if password = strings.TrimSuffix(password, "\r"); password == "" {
		return nil, errors.New("its first line is empty: write the password there")
	}
	return []string{password}, auth.CheckPasswords(password)
}

// readPasswords fetches the passwords that are kept in files and variables.
func (c *Config) readPasswords(getenv func(string) string, es *KeyErrors) {
	fetch := func(into *[]string, key, from string, read func(string) ([]string, error)) {
		if from == "" {
			return
		}
		list, err := read(from)
		if err != nil {
			es.add(key, "%s: %v", from, err)
		}
		*into = append(*into, list...)
	}
	variable := func(name string) ([]string, error) {
		if getenv(name) == "" {
			return nil, errors.New("the variable is not set")
		}
		return []string{getenv(name)}, auth.CheckPasswords(getenv(name))
	}
	fetch(&c.fetched, "requirepass_file", c.RequirePassFile, readFirstLine)
	fetch(&c.fetched, "passwords_file", c.PasswordsFile, auth.ReadPasswords)
	for i := range c.Users {
		u := &c.Users[i]
		fetch(&u.fetched, fmt.Sprintf("user[%d].passwords_file", i), u.PasswordsFile, auth.ReadPasswords)
		fetch(&u.fetched, fmt.Sprintf("user[%d].password_env", i), u.PasswordEnv, variable)
	}
}

var looksLikeVariable = regexp.MustCompile(`\$\{[A-Za-z_][^}]*\}|^\$[A-Z_][A-Z0-9_]*$|^\$\([A-Z_][A-Z0-9_]*\)$`)

// Warnings lists valid settings that are probably mistakes. They quote no password.
func (c *Config) Warnings() (list []string) {
	const text = "%s looks like a variable, but variables are not expanded and the text itself is the password: use %s"
	if looksLikeVariable.MatchString(c.RequirePass) {
		list = append(list, fmt.Sprintf(text, "requirepass", "LIMITD_REQUIREPASS or passwords_file"))
	}
	for _, u := range c.Users {
		if looksLikeVariable.MatchString(u.Password) || slices.ContainsFunc(u.Passwords, looksLikeVariable.MatchString) {
			list = append(list, fmt.Sprintf(text, "a password of user "+u.Name, "password_env or passwords_file"))
		}
	}
	return append(list, c.warnings...)
}
