package resp

import (
	"strings"
	"testing"
)

func TestFunctionsAnswerAsRedisDoes(t *testing.T) {
	const header, f = "#!lua name=Lib\n", "redis.register_function('f', function(keys, args) return {keys, args} end)"
	sources := []string{"", f, "#!lua name=a", header, "#!lua name=other\n" + strings.Replace(f, "'f'", "'F'", 1)}
	for _, line := range []string{"lua", "lua name=", "lua name=a-b", "lua name=a name=b", "lua name=a flags=", "js name=a", " name=a", "LUA  NAME='Lib'\r", "lua name=lib"} {
		sources = append(sources, "#!"+line+"\n"+f)
	}
	for _, registration := range []string{
		"()", "('f')", "('f', g, 1)", "({}, g)", "('f', 1)", "('', g)", "('a b', g)", "(7, g)", "('F', g)", "('f', g) " + f,
		"{}", "{function_name='f'}", "{function_name={}}", "{callback=1}", "{description={}}", "{flags=1}", "{flags={'x'}}", "{flags={{}}}", "{x=1}",
		"{function_name='f', callback=g, description=''}",
		"{FUNCTION_NAME='f', callback=g, description='text', flags={'allow-stale', 'NO-WRITES', 'no-writes'}}",
		"{function_name='f', callback=function(k) return redis.call('get', k[1]) end, flags={'no-writes'}}",
		"('f', function() return KEYS[1] end)", "('f', function() return ARGV end)", "('f', function() return type(redis.register_function) end)",
		"('f', function()\nerror('no') end)", "('f', function() return redis.error_reply('MINE no') end)",
	} {
		sources = append(sources, header+"local function g(k, a) return redis.call('incrby', k[1], a[1]) end\nredis.register_function"+registration)
	}
	sources = append(sources, header+"local late = redis.register_function late('f', function() return {pcall(late, 'g', late)} end)")

	w := newTwins(t, redisServer(t))
	run := func(first [][]string, rest string) {
		t.Helper()
		for command := range strings.SplitSeq(rest, ";") {
			first = append(first, strings.Fields(command))
		}
		w.compare(first)
	}
	for _, protocol := range []string{"2", "3"} {
		hello, load := []string{"HELLO", protocol}, []string{"FUNCTION", "LOAD", header + f}
		for _, source := range sources {
			run([][]string{hello, load, {"FUNCTION", "LOAD", source}, {"FUNCTION", "LOAD", "replace", source}},
				"FUNCTION LIST WITHCODE; FCALL f 1 k 2; FCALL F 1 k x; FCALL_RO f 1 k 2; GET k; FUNCTION FLUSH")
		}
		run([][]string{hello, load, {"EVAL", header + f, "0"}, {"EVAL", "return type(redis.register_function)", "0"}},
			`FCALL f; FCALL f x; FCALL f -1; FCALL f 2 a; FCALL g x; FCALL f 2 a b c; COMMAND GETKEYS FCALL f 2 a b c;
			FUNCTION; FUNCTION x; FUNCTION LOAD; FUNCTION LOAD x y; FUNCTION LOAD REPLACE; FUNCTION FLUSH x; FUNCTION KILL;
			FUNCTION LIST LIBRARYNAME; FUNCTION LIST LIBRARYNAME lI*; FUNCTION LIST LIBRARYNAME x; FUNCTION LIST x;
			FUNCTION LIST WITHCODE WITHCODE; FUNCTION LIST LIBRARYNAME a LIBRARYNAME b; FUNCTION LIST libraryname ?ib withcode;
			FLUSHALL; SCRIPT FLUSH; SELECT 1; FCALL f 0; FUNCTION DELETE; FUNCTION DELETE lib; FUNCTION DELETE Lib; FCALL f 0;
			FUNCTION LIST; FUNCTION FLUSH ASYNC`)
	}
	load := string(commandBytes("FUNCTION", "LOAD", header+f))
	in := []byte("MULTI\r\nFCALL f 0\r\n" + load + load + "FCALL f 1 k a\r\nFUNCTION LIST\r\nFUNCTION DELETE Lib\r\n" + load + "FUNCTION FLUSH\r\nFCALL f 0\r\nEXEC\r\n")
	if want, got := exchange(t, w.redis, in), exchange(t, w.ours, in); got != want {
		t.Errorf("in a transaction\n redis: %q\nlimitd: %q", want, got)
	}
}
