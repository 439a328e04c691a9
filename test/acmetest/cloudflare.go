package acmetest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// Cloudflare returns a mock of the calls to Cloudflare's API that change TXT records. It has one zone, whose records
// are in s. It repeats a wrong token in its error, so that tests can check that the token is not shown.
func (s *NameServer) Cloudflare(zone, token string) http.Handler {
	type record struct {
		ID      string `json:"id"`
		Type    string `json:"type,omitempty"`
		Name    string `json:"name,omitempty"`
		Content string `json:"content,omitempty"`
	}
	reply := func(w http.ResponseWriter, result ...record) {
		_ = json.NewEncoder(w).Encode(map[string][]record{"result": result})
	}
	replyOne := func(w http.ResponseWriter, result record) {
		_ = json.NewEncoder(w).Encode(map[string]record{"result": result})
	}
	fail := func(w http.ResponseWriter, status, code int, message string) {
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"success":false,"errors":[{"code":%d,"message":%q}]}`, code, message)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /client/v4/zones", func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("name") != zone {
			reply(w)
			return
		}
		reply(w, record{ID: "z", Name: zone})
	})
	mux.HandleFunc("POST /client/v4/zones/z/dns_records", func(w http.ResponseWriter, r *http.Request) {
		var in record
		err := json.NewDecoder(r.Body).Decode(&in)
		switch name, text := in.Name+"."+zone, strings.Trim(in.Content, `"`); {
		case err != nil || in.Type != "TXT":
			fail(w, http.StatusBadRequest, 9207, "Request body is invalid.")
		case slices.Contains(s.Texts(name), text):
			fail(w, http.StatusBadRequest, 81058, "An identical record already exists.")
		default:
			s.SetText(name, text, true)
			replyOne(w, record{name + "," + text, "TXT", name, in.Content})
		}
	})
	mux.HandleFunc("GET /client/v4/zones/z/dns_records", func(w http.ResponseWriter, r *http.Request) {
		var found []record
		name := r.FormValue("name")
		for _, text := range s.Texts(name) {
			found = append(found, record{name + "," + text, "TXT", name, `"` + text + `"`})
		}
		reply(w, found...)
	})
	mux.HandleFunc("DELETE /client/v4/zones/z/dns_records/{id}", func(w http.ResponseWriter, r *http.Request) {
		name, text, _ := strings.Cut(r.PathValue("id"), ",")
		s.SetText(name, text, false)
		replyOne(w, record{ID: r.PathValue("id")})
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if got := r.Header.Get("Authorization"); got != "Bearer "+token {
			fail(w, http.StatusForbidden, 9109, "Invalid access token: "+got)
			return
		}
		mux.ServeHTTP(w, r)
	})
}
