package script

import (
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"limitd/internal/testutil/testenv"
)

// countingBudget has a limit that puts the clock out of reach.
const countingBudget = 1000 * MaxSteps

// measure returns the steps of a script with the estimated ones, the bytes that it was charged, and
// those that it allocated.
func measure(t *testing.T, source string) (steps, charged, allocated int) {
	p, err := Compile([]byte(source))
	if err != nil {
		t.Fatal(err)
	}
	vm := New()
	defer vm.reset()
	defer func() {
		if cause := recover(); cause != nil {
			t.Errorf("%s: %s", source, vm.failure(p, cause).Text)
		}
	}()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	vm.begin(countingBudget)
	vm.callBack(p.main.value())
	runtime.ReadMemStats(&after)
	return vm.steps, vm.memory, int(after.TotalAlloc - before.TotalAlloc)
}

func TestATablesCostFollowsItsEntries(t *testing.T) {
	const n = 20_000
	for _, body := range []string{
		"for i=1,n/4 do for _ in pairs{[60]=1,[3600]=1,[86400]=1} do end end",
		"for i=1,n do t[199999]=1 assert(next(t)) t[199999]=nil assert(#t==0) end",
		"for i=1,n do t[i]=i t[i]=nil end",
		"for i=1,n do t[i+3]=i t[i]=nil assert(next(t)) end",
		"for i=1,n do t[1e9+i+3]=i t[1e9+i]=nil assert(next(t)) end",
		"for i=1,n do t[i]=i end for i=1,n do t[next(t)]=nil end",
		"for i=1,n do t['k'..i]=i end for i=1,n do t[next(t)]=nil end",
		"t.a=1 for i=1,n do t[-i]=i t[-i]=nil assert(not next(t,'a')) end",
		"for i=1,n do t[i]=i end for i=1,n do t[1]=nil t[1]=i end",
		"for i=1,n do t[i]=i end for i=1,n do table.insert(t,table.remove(t,1)) end",
		"for i=n,1,-1 do t[i]=i end for i=1,n do assert(table.remove(t,1)==i) end",
		"for i=1,n do t[9*i]=i end for i=1,n do table.remove(t) end",
		"t[86400]=1 for i=1,n do table.insert(t,1,i) table.remove(t,1) end",
	} {
		steps, charged, allocated := measure(t, "local n,t=20000,{} "+body)
		if steps > 20*n || charged > 256*n || allocated > 1024*n {
			t.Errorf("%s: an entry took %d steps and %d bytes, and was charged %d", body, steps/n, allocated/n, charged/n)
		}
	}
}

// shifted is the model of the move in table.insert and table.remove.
func shifted(model map[int]value, from, by int) map[int]value {
	moved := map[int]value{}
	for key, v := range model {
		if key >= from {
			key += by
		}
		moved[key] = v
	}
	return moved
}

func TestTableBehavesLikeAnOrderedMap(t *testing.T) {
	vm := New()
	for seed := range testenv.Size[uint64](10, 40) {
		vm.begin(countingBudget)
		random, span := rand.New(rand.NewPCG(seed, 0)), []int{4, 20, 200, 9000, MaxArray - 1000}[seed%5]
		tab, model := new(table), map[int]value{}
		var elements, fields []int         // fields have negative keys, and stay here after their deletion
		for i := range 150 * int(seed%2) { // half of the tables start as arrays
			tab.setElement(i+1, number(-i))
			model[i+1] = number(-i)
		}
		for step := range 800 {
			key, v := 1+random.IntN(span), number(step)
			if random.IntN(8) < 1+6*(step/400) { // the table grows, and then shrinks
				v = value{}
			}
			if len(elements) > 0 && random.IntN(2) == 0 {
				key = elements[random.IntN(len(elements))]
			}
			switch op := random.IntN(6); {
			case op == 0 && key <= tab.length():
				vm.insertElement(tab, key, v)
				model = shifted(model, key, +1)
				model[key] = v
			case op == 1 && key <= tab.length():
				vm.removeElement(tab, key)
				delete(model, key)
				model = shifted(model, key, -1)
			case op > 3:
				key = -(key % 150)
				if !v.isNil() && !slices.Contains(fields, key) {
					fields = append(fields, key)
				}
				fallthrough
			default:
				vm.rawSet(tab, number(key), v)
				model[key] = v
			}
			unset := func(key int) bool { return model[key].isNil() }
			elements = slices.DeleteFunc(slices.Sorted(maps.Keys(model)), func(key int) bool { return key < 1 || unset(key) })
			want := slices.DeleteFunc(slices.Concat(elements, fields), unset)
			var got []int
			for k, v := vm.next(tab, value{}); !k.isNil(); k, v = vm.next(tab, k) {
				got = append(got, int(k.number))
				if v != model[int(k.number)] || v != tab.get(k) {
					t.Fatalf("seed %d, step %d: key %v has the wrong value", seed, step, k.number)
				}
			}
			if !slices.Equal(got, want) || tab.length() != slices.Max(append(elements, 0)) {
				t.Fatalf("seed %d, step %d: length %d and keys %v, want %v", seed, step, tab.length(), got, want)
			}
		}
		vm.reset()
	}
}
