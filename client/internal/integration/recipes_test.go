package integration

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"limitd/client"
)

var deviceSecret = []byte("only for this test")

func passwordMatches(_, password string) bool { return password == "right" }

// loginRecipes has the Go code of examples/login-recipes.md.
func loginRecipes(limits *client.Client) http.Handler {
	mux := http.NewServeMux()

	deviceToken := func(user string) string {
		mac := hmac.New(sha256.New, deviceSecret)
		mac.Write([]byte(user))
		return hex.EncodeToString(mac.Sum(nil))
	}
	attempt := func(r *http.Request, user string) client.Request {
		attrs := client.Attrs{"user": user, "ip": client.RemoteIP(r, 0).String(), "device": "new"}
		cookie, err := r.Cookie("device")
		if err == nil && hmac.Equal([]byte(cookie.Value), []byte(deviceToken(user))) {
			attrs["device"] = "known"
		}
		return client.Request{Policy: "login", Attrs: attrs}
	}
	fail := func(int) client.Settlement { return client.SettleFail }
	succeed := func(w http.ResponseWriter, r *http.Request, user string) {
		http.SetCookie(w, &http.Cookie{Name: "device", Value: deviceToken(user), Path: "/", MaxAge: 365 * 86400, Secure: true, HttpOnly: true})
		if permit, ok := client.PermitFrom(r.Context()); ok {
			permit.Report(client.Outcome(true))
		}
	}

	mux.HandleFunc("POST /api/login", func(w http.ResponseWriter, r *http.Request) {
		var body struct{ User, Password string }
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 4096)).Decode(&body); err != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		describe := func(r *http.Request) client.Request { return attempt(r, body.User) }
		limited := limits.Middleware(describe, client.MiddlewareOptions{Settle: fail})
		limited(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !passwordMatches(body.User, body.Password) {
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			succeed(w, r, body.User)
		})).ServeHTTP(w, r)
	})

	describe := func(r *http.Request) client.Request { return attempt(r, r.PostFormValue("user")) }
	limited := limits.Middleware(describe, client.MiddlewareOptions{
		Settle: fail,
		OnRefusal: func(w http.ResponseWriter, _ *http.Request, refusal client.Refusal) {
			w.Header().Set("Content-Type", "text/html")
			w.WriteHeader(refusal.Status)
			fmt.Fprintf(w, "<p>Cannot log in: %s.</p>", refusal.Message)
		},
	})
	mux.Handle("POST /login", limited(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !passwordMatches(r.PostFormValue("user"), r.PostFormValue("password")) {
			http.Redirect(w, r, "/login?failed", http.StatusSeeOther)
			return
		}
		succeed(w, r, r.PostFormValue("user"))
		http.Redirect(w, r, "/", http.StatusSeeOther)
	})))

	return mux
}

func TestManualQuotesTheLoginRecipes(t *testing.T) {
	source := strings.ReplaceAll(string(must(os.ReadFile("recipes_test.go"))), "\n\t", "\n")
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllSubmatch(must(os.ReadFile("../../../examples/login-recipes.md")), -1)
	equal(t, len(blocks), 3)
	for _, block := range blocks {
		if !strings.Contains(source, string(block[1])) {
			t.Errorf("no test runs:\n%s", block[1])
		}
	}
}

func TestLoginRecipesCountOnlyWrongPasswords(t *testing.T) {
	for name, tc := range map[string]struct{ path, body, right, wrong, refused string }{
		"API":  {"/api/login", `{"user": "ann", "password": %q}`, "200 ", "401 ", "429 application/problem+json"},
		"form": {"/login", "user=ann&password=%s", "303 /", "303 /login?failed", "429 text/html"},
	} {
		t.Run(name, func(t *testing.T) {
			app := loginRecipes(newRig(t, client.Options{}).Client)
			expect := func(times int, password, want string) {
				t.Helper()
				for range times {
					w, r := httptest.NewRecorder(), httptest.NewRequest("POST", tc.path, strings.NewReader(fmt.Sprintf(tc.body, password)))
					r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
					app.ServeHTTP(w, r)
					equal(t, fmt.Sprint(w.Code, " ", w.Header().Get("Location"), w.Header().Get("Content-Type")), want)
				}
			}
			expect(4, "guess", tc.wrong)
			expect(25, "right", tc.right)
			expect(5, "guess", tc.wrong)
			expect(7, "guess", tc.refused)
			expect(1, "right", tc.refused)
		})
	}
}

func TestLoginRecipesExemptOnlyTheOwnersCookie(t *testing.T) {
	for path, body := range map[string]string{"/api/login": `{"user": %q, "password": %q}`, "/login": "user=%s&password=%s"} {
		t.Run(path, func(t *testing.T) {
			app := loginRecipes(newRig(t, client.Options{}).Client)
			logIn := func(user, password, device string) *http.Response {
				w := httptest.NewRecorder()
				r := httptest.NewRequest("POST", path, strings.NewReader(fmt.Sprintf(body, user, password)))
				r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
				r.Header.Set("Cookie", "device="+device)
				app.ServeHTTP(w, r)
				return w.Result()
			}
			cookieOf := func(user string) string { return logIn(user, "right", "").Cookies()[0].Value }
			owner := cookieOf("ann")
			others := []string{cookieOf("eve"), cookieOf("Ann"), "known", owner[1:], ""}
			for _, device := range others {
				equal(t, len(logIn("ann", "guess", device).Cookies()), 0)
			}
			for _, device := range others {
				equal(t, logIn("ann", "right", device).StatusCode, 429)
			}
			equal(t, len(logIn("ann", "right", owner).Cookies()), 1)
		})
	}
}

func TestOnRefusalAnswersInPlaceOfTheHandler(t *testing.T) {
	r := newRig(t, client.Options{})
	spent := client.Request{Key: "k", Limit: "log:1/1h"}
	must(r.Take(t.Context(), spent))
	unreachable := func(http.ResponseWriter, *http.Request) { t.Error("the handler ran") }

	var got client.Refusal
	o := client.MiddlewareOptions{OnRefusal: func(w http.ResponseWriter, _ *http.Request, refusal client.Refusal) {
		got = refusal
		w.WriteHeader(http.StatusSeeOther)
	}}
	equal(t, visit(r.Client, spent, o, unreachable), `303|3600|"default";r=0;t=3600`)
	equal(t, got, client.Refusal{Status: 429, Message: "limit exceeded; retry in 3600 s", RetryAfter: time.Hour})
	for status, q := range map[int]client.Request{400: {Limit: "1/1h"}, 500: {Key: "k", Limit: "concurrent:1"}, 503: {Policy: "absent"}} {
		visit(r.Client, q, o, unreachable)
		equal(t, got.Status, status)
	}

	o.OnRefusal = func(http.ResponseWriter, *http.Request, client.Refusal) {}
	equal(t, visit(r.Client, spent, o, unreachable), `429|3600|"default";r=0;t=3600`)

	o.OnRefusal = func(http.ResponseWriter, *http.Request, client.Refusal) { panic("broken") }
	defer func() { equal(t, recover(), any("broken")) }()
	visit(r.Client, spent, o, unreachable)
}
