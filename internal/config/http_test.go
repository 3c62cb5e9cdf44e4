package config

import (
	"strings"
	"testing"
)

func TestGatewaySettings(t *testing.T) {
	const node = "[[node]]\nid = 'n1'\nresp = '127.0.0.1:1'\npeer = '127.0.0.1:2'\n"
	for text, want := range map[string]string{
		node + "grpc = '0.0.0.0:3'":                                  "need no password",
		"requirepass = 'pw'\n" + node + "grpc = '0.0.0.0:3'":         "",
		node + "[http]\nheaders = ['ietf']":                          "draft-10",
		node + "[http]\ntrusted_proxies = ['10.0.0.1', 'fd00::/64']": "",
		node + "[http]\ntrusted_proxies = ['0.0.0.0/0']":             "every client",
		node + "[http]\ntrusted_proxies = ['proxy']":                 "CIDR",
		node + "[http]\nallowed_hosts = ['a:80']":                    "port",
	} {
		if _, err := Parse("f.toml", []byte(text)); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s\ngot %v, want %q", text, err, want)
		}
	}
}
