tls:
  stores:
    default:
      defaultCertificate: {certFile: "{{.Cert}}", keyFile: "{{.Key}}"}
http:
  middlewares:
    gzip: {compress: {encodings: [gzip]}}
  routers:
    default: {rule: "PathPrefix(`/`)", service: be{{if eq .Feature "gzip"}}, middlewares: [gzip]{{end}}}
    api: {rule: "PathPrefix(`/api/`)", service: one}
    static: {rule: "PathPrefix(`/static/`)", service: one}
{{- range $i, $re := .Regexes}}
    r{{$i}}: {rule: "PathRegexp(`^{{$re}}$`)", service: be}
{{- end}}
  services:
    be:
      loadBalancer:
        strategy: p2c # the closest that Traefik has to least connections
        servers:
{{- range .Servers}}
          - url: http://{{.}}
{{- end}}
    one:
      loadBalancer:
        servers:
          - url: http://{{index .Servers 0}}
