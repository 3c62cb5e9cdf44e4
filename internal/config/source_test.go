package config

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"limitd/internal/auth"
	"limitd/internal/testutil/testenv"
)

type values = map[string]string

func loadLayers(t *testing.T, doc string, env, flags values) (Resolved, error) {
	return Source{File: testenv.TempFile(t, doc), Node: "n2", Flags: flags, Getenv: func(name string) string { return env[name] }}.Load()
}

func TestFlagsOverVariablesOverFile(t *testing.T) {
	r, err := loadLayers(t, threeNodes+"[log]\nlevel='warn'\nformat='json'\n[limits]\nmax_ids=5",
		values{"LIMITD_LOG_LEVEL": "error", "LIMITD_LIMITS_MAX_IDS": "6", "LIMITD_LISTEN": "127.0.0.1:9", "LIMITD_LIMITS_MAX_MEMORY": "10%", "LIMITD_PROCESS_SHORT_TIME_SLICES": "false"},
		values{"log-level": "debug"})
	c := r.Config
	if err != nil || c.Log != (Log{Level: "debug", Format: "json"}) || c.Limits.MaxIDs != 6 || c.Limits.MaxMemory.Percent != 10 || c.Process.ShortTimeSlices ||
		r.Self.RESP != "127.0.0.1:9" || c.Nodes[0].RESP != "127.0.0.1:6381" {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestErrorsNameTheirOrigin(t *testing.T) {
	for want, env := range map[string]values{
		`LIMITD_LIMITS_MAX_IDS: "x" is not a whole number`:           {"LIMITD_LIMITS_MAX_IDS": "x"},
		"LIMITD_LIMITS_MAX_HOLD: 0s is below":                        {"LIMITD_LIMITS_MAX_HOLD": "0"},
		`LIMITD_LISTEN: "x" is not host:port`:                        {"LIMITD_LISTEN": "x"},
		"LIMITD_TLS_CERT: requires tls.key":                          {"LIMITD_TLS_CERT": "x"},
		"expected 1 to 16 passwords, found 0":                        {"LIMITD_PASSWORDS_FILE": testenv.TempFile(t, " \n")},
		"found 17":                                                   {"LIMITD_PASSWORDS_FILE": testenv.TempFile(t, strings.Repeat("x\n", 17))},
		"not UTF-8":                                                  {"LIMITD_PASSWORDS_FILE": testenv.TempFile(t, "x\x00y\x00")},
		"larger than":                                                {"LIMITD_PASSWORDS_FILE": "/dev/zero"},
		"file:15: user[0].password_env: PW: the variable is not set": nil,
	} {
		_, err := loadLayers(t, threeNodes+"[[user]]\nname='a'\npassword_env='PW'\ncommands=['read']", env, nil)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// Kubernetes sets variables for each service, and the subcommands have their own.
func TestVariablesDoNotCollide(t *testing.T) {
	taken := regexp.MustCompile(`_PORT($|_)|_SERVICE_HOST$|^LIMITD_(ADDR|USER|PASSWORD|PASSWORD_FILE|TLS|CACERT|CERT|KEY|SNI|CONFIG|NODE|JOIN)$`)
	seen := map[string]bool{}
	for _, s := range Settings() {
		for _, name := range s.Variables() {
			if seen[name] || taken.MatchString(name) {
				t.Errorf("%s cannot use %s", s.Key, name)
			}
			seen[name] = true
		}
	}
}

func TestPasswordSources(t *testing.T) {
	doc := fmt.Sprintf("requirepass='overridden'\n[[user]]\nname='a:b'\npassword='${X}'\npasswords=['p1','p:2']\npassword_env='PW'\npasswords_file=%q\ncommands=['read']",
		testenv.TempFile(t, "\ufefff1\r\n\r\nf2"))
	r, err := loadLayers(t, doc, values{"PW": "env", "X": "expanded", "LIMITD_REQUIREPASS": "too"}, values{"requirepass-file": testenv.TempFile(t, "fir:st\nsecond\n")})
	if err != nil {
		t.Fatal(err)
	}
	store := auth.NewStore(r.Config.AuthUsers())
	for user, tokens := range map[string]string{
		"default": "fir:st default:fir:st",
		"a:b":     "a:b:${X} a:b:p1 a:b:p:2 a:b:env a:b:f1 a:b:f2",
		"":        "overridden too second p1 a:b: a:b:expanded default:",
	} {
		for token := range strings.FieldsSeq(tokens) {
			if got := cmp.Or(store.AuthenticateToken(token), &auth.User{}).Name; got != user {
				t.Errorf("%s logs in as %q, want %q", token, got, user)
			}
		}
	}
	if w := r.Config.Warnings(); len(w) != 1 || strings.Contains(w[0], "${X}") {
		t.Errorf("warnings: %q", w)
	}
}

func TestPolicyRestrictions(t *testing.T) {
	const all = "commands=['limit','read','admin']\n"
	for doc, want := range map[string][4]bool{ // key k, policies p and q, changing policies
		all:                                   {true, true, true, true},
		all + "keys=['*']":                    {true, true, true, true},
		all + "keys=['k*']":                   {true, false, false, false},
		all + "policies=['p*']":               {false, true, false, false},
		all + "keys=['*']\npolicies=['p']":    {true, true, false, false},
		"commands=['limit','admin']":          {true, true, true, false},
		"commands=['policy']\npolicies=['*']": {false, true, true, true},
	} {
		c, err := Parse("f", []byte(threeNodes+"[[user]]\nname='a'\npassword='x'\n"+doc))
		if err != nil {
			t.Fatal(err)
		}
		u := c.AuthUsers()[0]
		if got := [4]bool{u.MayUse([]byte("k")), u.MayUsePolicy("p"), u.MayUsePolicy("q"), u.Authorize(auth.MayPolicy) == nil}; got != want {
			t.Errorf("%q: got %v, want %v", doc, got, want)
		}
	}
}
