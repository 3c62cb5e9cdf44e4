// Command emptyhttp answers every request with an empty 200. It is the baseline of the HTTP rows.
package main

import (
	"flag"
	"log"
	"net/http"
)

func main() {
	listen := flag.String("listen", "127.0.0.1:8080", "`ADDRESS` to serve")
	flag.Parse()
	log.Fatal(http.ListenAndServe(*listen, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})))
}
