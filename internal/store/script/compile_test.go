package script

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"

	"limitd/internal/store/data"
)

// Where Lua leaves a result open, or Redis gives another, scripts keep the result of 0.5.0.
var releasedResults = []struct{ source, want string }{
	{"local t,s={z=1,a=1,[0]=1,7},'' t.z=nil t.m=1 t.z=2 t[3]=1 for k in pairs(t) do s=s..k end return s", "13za0m"},
	{"local t,s={},'' for i=20,1,-1 do t[-i]=1 end t[-3]=nil for k in pairs(t) do s=s..-k%10 end return s", "0987654321098765421"},
	{"return cjson.encode(cjson.decode('{\"z\":1,\"a\":2}'))", `{"z":1,"a":2}`},
	{"local t={1} t[9]=1 local n=#t t[9]=nil return n..#t..#{1,nil,3,nil}", "913"},
	{"local t={1,nil,3} table.remove(t) table.insert(t,5) return table.concat(t)", "15"},
	{"return ''..#setmetatable({},{__len=function() return 7 end})", "7"},
	{"local cost=0 return cost*-1 ..' '..-cost", "0 -0"},
	{"local t,i={},1 local function f() i=2 return 'x' end t[i]=f() return t[1]", "x"},
	{"local function f(n) if n==0 then return 0 end return 1+f(n-1) end return ''..f(195)", "195"},
	{"local function f(n,g) if n==0 then return g() end return 1+f(n-1,g) end return ''..f(190,function() return select(2,pcall(f,190,function() return 0 end)) end)", "380"},
	{"local function f(...) return select('#',...) end return ''..f(unpack({},1,8000))", "8000"},
	{"return type(_G.KEYS)..type(rawget(_G,'ARGV'))..tostring(_G._G==_G)..tostring(rawget(_G,'none'))", "tabletabletruenil"},
	{"return select(2,pcall(function()\nlocal x=math.floor({}) end))", "user_script:2: bad argument #1 to floor (number expected, got table)"},
}

func TestResultsOfTheLastReleaseRemain(t *testing.T) {
	vm := New()
	for _, tc := range releasedResults {
		if r := run(t, vm, tc.source); r.Text != tc.want {
			t.Errorf("%s: got %q, want %q", tc.source, r.Text, tc.want)
		}
	}
}

// A sliding log that names its members by tostring({}) would otherwise count one call.
func TestAddressesDifferBetweenRuns(t *testing.T) {
	vm := New()
	if first, second := run(t, vm, "return tostring({})").Text, run(t, vm, "return tostring({})").Text; first == second {
		t.Errorf("two runs showed %s", first)
	}
}

func TestRunsDoNotSeeReusedMemory(t *testing.T) {
	vm := New()
	for _, end := range []string{"", "error()", "while true do end"} {
		run(t, vm, "local a,b=1,setmetatable({1,2,3,4,5,6,7,8,x=1},{__index=math}) local function f() return a end "+end)
		r := run(t, vm, "local a,t=5,{} t[8]=1 local function f(x) return a,x end return cjson.encode({t,t.x or t.pi or 0,f()})")
		if want := "[[null,null,null,null,null,null,null,1],0,5]"; r.Text != want {
			t.Errorf("after %q: got %s, want %s", end, r.Text, want)
		}
	}
}

func TestEndlessRecursionIsAnError(t *testing.T) {
	vm := New()
	for _, source := range []string{
		"local function f() f() end f()",
		"tostring(setmetatable({},{__tostring=tostring}))",
		"return setmetatable({},{__index=function(t,k) return t[k] end}).x",
		"local function f() return ('x'):gsub('.',f) end f()",
		"local function f() table.sort({1,2},f) end f()",
		"local function f(...) f(...) end f(unpack({},1,8000))",
	} {
		if r := run(t, vm, source); !r.Failed || !strings.Contains(r.Text, "stack overflow") {
			t.Errorf("%s: %+v", source, r)
		}
	}
}

// depthHost notes the most frames on Go's stack.
type depthHost struct{ frames int }

func (h *depthHost) Call([][]byte) (data.Reply, int) {
	h.frames = max(h.frames, runtime.Callers(0, make([]uintptr, 4*stackSize)))
	return data.OK, 1
}

// The limits on nesting, calls and pcalls multiply to 640,000 levels, and Go cannot recover from a full stack.
func TestNestingCountsAgainstTheStack(t *testing.T) {
	p, err := Compile([]byte("return " + strings.Repeat("{", 190) + "redis.call('ping')" + strings.Repeat("}", 190)))
	if err != nil {
		t.Fatal(err)
	}
	var host depthHost
	New().Run(p, nil, nil, &host, MaxSteps)
	if slots := p.main.proto.size; host.frames < 190 || host.frames > 2*slots {
		t.Errorf("a call takes %d slots, and %d of Go's frames", slots, host.frames)
	}
}

func TestCompilerRefuses(t *testing.T) {
	names := "v"
	for i := range 150 {
		names += fmt.Sprint(",v", i)
	}
	nest := "v=" + strings.Repeat("function() return ", 90) + names + strings.Repeat(" end ", 90)
	for source, want := range map[string]string{
		"local " + names + " " + strings.Repeat(nest, 4): "at most 50000 upvalues",
		"break": "no loop to break",
		"while 1 do local function f() break end end":                      "no loop to break",
		"return function() return ... end":                                 "outside a vararg function",
		"goto x ::x::":                                                     "has no goto",
		strings.Repeat("local a ", maxLocals+1):                            "at most 200 local variables",
		"return " + strings.Repeat("f(", 9000) + strings.Repeat(")", 9000): "levels of nesting",
		"return f" + strings.Repeat("()", 9000):                            "levels of nesting",
		strings.Repeat("do ", 5000) + strings.Repeat("end ", 5000):         "levels of nesting",
	} {
		if _, err := Compile([]byte(source)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%.50s: %v", source, err)
		}
	}
}

type brokenHost struct{}

func (brokenHost) Call([][]byte) (data.Reply, int) { panic("a bug") }

func TestABugFailsTheScriptDespitePcall(t *testing.T) {
	p, err := Compile([]byte("pcall(redis.call,'ping') return 1"))
	if err != nil {
		t.Fatal(err)
	}
	vm := New()
	if r := vm.Run(p, nil, nil, brokenHost{}, MaxSteps); !r.Failed || !strings.HasPrefix(r.Text, errInternal+": a bug") {
		t.Errorf("%+v", r)
	}
	if r := run(t, vm, probe); r.Text != "2X03" {
		t.Errorf("the next script: %+v", r)
	}
}

// gcraHost has the replies that bench/gcra.lua needs.
type gcraHost map[string]data.Reply

func (h gcraHost) Call(args [][]byte) (data.Reply, int) { return h[string(args[0])], 8 }

func BenchmarkGCRA(b *testing.B) {
	source, err := os.ReadFile("../../../bench/gcra.lua")
	if err != nil {
		b.Fatal(err)
	}
	p, err := Compile(source)
	if err != nil {
		b.Fatal(err)
	}
	host := gcraHost{"TIME": data.Array(data.Bulk("1798000000"), data.Bulk("123456")), "GET": data.Bulk("1798000003123456"), "SET": data.OK}
	keys, args := [][]byte{[]byte("key")}, [][]byte{[]byte("1000000"), []byte("1000"), []byte("3600"), []byte("1")}
	b.ReportAllocs()
	for vm := New(); b.Loop(); {
		if r := vm.Run(p, keys, args, host, MaxSteps); r.Failed {
			b.Fatal(r.Text)
		}
	}
}
