//go:build compat

package compat

import (
	"fmt"
	"strings"

	"limitd/e2e/framework"
)

// library returns the code of a library with the functions NAME_add and NAME_get.
func library(name string, step int) string {
	return fmt.Sprintf(`#!lua name=%[1]s
redis.register_function('%[1]s_add', function(keys) return redis.call('INCRBY', keys[1], %d) end)
redis.register_function{function_name = '%[1]s_get', description = 'reads', flags = {'no-writes'},
  callback = function(keys) return redis.call('GET', keys[1]) end}`, name, step)
}

// writeFunctions is writeSample for a library that was replaced, and one that was deleted.
func writeFunctions(old framework.Client, prefix string) (check func(framework.Client)) {
	name := strings.TrimSuffix(prefix, ":")
	old.Expect(name, "FUNCTION LOAD REPLACE", library(name, 1))
	old.Expect(name, "FUNCTION LOAD REPLACE", library(name, 3))
	old.Expect(name, "FUNCTION LOAD REPLACE", library(name+"_gone", 1))
	runScriptFor(old, name, `
		FUNCTION DELETE @_gone -> OK
		FCALL @_add 1 @:visits -> 3`)

	return func(c framework.Client) {
		c.T.Helper()
		c.Expect("*description reads flags [no-writes]*library_code "+library(name, 3), "FUNCTION LIST WITHCODE LIBRARYNAME "+name)
		c.Expect("ERR *already exists", "FUNCTION LOAD", library(name, 1))
		runScriptFor(c, name, `
			FCALL @_add 1 @:visits -> 6
			FCALL_RO @_add 1 @:visits -> ERR *write flag
			FCALL_RO @_get 1 @:visits -> 6
			FCALL @_gone_add 1 @:visits -> ERR Function not found
			FUNCTION DELETE @ -> OK
			FCALL @_add 1 @:visits -> ERR Function not found`)
	}
}
