package lambda

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestRun(t *testing.T) {
	for _, tc := range []struct{ initialization, id, want string }{
		{"on-demand", "known", "<nil>"},
		{"on-demand", "other", `403 Forbidden: "unknown extension`},
		{"snap-start", "known", "turn SnapStart off"},
	} {
		api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				w.Header().Set(idHeader, tc.id)
			} else if r.Header.Get(idHeader) != "known" {
				http.Error(w, "unknown extension", http.StatusForbidden)
			}
		}))
		defer api.Close()
		t.Setenv("AWS_LAMBDA_RUNTIME_API", api.Listener.Addr().String())
		t.Setenv("AWS_LAMBDA_INITIALIZATION_TYPE", tc.initialization)
		if err := Run(t.Context()); !strings.Contains(fmt.Sprint(err), tc.want) {
			t.Errorf("%+v: got %v", tc, err)
		}
	}
}
