global: {checkNewVersion: false, sendAnonymousUsage: false}
log: {level: ERROR}
{{- if eq .Feature "log"}}
accessLog: {filePath: "{{.Dir}}/access.log", bufferingSize: 1000}
{{- end}}
entryPoints:
  plain: {address: "127.0.0.1:{{.HTTP}}", transport: {lifeCycle: {graceTimeOut: 100ms}}}
  secure: {address: "127.0.0.1:{{.HTTPS}}", transport: {lifeCycle: {graceTimeOut: 100ms}}, http: {tls: {}}}
serversTransport: {maxIdleConnsPerHost: 2048}
providers:
  file: {filename: "{{.Dir}}/traefik-routes.yaml", watch: false}
