// Package console holds the files of the web console. They are served as written: Node.js is
// needed only to check their types and to run the browser tests.
package console

import (
	"cmp"
	"embed"
	"net/http"
	"path"
)

//go:embed web
var files embed.FS

// With Trusted Types and no policy, the browser refuses to parse any string as HTML.
const contentPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// The system's MIME table is not reliable enough for module scripts.
var types = map[string]string{".html": "text/html", ".js": "text/javascript", ".css": "text/css", ".svg": "image/svg+xml"}

// Serve answers with the file in the path value "file", or with the page if there is none.
func Serve(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/console/" {
		w.Header().Set("Location", "../") // relative, for proxies that add a prefix
		w.WriteHeader(http.StatusFound)
		return
	}
	name := cmp.Or(r.PathValue("file"), "index.html")
	body, err := files.ReadFile("web/" + name)
	if err != nil {
		http.NotFound(w, r)
		return
	}
	h := w.Header()
	h.Set("Content-Type", cmp.Or(types[path.Ext(name)], "text/plain")+"; charset=utf-8")
	h.Set("Content-Security-Policy", contentPolicy)
	h.Set("Referrer-Policy", "same-origin")
	w.Write(body)
}
