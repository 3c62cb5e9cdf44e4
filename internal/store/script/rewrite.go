package script

import (
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/yuin/gopher-lua/ast"
)

// The syntax tree is rewritten where gopher-lua differs from Lua 5.1, or where one
// instruction could allocate without bound. The names in parentheses are in operators.go.
//
//	a, b = b, a        through temporaries: gopher-lua assigns a before it reads it
//	t[k] = v           (set): charges memory and protects the libraries
//	{[k] = v}          (table), (key): charge memory
//	a .. b             (concat): charges memory and formats numbers with 14 digits
//	a % b              (mod): a - floor(a/b)*b, which rounds differently from fmod
//	for i = a, b       (for): accepts numeric strings
//	010                decimal, not octal
//	redis.call(...)    (call), as a statement, also under a local name: does not convert the reply

// Bounds that keep compilation, which is quadratic in both, within milliseconds.
const (
	maxNesting = 200
	maxNames   = 2000 // distinct names and literals
)

type rewriter struct {
	depth int
	names map[string]bool

	aliases map[string]bool // local variables that were declared as redis.call
}

// isRedisCall reports whether fn is likely to be redis.call. (call) checks that when it runs.
func (w *rewriter) isRedisCall(fn ast.Expr) bool {
	if name, ok := fn.(*ast.IdentExpr); ok {
		return w.aliases[name.Value]
	}
	field, ok := fn.(*ast.AttrGetExpr)
	if !ok {
		return false
	}
	lib, _ := field.Object.(*ast.IdentExpr)
	name, _ := field.Key.(*ast.StringExpr)
	return lib != nil && name != nil && lib.Value == "redis" && name.Value == "call"
}

func rewrite(chunk []ast.Stmt) []ast.Stmt {
	w := rewriter{names: map[string]bool{}, aliases: map[string]bool{}}
	w.block(chunk)
	return chunk
}

func (w *rewriter) enter() {
	if w.depth++; w.depth > maxNesting || len(w.names) > maxNames {
		panic(fmt.Sprintf("a script has at most %d levels of nesting and %d distinct names and literals", maxNesting, maxNames))
	}
}

// at gives a new node the position of another, for error messages.
func at[T ast.PositionHolder](from ast.PositionHolder, n T) T {
	n.SetLine(from.Line())
	n.SetLastLine(max(from.Line(), from.LastLine()))
	return n
}

// single cuts an expression to one value.
func single(e ast.Expr) ast.Expr {
	switch e := e.(type) {
	case *ast.FuncCallExpr:
		e.AdjustRet = true
	case *ast.Comma3Expr:
		e.AdjustRet = true
	}
	return e
}

func operator(from ast.PositionHolder, name string, args ...ast.Expr) ast.Expr {
	single(args[len(args)-1])
	return at(from, &ast.FuncCallExpr{Func: at(from, &ast.IdentExpr{Value: name}), Args: args, AdjustRet: true})
}

func (w *rewriter) block(stmts []ast.Stmt) {
	w.enter()
	for i, s := range stmts {
		stmts[i] = w.stmt(s)
	}
	w.depth--
}

func (w *rewriter) exprs(list []ast.Expr) {
	for i := range list {
		w.each(&list[i])
	}
}

func (w *rewriter) each(exprs ...*ast.Expr) {
	w.enter()
	for _, e := range exprs {
		*e = w.expr(*e)
	}
	w.depth--
}

func (w *rewriter) stmt(s ast.Stmt) ast.Stmt {
	switch s := s.(type) {
	case *ast.AssignStmt:
		w.exprs(s.Lhs)
		w.exprs(s.Rhs)
		return assignment(s)
	case *ast.FuncDefStmt:
		target := s.Name.Func
		if target == nil {
			target = at(s, &ast.AttrGetExpr{Object: s.Name.Receiver, Key: at(s, &ast.StringExpr{Value: s.Name.Method})})
			s.Func.ParList.Names = append([]string{"self"}, s.Func.ParList.Names...)
		}
		return w.stmt(at(s, &ast.AssignStmt{Lhs: []ast.Expr{target}, Rhs: []ast.Expr{s.Func}}))
	case *ast.LocalAssignStmt:
		for i := range min(len(s.Names), len(s.Exprs)) {
			if w.isRedisCall(s.Exprs[i]) {
				w.aliases[s.Names[i]] = true
			}
		}
		// gopher-lua takes "local f = function" for "local function f", which alone has a last line.
		if w.exprs(s.Exprs); len(s.Exprs) == 1 && s.LastLine() == 0 {
			if _, ok := s.Exprs[0].(*ast.FunctionExpr); ok {
				s.Exprs = append(s.Exprs, at(s, &ast.NilExpr{}))
			}
		}
	case *ast.FuncCallStmt:
		w.each(&s.Expr)
		if call, ok := s.Expr.(*ast.FuncCallExpr); ok && w.isRedisCall(call.Func) {
			call.Args = slices.Insert(call.Args, 0, call.Func)
			call.Func = at(call.Func, &ast.IdentExpr{Value: "(call)"})
		}
	case *ast.ReturnStmt:
		w.exprs(s.Exprs)
	case *ast.DoBlockStmt:
		w.block(s.Stmts)
	case *ast.WhileStmt:
		w.each(&s.Condition)
		w.block(s.Stmts)
	case *ast.RepeatStmt:
		w.each(&s.Condition)
		w.block(s.Stmts)
	case *ast.IfStmt:
		w.each(&s.Condition)
		w.block(s.Then)
		w.block(s.Else)
	case *ast.NumberForStmt:
		for _, bound := range []*ast.Expr{&s.Init, &s.Limit, &s.Step} {
			if w.each(bound); *bound != nil {
				*bound = operator(s, "(for)", *bound)
			}
		}
		w.block(s.Stmts)
	case *ast.GenericForStmt:
		w.exprs(s.Exprs)
		w.block(s.Stmts)
		// Through three temporaries, because gopher-lua does not clear those that are not given.
		var t temporaries
		t.Exprs, s.Exprs = s.Exprs, []ast.Expr{t.add(s), t.add(s), t.add(s)}
		return t.before(s, s)
	case *ast.GotoStmt, *ast.LabelStmt:
		panic(fmt.Sprintf("%s:%d: Lua 5.1 has no goto", chunkName, s.Line()))
	}
	return s
}

// temporaries declares local variables that a script cannot name.
type temporaries struct{ ast.LocalAssignStmt }

func (t *temporaries) add(from ast.Stmt) ast.Expr {
	name := "(" + strconv.Itoa(len(t.Names)) + ")"
	t.Names = append(t.Names, name)
	return at(from, &ast.IdentExpr{Value: name})
}

func (t *temporaries) before(from ast.Stmt, stmts ...ast.Stmt) ast.Stmt {
	return at(from, &ast.DoBlockStmt{Stmts: append([]ast.Stmt{at(from, &t.LocalAssignStmt)}, stmts...)})
}

// assignment evaluates all targets and values first, and then assigns from right to left.
func assignment(s *ast.AssignStmt) ast.Stmt {
	assign := func(target, value ast.Expr) ast.Stmt {
		if field, ok := target.(*ast.AttrGetExpr); ok {
			return at(s, &ast.FuncCallStmt{Expr: operator(s, "(set)", field.Object, field.Key, value)})
		}
		return at(s, &ast.AssignStmt{Lhs: []ast.Expr{target}, Rhs: []ast.Expr{value}})
	}
	_, isField := s.Lhs[0].(*ast.AttrGetExpr)
	if _, isSum := s.Rhs[0].(*ast.ArithmeticOpExpr); len(s.Lhs) == 1 && len(s.Rhs) == 1 && (isField || isSum) {
		return assign(s.Lhs[0], s.Rhs[0])
	}
	var t temporaries
	for _, target := range s.Lhs {
		if field, ok := target.(*ast.AttrGetExpr); ok {
			t.Exprs = append(t.Exprs, field.Object, field.Key)
			field.Object, field.Key = t.add(s), t.add(s)
		}
	}
	t.Exprs = append(t.Exprs, s.Rhs...)
	stmts := make([]ast.Stmt, len(s.Lhs))
	for i, target := range s.Lhs {
		stmts[len(stmts)-1-i] = assign(target, t.add(s))
	}
	return t.before(s, stmts...)
}

func (w *rewriter) expr(e ast.Expr) ast.Expr {
	switch e := e.(type) {
	case *ast.IdentExpr:
		w.names[e.Value] = true
	case *ast.StringExpr:
		w.names[e.Value] = true
	case *ast.NumberExpr:
		x, ok := parseNumber(e.Value)
		if !ok {
			panic(fmt.Sprintf("%s:%d: malformed number near '%s'", chunkName, e.Line(), e.Value))
		}
		e.Value = strconv.FormatFloat(math.Abs(x), 'e', -1, 64)
		w.names[e.Value] = true
	case *ast.AttrGetExpr:
		w.each(&e.Object, &e.Key)
	case *ast.TableExpr:
		for _, f := range e.Fields {
			if w.each(&f.Key, &f.Value); f.Key != nil {
				if _, named := f.Key.(*ast.StringExpr); !named {
					f.Key = operator(e, "(key)", f.Key)
				}
				single(f.Value)
			}
		}
		return operator(e, "(table)", e)
	case *ast.FuncCallExpr:
		w.names[e.Method] = true
		w.each(&e.Func, &e.Receiver)
		w.exprs(e.Args)
	case *ast.FunctionExpr:
		w.block(e.Stmts)
	case *ast.StringConcatOpExpr:
		w.each(&e.Lhs, &e.Rhs)
		return operator(e, "(concat)", e.Lhs, e.Rhs)
	case *ast.ArithmeticOpExpr:
		if w.each(&e.Lhs, &e.Rhs); e.Operator == "%" {
			return operator(e, "(mod)", e.Lhs, e.Rhs)
		}
	case *ast.LogicalOpExpr:
		w.each(&e.Lhs, &e.Rhs)
	case *ast.RelationalOpExpr:
		w.each(&e.Lhs, &e.Rhs)
	case *ast.UnaryMinusOpExpr:
		w.each(&e.Expr)
	case *ast.UnaryNotOpExpr:
		w.each(&e.Expr)
	case *ast.UnaryLenOpExpr:
		w.each(&e.Expr)
	}
	return e
}
