-- Each line is a script that must answer as on Redis, with KEYS = {k} and ARGV = {3, 1e3}. A pilcrow is a line break.
local function f() local a,b=1,2 a,b=b,a return a..b end return f()
local t,i={1,2,3},1 i,t[i]=i+1,20 t[2],t[3]=t[3],t[2] return t
local r={} for _,s in ipairs({'1e3','1e-05','inf','9223372036854775808','0x1F',' 5 ','010','1_0','','5x','0b1','1e999','.5','5.','-'}) do r[#r+1]=tostring(tonumber(s)) end return r
return {'010'+0, -'010', '1e1'*'2', 010, 0x10, '7'%'4', '2'^3, ARGV[2]/4, tonumber('ff',16), tonumber('z',36), tostring(1e999)}
return {tostring(0.1+0.2), tostring(314922250.123456), tostring(1798151050123456), 1e14 ..'', 1e-5 ..'', tostring(1/0), tostring(-math.huge), 2^53 ..''}
return {string.format('%.3f %g %5s|%-5s|%.2s %x %X %o %c %q %% %+d %i', '1.5', 1/3, 'é', 1, 'abc', 255, 255, 8, 65, 'a"\n\0', 3.9, '4'), ('%5f'):format(1/0)}
return {-5%3, 5%-3, tostring(1%0.1), tostring(5.3%1), math.log10(1000), math.ceil('1.2'), math.pow(2,10), {math.modf(3.5)}, tostring(math.exp(-0.5)), tostring(1.1^7.5)}
return {3.99, -3.99, true, false, 'x', {1,{2}}, 1e30, nil, 5}
return {('THE (quick) fox'):find('%f[%a]%a+%f[%A]', 2)}
return {('hello world'):gsub('o', {o='0'}), ('abc'):gsub('%w', function(c) if c~='b' then return c:upper() end end), ('a.b'):find('.',1,true)}
return {('abc'):byte(1,-1)}
return {string.rep('ab','2'), ('é\200'):upper(), ('abc'):reverse(), string.char(0,255), string.len(1.50), ('abc'):sub('2'), ('a]-'):match('[]a-]+')}
local t={3,1,2} table.sort(t) t[#t]=nil table.insert(t,7) table.insert(t,1,0.1) local x=table.remove(t) table.sort(t,function(a,b) return a>b end) return {x,table.concat(t,','),table.getn(t),table.maxn(t),select('#',table.remove({}))}
local t={} t[4000000]=1 t[1798151050]=2 t[0]=3 local n=0 for k,v in pairs(t) do n=n+v end return {n,#t,t[4000000]}
local function f(...) return select('#',...), select(-1,...), ... end return {{f(1,nil,3)}, {(f(1))}, {1,2,x=f(7,8)}, {unpack({1,2,3},2)}}
local n=0 for i=1,ARGV[1] do n=n+i end for k in next,{5,6} do n=n+k end repeat local z=n n=n+1 until z>10 return n
local f=1 local f=function() return f end local function g(n) if n>0 then return g(n-1) end return 9 end return {f(),g(1000)}
local n=0 local function add() n=n+1 end pcall(function() pcall(error) add() error('x') end) add() n=n+1 add() return n
local f pcall(function() local x=5 f=function() return x end error() end) pcall(function(a,b) return a,b end,1,2) return f()
local fs={} for i=1,3 do fs[i]=function() i=i+1 return i end end for _,v in ipairs({7,8}) do fs[4]=function() return v end break end local x,y,z,w,q,r,s,u=0,0,0,0,0,0,0,0 return {fs[1](),fs[1](),fs[2](),fs[4]()}
local C={} C.__index=C function C.new(n) return setmetatable({n=n},C) end function C:add(d) self.n=self.n+d return self end C.__concat=function(a,b) return 'c' end return {C.new(1):add(2).n, C.new(1)..'x'}
local log={} local t=setmetatable({}, {__newindex=log, __tostring=function() return 'T' end}) t.a=1 return {log.a, tostring(t), rawget(t,'a')}
return {{pcall(error,'100%s')}, {pcall(error,{err='E x'})}, {xpcall(function() error('a',0) end, function(e) return e..'!' end)}, {pcall(math.max,1,2)}}
return {cjson.encode({1,'a/"\n\1\255',true,{},{a=0.1},cjson.null,1798151050123}), cjson.encode({[1]=1,[3]=3}), cjson.encode({[0]=1})}
local v=cjson.decode(' {"a": [1e2, null, "\\u00e9\\ud83d\\ude00\\n\255\\\\"], "b": {"c": false}}') return {v.a[1], v.a[2]==cjson.null, v.a[3], v.b.c==false, cjson.decode('5')}
return cjson.decode('{')
return cjson.encode({[100]=1})
return {bit.band(12,10), bit.bor(1,2,4), bit.lshift(1,31), bit.rshift(-1,28), bit.tohex(255,4), bit.bnot(0), bit.tobit(2^32+5)}
redis.call('set',KEYS[1],0.1) redis.call('set','b',1798151050.123456) redis.call('set','c',1e17) return redis.call('mget','k','b','c','none')
return {redis.call('set','k',1,'ex',100), redis.call('get','none')==false, redis.call('type','k').ok, redis.call('ttl','none'), #redis.call('TIME'), redis.call('ping')}
return {redis.sha1hex(''), redis.replicate_commands(), redis.status_reply('FINE'), redis.error_reply('x'), redis.error_reply('-MY error'), {double=0.5}, {map={a=1}}}
redis.log(redis.LOG_DEBUG,'x') return redis.error_reply('key does not\r\nexist')
redis.call('lpush','k',1)¶return {pcall(redis.call,'incr','k')}
redis.call('lpush','k',1)¶local x=1¶redis.call('incr','k')
return redis.call('nope')
return redis.call('get')
return redis.call('get',{})
return redis.call()
error('x')
error({err='MY x'})
assert(false,'no')
return nil+1
return os
return io
x=1
function f() end
tonumber=nil
redis.call=nil
rawset(math,'pi',3)
setmetatable(_G,{})
table.insert(string,1)
setmetatable({}, {__newindex=math}).pi=3
return (
#!lua flags=no-writes¶return redis.call('incr','k')
#!lua flags=what¶return 1
local n=0 local redis={call=function(x) n=x end} redis.call(7) return n
local call=redis.call local again=call call('set','k',1) again('incr','k') return call('get','k')
local n,call=0,redis.call call=function(...) n=select('#',...) end call(1,unpack({2,3})) return n
local n,call=0,redis.call do local call=setmetatable({},{__call=function(_,x) n=x end}) call(5) end return n
local call=redis.call return {tostring(pcall(function() call('nosuch') end)), tostring(pcall(function() call=nil call() end))}
local r={} for _,n in ipairs({1e14,1798151050123456,-2^53,99999999999999984,1e17}) do redis.call('set','k',n) r[#r+1]=redis.call('get','k') end return r
local function f() tonumber=nil end f()
return {struct.pack('Bc0I', 3, 'abc', 7), struct.unpack('Bc0I', struct.pack('Bc0I', 3, 'abc', 7))}
return {struct.pack('>!4bi3hd s c2x<f', -1, -2, 513, 0.1, 'text', 'abc', 1.5), struct.size('!bdh'), struct.size('>!2bi8xc5')}
return {struct.unpack('>i2sc0', '\255\254' .. '2\0abc')}
return {struct.unpack('<i16>I3', struct.pack('<i16>I3', -5, 2^24 + 9)), struct.pack('>i12L', -2, 2^63 + 2^20)}
return {struct.unpack('B', 'abc', 3)}
return {struct.unpack('', 'abc', 4)}
return struct.unpack('B', 'abc', 4)
return struct.unpack('B', 'abc', 0)
return struct.unpack('s', 'abc')
return struct.unpack('bc0', '\255abc')
return {(pcall(struct.unpack, 'c0', 'abc')), (pcall(struct.pack, '!3b', 1)), (pcall(struct.pack, 'i33', 1)), (pcall(struct.size, 'c99999999999'))}
return struct.pack('c4', 'abc')
return struct.pack('q', 1)
return struct.pack('i')
return struct.size('s')
redis.call('mset', 'a1', 1, 'a2', 2, 'b', 3) redis.call('sadd', 'a3', 1) redis.call('del', 'a2') local r = redis.call('scan', 0, 'match', 'a*', 'count', 1000) table.sort(r[2]) return r
redis.call('set', 'a', 1) redis.call('sadd', 'b', 1) return redis.call('SCAN', '0', 'TYPE', 'SET', 'COUNT', 1000)
return {redis.pcall('scan', 'x'), redis.pcall('scan', 0, 'count', 0), redis.pcall('scan', 0, 'match'), redis.pcall('scan')}
return {redis.call('publish', 'c', 'm'), redis.pcall('publish', 'c')}
#!lua flags=no-writes¶return redis.pcall('publish', 'c', 'm')
local n=1 local function f() n=n+1 return 10 end return {n+f(), n%f(), n..f(), (n)*f(), n<f()-4}
return {({'a',[1]='b'})[1], ({[1]='b','a'})[1], ({[1]='b',nil})[1] or 0, ({0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,[1]='b'})[1]}
local fs,n={},0 repeat local x=n fs[#fs+1]=function() x=x+1 return x end n=n+1 until (function() return x>1 end)() return {fs[1](),fs[1](),fs[3]()}
local r={} for i=0.1,2,0.7 do r[#r+1]=('%.17g'):format(i) end for i=1,0/0 do r[1]=0 end return r
local nan=0/0 return {nan<=nan, nan>=1, nan==nan, nan~=nan, (pcall(rawset,{},nan,1)), (pcall(next,{a=1},'b')), 'a'<='a', 'b'<='a'}
local m={__le=function() return 1 end} local a,b=setmetatable({},m),setmetatable({},m) return {a<=b, a>=b, (pcall(function() return a<b end))}
local t=setmetatable({},{__metatable='no'}) return {getmetatable(t), (pcall(setmetatable,t,{})), getmetatable(1) or 0}
local math,KEYS={floor=function() return 7 end},{'own'} return {math.floor(1), KEYS[1], _G.KEYS[1], _G.math.floor(1.5)}
local n=0 for i=1,100 do for k,v in pairs{[60]=1,[3600]=2,[86400]=3} do n=n+k*v end end return n
local q,head,tail,n={},1,0,0 for i=1,5000 do tail=tail+1 q[tail]=i n=n+q[head] q[head]=nil head=head+1 end return {n,#q,next(q)==nil}
local t={} for i=200,1,-1 do t[i]=i end local all=table.concat(t) table.remove(t,1) table.remove(t,20) table.remove(t,150) table.insert(t,7,'x') return {all,t}
local t,u={},{} for i=70,1,-1 do t[i]=-i u[i]=i end table.sort(t) return {t,u,#u,cjson.encode(u),unpack(u)}
local t,n={},0 for i=1,300 do t[i]=i t['k'..i]=i end for k,v in pairs(t) do t[k]=nil n=n+v end t.k200=1 return {n,next(t)}
local n=0 return {select('#',table.foreach({1,2,x=4},function(k,v) n=n+v end)),n,table.foreach({x=4},function(k,v) return k..v,1 end)}
local t,s={5,6,7,x=1},'' table.foreachi(t,function(i,v) s=s..i..tostring(v) t[3]=nil t[4]=1 end) return {s,tostring(table.foreachi({1,2},function(i) return i>1 end))}
return table.foreach({},1)
return table.foreachi(nil,type)
local t={} for k,v in string.gfind('a=1, b=2','(%w)=(%w)') do t[#t+1]=v..k end return {t,('xy'):gfind('.')()}
return {collectgarbage(),collectgarbage('collect'),collectgarbage('stop'),collectgarbage('restart'),collectgarbage('count')>0,type(collectgarbage('step')),collectgarbage('setpause',200),collectgarbage('setstepmul',200)}
return collectgarbage('all')
return collectgarbage('step',{})
local function f(a,...) return {arg.n,tostring(arg[1]),tostring(arg[3])} end return {f(),f(1),f(1,2),f(1,nil,3,4,nil)}
local arg=1 local function f(...) local was=type(arg) return was,... end local function g() return arg end return {g(),f(2)}
local o={} function o:f(...) return function() arg.n=arg.n+1 return arg.n end end local a,b=o:f(1,2),o:f() return {a(),a(),b()}
local function f(arg,...) local function g(...) return ... end return g(unpack(arg)) end return {f(1,2,3)}
return arg
return {redis.call('ping','hello'),redis.call('PING',12),redis.call('ping',''),redis.pcall('ping','a','b')}
return redis.pcall('time','a')
return {{xpcall(error,function() error('again') end)},{xpcall(error,error)},{xpcall(error,nil)},{xpcall(error,setmetatable({},{__call=type}))},{xpcall(function() return 1 end,2)}}
return {xpcall(function() error('a',0) end,function(e) if #e<3 then error(e..'b',0) end return e,1 end)}
return {select('#',xpcall(error,function() end)),xpcall(error,function() redis.call('incrby','k','x') end)}
