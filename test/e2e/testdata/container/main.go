// Command container is the server in the containers of TestContainers. SIGTERM ends the server immediately, so a stop
// without a drain loses requests.
//
// Usage:
//
//	container PORT RESPONSE STARTUP_DELAY
package main

import (
	"io"
	"log"
	"net/http"
	"os"
	"time"
)

func main() {
	delay, err := time.ParseDuration(os.Args[3])
	if err != nil {
		log.Fatal(err)
	}
	time.Sleep(delay)
	log.Fatal(http.ListenAndServe(":"+os.Args[1], http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			time.Sleep(50 * time.Millisecond) // keep requests in flight
		}
		_, _ = io.WriteString(w, os.Args[2])
	})))
}
