// Package luagen generates Lua scripts, to compare limitd's compiler with Redis and with releases.
//
// A script nests functions, loops, scopes, errors and metamethods at random, and returns a log of
// what it saw. It always ends. It avoids what Lua leaves open: the length of a table with holes, the
// order of pairs, the wording of errors, and the signs of zero and NaN.
package luagen

import (
	"math/rand/v2"
	"regexp"
	"strings"
)

// prelude declares every name, so that any statement is valid anywhere, and can shadow one.
const prelude = `local out, fuel, saved, list, t = {}, 60, {}, {1, 2}, {4, 5, x = 6}
local a, b, c, v, f = 1, 2, 3, nil, math.abs
local function show(x)
  if type(x) == 'number' then return x ~= x and 'nan' or tostring(x + 0) end
  if type(x) == 'string' then return x:match('^user_script:%d+') or x:sub(1, 20) end
  return type(x) == 'boolean' and tostring(x) or type(x)
end
local function log(...)
  if #out < 300 then
    local all = {...}
    for i = 1, select('#', ...) do all[i] = show(all[i]) end
    out[#out + 1] = table.concat(all, ' ')
  end
  return ...
end
local function burn() fuel = fuel - 1 return fuel < 0 end
local meta = {}
for event in ('add sub mul div mod pow concat eq lt call index newindex'):gmatch('%a+') do
  meta['__' .. event] = function(...) log(event, ...) return #event, 7 end
end
meta.__unm = function() return 9 end
local o, p, heir = setmetatable({}, meta), setmetatable({x = 1}, meta), setmetatable({}, {__index = t, __newindex = t})
function t:method(n, ...) return self.x, n, ... end
`

const epilogue = `
for i = 1, math.min(#saved, 20) do log(pcall(saved[i])) log(pcall(saved[i])) end
log(a, b, c, v, t[1], t.x, #list, list[1], list[#list])
return out`

// grammar has the alternatives for each $symbol. Deep down, only the first is taken, so it must lead to an end.
var grammar = map[string][]string{
	"n":     strings.Fields("1 2 3 4 5"),
	"name":  strings.Fields("a b c"),
	"place": strings.Fields("$name $name t.x t[1] heir.x o.y"),
	"op":    strings.Fields("+ - *"),
	"order": strings.Fields("< <= > >= == ~="),
	"key":   strings.Fields("1 2 3 0 -1 1.5 1e6 'x' '1' true t log"),
	"num": {
		"$name", "$n", "$place", "0.5", "($num $op $num)", "($name $op $num)", "($num / $n)", "((0 + $num) % $n)", "(- $num)", "('$n' $op $num)",
		"(f($num))", "($cond and $num or $num)", "select('#', $values)", "#list", "#$text", "(log($num))", "(o $op $any)", "($n ^ p)", "(- o)",
		"(($function)($num, $values))", "(function(...) $name = $num return $n end)()",
	},
	"text": {"'s$n'", "show($any)", "($text .. $n .. $text)", "($text):upper()", "(('xy'):gsub('.', function(v, ...) $block return $text end))"},
	"cond": {
		"$name $order $n", "$num $order $num", "$text $order $text", "(o $order p)", "($any == $any)", "(not $any)",
		"($cond and $cond)", "($cond or $cond)", "(not ($cond))",
	},
	"any": {
		"v", "nil", "false", "o", "$num", "$text", "($cond)", "($any and $any)", "($any or $any)", "(...)", "($many)", "($table)[$key]",
		"($text .. o .. $n .. $text)",
	},
	"many": {
		"...", "log($values)", "log()", "f($num, $values)", "select($n, $values)", "unpack($table, 1, $n)", "o($values)", "t:method($values)",
		"pcall($function, $num, $values)", "xpcall(function(...) $block end, show)",
	},
	"values":   {"$name", "$any", "$many", "$any, $values", "$many, $values"},
	"table":    {"t", "{$values}", "{x = $any, $values}", "{[$key] = $any; $values}"},
	"function": {"math.abs", "function($name, ...) $body end", "function($name, v, ...) $body end", "function($name, v) $fixed end"},
	"body":     {"if burn() then return 0 end $block $return"},
	"return":   {"return $name", "return $num", "return $num, $values", "return f($num, $values)", "return log($num, $values)", "return o($values)"},
	"block":    {"$stmt;\n", "$stmt;\n$block", "$stmt;\n$stmt;\n$block"},
	"loop":     {"if burn() then break end $block if $cond then $block break end $block"},
	"stmt": {
		"log(a, b, c)", "log($values)", "$place = $num", "v = $values", "$place, $place = $num, $num", "$name, v = $num, $values",
		"local $name = $num", "local $name, $name, v = $num, $num, $values", "local v", "local w, v = $many", "f = $function", "local f = $function",
		"local function f($name, ...) $body end", "function f($name) $fixed end",
		"saved[#saved + 1] = function() $name = $name + 1 return a, b, c, v end",
		"do local $name = $num saved[#saved + 1] = function() a = a + 1 return a, b, c end $block end",
		"if $cond then $block elseif $any then $block else $block end", "if $cond then $return end",
		"for $name = $num, $num do $loop end", "for $name = '$n', 1, -0.7 do $loop end", "while $cond do $loop end", "repeat $loop until $cond",
		"for $name, v in ipairs($table) do $loop end", "for $name, v in function(n, i) if i < n then return i + 1 end end, $n, 0 do $loop end",
		"table.insert(list, $num)", "table.insert(list, 1, $num)", "log(table.remove(list, $n))", "list[#list] = nil",
		"do local u, n = {[$key] = $any}, 0 for i = 1, 9 * $n do u[i / 2], u['k' .. i] = i, i end u[$key] = nil " +
			"for k in pairs(u) do u[k], n = nil, n + 1 end log(n, next(u)) end",
		"log(pcall(function(...) $block $risk end, $values))",
	},
	"risk": {
		"error('e')", "error({err = 'E'})", "error('e', 0)", "log(v + 1)", "log(1 < v)", "log(v.x)", "v.x = 1", "v()", "log(#v)", "log(- v)", "log(#(t .. 1))",
		"({})[v] = 1", "for i = 1, v do break end", "assert(v)", "missing()", "missing = 1",
	},
}

var symbol = regexp.MustCompile(`\$[a-z]+`)

const maxDepth = 7

// Script returns the script of a seed.
func Script(seed uint64) string {
	random := rand.New(rand.NewPCG(seed, 0))
	return prelude + expand(random, strings.Repeat("log(pcall(function(...) $block $block end, 8, nil))\n", 2), 0) + epilogue
}

func expand(random *rand.Rand, text string, depth int) string {
	return symbol.ReplaceAllStringFunc(text, func(name string) string {
		if name == "$fixed" { // the body of a function without "..."
			return strings.ReplaceAll(expand(random, "$body", depth), "...", "v")
		}
		choices := grammar[name[1:]]
		choice := choices[random.IntN(len(choices))]
		if depth >= maxDepth && strings.Contains(choice, "$") {
			choice = choices[0]
		}
		return expand(random, choice, depth+1)
	})
}
