// Command container is the server in the containers of TestContainers. It listens on the port in its first argument and
// responds with its second argument. SIGTERM ends it immediately, so a stop without a drain loses requests.
package main

import (
	"io"
	"log"
	"net/http"
	"os"
	"time"
)

func main() {
	log.Fatal(http.ListenAndServe(":"+os.Args[1], http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			time.Sleep(50 * time.Millisecond) // keep requests in flight
		}
		_, _ = io.WriteString(w, os.Args[2])
	})))
}
