package resp

import (
	"fmt"
	"strings"

	"limitd/internal/auth"
)

// The step of TestMixesOfFeatures for Redis Functions.

var mixTenant = &User{Name: "tenant", May: MayData | MayScript, Keys: []string{"calls"}}

// mixFunctions is what the users of a library have been told.
type mixFunctions struct {
	versions map[*User]string // of the library that each has loaded
	calls    int
}

const mixLibrary = `#!lua name=mix
local runs = 0
redis.register_function('count', function(keys, args)
	runs = runs + 1
	local calls = redis.call('incr', keys[1])
	assert(args[1] ~= 'fail')
	return {'%s', runs, calls}
end)`

// callFunction may replace or delete a library, and then calls its function. The caller must get its own
// version or else the shared one, with fresh variables. Only a call that succeeds may count.
func (m *mix) callFunction() {
	f := &m.functions
	m.changeLibrary(oneOf(m, auth.Anyone, mixTenant))
	u, outcome := oneOf(m, auth.Anyone, mixTenant), oneOf(m, "succeed", "succeed", "fail")
	reply := strings.Join(m.do(u, "FCALL", "count", "1", "calls", outcome), " ")
	m.confirm()
	version, own := f.versions[u]
	if !own {
		version = f.versions[auth.Anyone]
	}
	var want string
	switch {
	case m.down:
		want = "CLUSTERDOWN"
	case version == "":
		want = "ERR Function not found"
	case m.lacksRoom(reply):
		return
	case outcome == "fail":
		want = "ERR user_function:6: assertion failed"
		m.seen["function rolled back"]++
	default:
		f.calls++
		want = fmt.Sprint(version, " 1 ", f.calls, " ")
		m.seen["called a shared function"] += oneIf(!own)
		m.seen["called a tenant's function"] += oneIf(own && u == mixTenant)
	}
	if !strings.HasPrefix(reply+" ", want) {
		m.failf("the function should have replied %s", want)
	}
}

func (m *mix) lacksRoom(reply string) bool {
	return strings.HasPrefix(reply, "OOM") && (m.full || m.lowDisk.Load())
}

func (m *mix) changeLibrary(u *User) {
	versions := m.functions.versions
	switch oneOf(m, "load", "load", "delete", "keep") {
	case "load":
		version := oneOf(m, "v1", "v2", "v3")
		reply := m.do(u, "FUNCTION", "LOAD", "REPLACE", fmt.Sprintf(mixLibrary, version))[0]
		switch {
		case reply == "mix":
			versions[u] = version
		case m.down:
		case versions[u] == version || !m.lacksRoom(reply):
			m.failf("the library was refused")
		}
	case "delete":
		if m.do(u, "FUNCTION", "DELETE", "mix")[0] == "OK" {
			delete(versions, u)
		}
	}
}
