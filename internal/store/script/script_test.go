package script

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"limitd/internal/store/data"
	"limitd/internal/testutil/luagen"
)

// Package resp compares the language and its libraries with redis-server.

type nullHost struct{}

func (nullHost) Call([][]byte) (data.Reply, int) { return data.Reply{}, 1 }

func run(t testing.TB, vm *VM, source string) Result {
	p, err := Compile([]byte(source))
	if err != nil {
		t.Fatal(err)
	}
	return vm.Run(p, nil, nil, nullHost{}, MaxSteps)
}

var runaways = []string{
	"while true do end",
	"local function f() while true do pcall(f) end end f()",
	"return pcall(function() while true do end end)",
	"return xpcall(function() while true do end end, type)",
	"local function f() return f() end f()",
	"return ('x'):rep(2^26)",
	"local s='x' while true do s=s..s end",
	"local t={} while true do t[#t+1]=('x'):rep(1e6) end",
	"local t while true do t={next=t} t[65000]=1 end",
	"local t while true do t={t,[65000]=1} end",
	"local t while true do t={t} t.x=1 end",
	"return ('a'):rep(70):find(('a*'):rep(9)..'b')",
	"return ('a'):rep(1e4):gsub('.', ('%0'):rep(1e4))",
	"local a,b=('x'):rep(1e6),('x'):rep(1e6) while a<=b do end",
	"local t={} t[65000]=1 t[65000]=nil while #t==0 do end",
	"table.insert({}, -2^31, 1)",
	"local t={} setmetatable(t,{__newindex=t}).x=1",
	"local t={} for i=1,15 do t={t,t,t,t} end return t",
	"local t={} for i=1,15 do t={t,t,t,t} end return cjson.encode(t)",
	"local function f(...) while true do math.max(...) end end f(('x'):rep(7000):byte(1,-1))",
	"while true do redis.call('ping') end",
	"local s,t=('x'):rep(1e6),{} for i=1,90 do t=setmetatable({},{__index=t}) for j=1,9 do t['k'..j]=1 end end while not t[s] do end",
	"local s,t=(' '):rep(1e6)..1,{} for i=1,7000 do t[i]=s end return math.max(unpack(t))",
	"local s,t=('x'):rep(6e4),{} for i=1,3000 do local k=s:sub(i) t[k]=1 t[k]=nil end while not next(t) do end",
	"local t={} t[199999]=1 t[199999]=nil while #t==0 do end",
	"local t={[199999]=1} while next(t) do end",
	"local t={} while true do t[199999]=1 t[199999]=nil end",
	"for i=1,1,0 do end",
	"repeat until false",
	"return xpcall(error, function() while true do end end)",
	"local t={1} table.foreach(t, function(i) t[i+1]=1 end)",
	"local function f(...) return arg end while true do f(unpack({},1,8000)) end",
	"local t={} for i=1,5e4 do t[2*i]=1 end while true do table.insert(t,1,1) table.remove(t,1) end",
	"table.insert({[200000]=1},1,1)",
	"for _ in type,1 do end",
	"local f while true do local g=f f=function() return g end end",
	"local function f(...) return f(...) end f(unpack({},1,8000))",
	"local a,b=('x'):rep(1e6),('x'):rep(1e6) while {" + strings.Repeat("a==b,", 13000) + "} do end",
	"local a=('x'):rep(1e6) return a" + strings.Repeat("..a", 20000),
	"local a=1 while type(" + strings.Repeat("a^a,", 16000) + "a) do end",
}

const probe = "local n=0 local function f() n=n+1 end pcall(f) f() return table.concat({n,('x'):upper(),#KEYS,math.floor(math.pi)})"

func TestRunawaysStop(t *testing.T) {
	vm := New()
	for _, source := range runaways {
		if r := run(t, vm, source); !r.OverBudget || !r.Failed || r.Type != data.ReplyError {
			t.Errorf("%s: %.200v", source, r)
		}
		if r := run(t, vm, probe); r.Text != "2X03" {
			t.Fatalf("after %s: %+v", source, r)
		}
	}
}

// hostOfCosts answers a command that is a number at that cost in steps.
type hostOfCosts struct{ calls int }

func (h *hostOfCosts) Call(args [][]byte) (data.Reply, int) {
	h.calls++
	steps, _ := strconv.Atoi(string(args[0]))
	return data.OK, steps
}

func TestOnlyTheTwoHeaviestCommandsAreExempt(t *testing.T) {
	for _, tc := range []struct {
		costs        string
		limit, calls int
		over         bool
	}{
		{"5e6,1,5e6,1", MaxSteps, 4, false},
		{"4e5,4e5,5e6,5e6,1", MaxSteps, 5, false},
		{"5e6,5e6,5e6,1", MaxSteps, 3, true},
		{"6e5,6e5,6e5,6e5,1", MaxSteps, 4, true},
		{"5e6,1", 5000, 1, true},
	} {
		p, err := Compile([]byte("for _, n in ipairs{" + tc.costs + "} do redis.call(n) end"))
		if err != nil {
			t.Fatal(err)
		}
		var host hostOfCosts
		if r := New().Run(p, nil, nil, &host, tc.limit); r.OverBudget != tc.over || host.calls != tc.calls || r.Steps < 2*MaxSteps {
			t.Errorf("%+v: %d calls, %+v", tc, host.calls, r)
		}
	}
}

// These would take under 90,000 steps if a string counted like a number, but go through 10 GB.
func TestWorkOnLongStringsIsCounted(t *testing.T) {
	for _, operation := range []string{"a<b", "a==b", "t[a]", "tonumber(a)", "a..''"} {
		source := "local a,b,t=('0'):rep(1e6),('0'):rep(1e6),{} for i=1,20 do t['k'..i]=1 end for i=1,10000 do local _=" + operation + " end"
		if r := run(t, New(), source); r.Steps < 100_000 && !r.OverBudget {
			t.Errorf("%s: counted %d steps", operation, r.Steps)
		}
	}
}

func BenchmarkRunaway(b *testing.B) {
	for i, source := range runaways {
		b.Run(fmt.Sprint(i), func(b *testing.B) {
			for vm := New(); b.Loop(); {
				run(b, vm, source)
			}
		})
	}
}

func TestScriptsCannotReachOutOrLeaveState(t *testing.T) {
	vm := New()
	sources := []string{
		"getmetatable('').__index.upper=nil", "getmetatable('').__index={}", "getmetatable(_G).__index.math=1", "rawset(_G,'math',1)",
		"function math.floor() end", "function string:upper() end", "local a a,math.pi=1,2", "setmetatable('',{})", "cjson.null.x=1",
		"KEYS[1]=1 error()", "local function f() return 1+f() end f()", "local t={} t[1]=t return t",
	}
	for name := range strings.FieldsSeq("os io load loadstring dofile require coroutine debug setfenv getfenv print channel") {
		sources = append(sources, "return "+name)
	}
	for _, source := range sources {
		if r := run(t, vm, source); !r.Failed || run(t, vm, probe).Text != "2X03" {
			t.Errorf("%s: %+v", source, r)
		}
	}
	draw := func() string {
		run(t, vm, "math.randomseed(1)")
		return run(t, vm, "return tostring(math.random())").Text
	}
	if first, second := draw(), draw(); first == second {
		t.Error("one script seeded the next")
	}
}

func TestCompilationIsBounded(t *testing.T) {
	var numbers strings.Builder
	for i := range 9000 {
		fmt.Fprint(&numbers, i, ",")
	}
	for _, source := range []string{"return {" + numbers.String() + "}", "return a" + strings.Repeat("+a", 30000), strings.Repeat(" ", MaxSource+1)} {
		if _, err := Compile([]byte(source)); err == nil || !strings.Contains(err.Error(), "at most") {
			t.Errorf("%.20q: %v", source, err)
		}
	}
}

// FuzzScript: no script makes the compiler or the VM panic, or affects the next.
func FuzzScript(f *testing.F) {
	text, err := os.ReadFile("../../../resp/testdata/scripts.lua")
	if err != nil {
		f.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		f.Add(line)
	}
	for seed := range uint64(10) {
		f.Add(luagen.Script(seed))
	}
	vm := New()
	f.Fuzz(func(t *testing.T, source string) {
		p, err := Compile([]byte(source))
		if err != nil {
			if strings.Contains(err.Error(), "runtime error") || strings.Contains(err.Error(), "*ast.") {
				t.Fatal(err)
			}
			return
		}
		if r := vm.Run(p, nil, nil, nullHost{}, 20_000); strings.HasPrefix(r.Text, errInternal) {
			t.Fatal(r.Text)
		}
		if run(t, vm, probe).Text != "2X03" {
			t.Fatal("the script changed the VM")
		}
	})
}

// One statement can run for a second, so the clock must be read inside it.
func TestALongStatementIsInterrupted(t *testing.T) {
	for _, operation := range []string{"-tiny", "a==b", "a<b", "t[a]"} {
		p, err := Compile([]byte("local tiny,a,b,t=ARGV[1],ARGV[2],ARGV[3],{[ARGV[3]]=1} type(" + strings.Repeat(operation+",", 10000) + "redis.call(1))"))
		if err != nil {
			t.Fatal(err)
		}
		var host hostOfCosts
		args := [][]byte{[]byte("5e-324"), make([]byte, MaxString), make([]byte, MaxString)}
		if r := New().Run(p, nil, args, &host, 1000); !r.OverBudget || host.calls > 0 {
			t.Errorf("%s ran to its end: %+v", operation, r)
		}
	}
}

// Growing a long reply step by step would take much of the script's time.
func TestALongReplyIsAllocatedOnce(t *testing.T) {
	vm := New()
	items := make([][]byte, data.MaxLength)
	list := vm.stringList(items)
	var r data.Reply
	allocations := testing.AllocsPerRun(5, func() {
		vm.begin(MaxSteps)
		defer vm.end()
		r = vm.toReply(list, 0)
	})
	if allocations != 1 || len(r.Items) != len(items) {
		t.Errorf("%v allocations for %d items", allocations, len(r.Items))
	}
}
