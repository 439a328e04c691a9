# The paths of the admin API, maintained manually. Paths of collections are merge patches to openapi_collection.yaml, and schemas
# are merge patches to openapi_schemas.yaml, which is generated from package api.
# httpapi serves the result as JSON at /openapi.json. The tests check every endpoint, request and response against it.
openapi: 3.0.3
info:
  title: lbnode admin API
  version: dev # replaced by the version of the binary
  license: {name: Apache-2.0}
  description: |
    Every node serves the whole API. A follower forwards writes to the leader and responds once it has applied the result itself.
    Every path is also available under /v1.

    Every GET except the probes accepts `consistency`, `min_index` and `timeout`. JSON responses are compressed if the request has
    `Accept-Encoding: gzip`. A write that would exceed the object limit (`--max-objects`) or the node's memory fails with 413.

    Responses include every field, lists and maps are never null, and durations are strings such as "1.5s". Errors are problem
    details (RFC 9457) with a stable `code`. An error with `outcome: unknown` means that the change may or may not have been
    applied. Retry the request with the `Idempotency-Key` header set to the error's `request_id`; the change then takes effect
    exactly once.

    Unknown parameters and fields are rejected, so that typos do not go unnoticed. POST and PUT ignore read-only fields, so that
    you can edit a response and send it back.
servers:
  - {url: /}
  - {url: /v1}
tags:
  - {name: backends, description: Destination servers}
  - {name: pools, description: Groups of backends}
  - {name: routes, description: Rules that send requests to pools}
  - {name: frontends, description: Sites and tenants}
  - {name: listeners, description: HTTP and HTTPS ports that every node opens}
  - {name: streams, description: TCP and UDP ports that every node forwards to a pool}
  - {name: sources, description: Programs that manage their own objects}
  - {name: rollouts, description: Deployments that replace the backends of a pool}
  - {name: networks, description: "Named lists of addresses"}
  - {name: blocks, description: Addresses that are barred from all sites and streams for some time}
  - {name: vips, description: "Virtual IP addresses, which move when a node fails or drains"}
  - {name: zones, description: DNS names that the nodes serve}
  - {name: notifiers, description: Webhooks and mail servers that receive events}
  - {name: providers, description: OpenID Connect providers at which users log in}
  - {name: settings, description: Cluster-wide settings}
  - {name: cluster, description: Nodes and leadership}
  - {name: changes, description: "Transactions, declarative configuration, history and backups"}
  - {name: access, description: API tokens and TLS certificates}
  - {name: bigbluebutton, description: "BigBlueButton meetings, recordings and callbacks"}
  - {name: observability, description: "Counters, probes, and this document"}
paths:
  /backends:
    get:
      parameters:
      - $ref: "#/components/parameters/MinIndex"
      - $ref: "#/components/parameters/Limit"
      - $ref: "#/components/parameters/After"
      - $ref: "#/components/parameters/Pool"
      - $ref: "#/components/parameters/Tag"
      - $ref: "#/components/parameters/AdminState"
      - $ref: "#/components/parameters/NodeState"
    post:
      description: |
        If `id` is omitted, the request refers to the backend with the same pool and address, or gets a generated ID if there is
        none. Creating an identical backend again returns 200, and a different backend with an existing ID returns 409. Creating a
        deleted backend that is still draining cancels its deletion.
  /backends/{id}:
    parameters:
    - $ref: "#/components/parameters/BackendID"
    get:
      responses:
        "409":
          $ref: "#/components/responses/Conflict"
    put:
      description: |
        Omitted fields get their defaults, except `admin_state`, which keeps its value so that replacing a backend does not cancel
        a drain. If the backend was deleted and is still draining, PUT cancels the deletion and makes it ready.
    delete:
      description: |
        Without `force`, the backend is decommissioned: it gets no new requests and is removed once its in-flight requests have
        finished. Creating it again before then cancels the deletion. With `force`, it is removed immediately.
      parameters:
      - $ref: "#/components/parameters/Force"
      - $ref: "#/components/parameters/Wait"
      - $ref: "#/components/parameters/Timeout"
      - $ref: "#/components/parameters/Deadline"
      - $ref: "#/components/parameters/OnDeadline"
      - $ref: "#/components/parameters/StickyDrain"
      - $ref: "#/components/parameters/IfMatch"
      - $ref: "#/components/parameters/IdempotencyKey"
      responses:
        "200":
          description: With `wait` only. The wait condition was reached
          headers:
            X-Request-Id:
              $ref: "#/components/headers/RequestId"
            X-Lbnode-Index:
              $ref: "#/components/headers/Index"
            X-Lbnode-Node:
              $ref: "#/components/headers/Node"
            X-Lbnode-Leader:
              $ref: "#/components/headers/Leader"
            X-Lbnode-Stale:
              $ref: "#/components/headers/Stale"
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/WaitResult"
        "202":
          description: The backend is draining and will then be removed. With `wait`, the condition was not reached in time
          headers:
            X-Request-Id:
              $ref: "#/components/headers/RequestId"
            X-Lbnode-Index:
              $ref: "#/components/headers/Index"
            X-Lbnode-Node:
              $ref: "#/components/headers/Node"
            X-Lbnode-Leader:
              $ref: "#/components/headers/Leader"
            X-Lbnode-Stale:
              $ref: "#/components/headers/Stale"
            ETag:
              $ref: "#/components/headers/ETag"
          content:
            application/json:
              schema:
                oneOf:
                - $ref: "#/components/schemas/Backend"
                - $ref: "#/components/schemas/WaitResult"
  /backends/{id}/enable:
    parameters:
      - {$ref: "#/components/parameters/BackendID"}
    post:
      operationId: enableBackend
      tags: [backends]
      summary: Set admin_state to ready
      description: |
        The backend receives traffic once it is healthy.
      parameters:
        - {$ref: "#/components/parameters/WaitEnable"}
        - {$ref: "#/components/parameters/Timeout"}
        - {$ref: "#/components/parameters/IfMatch"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "200":
          description: The backend or, with `wait`, the result of the successful wait
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            application/json:
              schema: {oneOf: [{$ref: "#/components/schemas/Backend"}, {$ref: "#/components/schemas/WaitResult"}]}
        "202": {$ref: "#/components/responses/Waiting"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "412": {$ref: "#/components/responses/Mismatch"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "422": {$ref: "#/components/responses/Reused"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
  /backends/{id}/load:
    parameters:
      - {$ref: "#/components/parameters/BackendID"}
    post:
      operationId: reportLoad
      tags: [backends]
      summary: Report a backend's load
      description: |
        An agent on the backend's host calls this every few seconds. Every node keeps the report in memory for 30 seconds and uses
        it for the `least_load` algorithm and for placing meetings. Reports do not enter the Raft log, so they work without a
        leader.
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/LoadInput"}
      responses:
        "204":
          description: This node has stored the report and is sending it to the other nodes
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "404": {$ref: "#/components/responses/NotFound"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
        "409": {$ref: "#/components/responses/Conflict"}
  /backends/{id}/disable:
    parameters:
      - {$ref: "#/components/parameters/BackendID"}
    post:
      operationId: disableBackend
      tags: [backends]
      summary: Set admin_state to stopped
      description: |
        The backend gets no new requests, and in-flight requests finish. With `wait`, the response is delayed until every live
        node has reached the condition or `timeout` expires. The drain continues after the wait ends.
      parameters:
        - {$ref: "#/components/parameters/Wait"}
        - {$ref: "#/components/parameters/Timeout"}
        - {$ref: "#/components/parameters/Deadline"}
        - {$ref: "#/components/parameters/OnDeadline"}
        - {$ref: "#/components/parameters/StickyDrain"}
        - {$ref: "#/components/parameters/IfMatch"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "200":
          description: The backend or, with `wait`, the result of the successful wait
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            application/json:
              schema: {oneOf: [{$ref: "#/components/schemas/Backend"}, {$ref: "#/components/schemas/WaitResult"}]}
        "202": {$ref: "#/components/responses/Waiting"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "412": {$ref: "#/components/responses/Mismatch"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "422": {$ref: "#/components/responses/Reused"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
  /backends/{id}/wait:
    parameters:
      - {$ref: "#/components/parameters/BackendID"}
    get:
      operationId: waitForBackend
      tags: [backends]
      summary: Wait until a change to a backend is applied or the backend is idle
      parameters:
        - {name: wait, in: query, required: true, schema: {type: string, enum: [applied, idle]}}
        - {$ref: "#/components/parameters/Timeout"}
        - {name: index, in: query, schema: {type: integer, minimum: 1}, description: "The log index that nodes must have applied. The default is this node's index. If it is set, a removed backend is not an error."}
      responses:
        "200":
          description: The wait condition was reached
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/WaitResult"}
        "202": {$ref: "#/components/responses/Waiting"}
        "400": {$ref: "#/components/responses/Invalid"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "500": {$ref: "#/components/responses/Internal"}
  /backends/health:
    get:
      operationId: backendsHealth
      tags: [backends]
      summary: Show the health of the backends
      description: |
        Returns each backend's health according to a majority of the voters. With `verbose`, it includes each node's observation.
      parameters:
        - {$ref: "#/components/parameters/MinIndex"}
        - {$ref: "#/components/parameters/Verbose"}
        - {$ref: "#/components/parameters/Pool"}
      responses:
        "200":
          description: The health of each backend, by ID
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema:
                oneOf:
                  - {$ref: "#/components/schemas/Health"}
                  - {$ref: "#/components/schemas/VerboseHealth"}
        "400": {$ref: "#/components/responses/Invalid"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /routes:
    get:
      parameters:
      - $ref: "#/components/parameters/MinIndex"
      - $ref: "#/components/parameters/Limit"
      - $ref: "#/components/parameters/After"
      - $ref: "#/components/parameters/RoutePool"
    post:
      description: |
        If `id` is omitted, the request refers to an identical route, or gets a generated ID if there is none. Creating an
        identical route again returns 200, and a different route with an existing ID returns 409.
  /routes/{id}:
    delete:
      description: |
        In-flight requests are not affected.
  /frontends:
    post:
      description: |
        If `id` is omitted, the request refers to an identical frontend, or gets a generated ID if there is none. Creating an
        identical frontend again returns 200, and a different frontend with an existing ID returns 409.
  /frontends/{id}:
    put:
      description: |
        Omitted fields get their defaults. An omitted secret keeps its stored value, because responses never include it.
    delete:
      description: |
        In-flight requests are not affected.
  /networks:
    get:
      parameters:
      - $ref: "#/components/parameters/MinIndex"
      - $ref: "#/components/parameters/Limit"
      - $ref: "#/components/parameters/After"
      - {name: address, in: query, schema: {type: string}, example: 203.0.113.7, description: Return only networks that contain this IP address.}
  /vips:
    post:
      description: |
        If `id` is omitted, it is derived from the address. Creating an identical virtual IP again returns 200, and a different
        virtual IP with an existing ID returns 409.
  /vips/{id}/move:
    parameters:
      - {$ref: "#/components/parameters/ID"}
    post:
      operationId: moveVip
      tags: [vips]
      summary: Move a virtual address to another node
      description: |
        The previous holder keeps serving its existing connections. If the target node cannot hold the address, the response is
        409 with the reason.
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, required: [to], additionalProperties: false, properties: {to: {type: string, example: n2}}}
      responses:
        "200":
          description: The virtual address
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Vip"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
  /vips/{id}/claim:
    parameters:
      - {$ref: "#/components/parameters/ID"}
    post:
      operationId: claimVip
      tags: [vips]
      summary: Let this node take a virtual address without a quorum
      description: |
        The node that receives the request treats the address as if it had `without_quorum: claim`, until the quorum returns or
        the node restarts. It takes the address after a few seconds, unless another host answers for it. If the node has a
        quorum or cannot hold the address, the response is 409 with the reason.
      responses:
        "200":
          description: The virtual address
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Vip"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "500": {$ref: "#/components/responses/Internal"}
  /settings:
    get:
      operationId: getSettings
      tags: [settings]
      summary: Show the settings of the cluster
      parameters:
        - {$ref: "#/components/parameters/MinIndex"}
      responses:
        "200":
          description: The settings. There is no ETag until they are first written
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
            ETag: {schema: {type: string, pattern: '^"[0-9]+"$'}, description: The modify_index of the settings.}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Settings"}
        "400": {$ref: "#/components/responses/Invalid"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
    put:
      operationId: putSettings
      tags: [settings]
      summary: Replace the settings
      description: |
        Omitted fields get their defaults.
      parameters:
        - {$ref: "#/components/parameters/IfMatch"}
        - {$ref: "#/components/parameters/IfNoneMatch"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/SettingsInput"}
      responses:
        "200":
          description: Replaced, or already up to date
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Settings"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "412": {$ref: "#/components/responses/Mismatch"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "422": {$ref: "#/components/responses/Reused"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
    patch:
      operationId: patchSettings
      tags: [settings]
      summary: Update the settings with a JSON Merge Patch (RFC 7396)
      description: |
        Null resets a field to its default. Read-only fields are rejected.
      parameters:
        - {$ref: "#/components/parameters/IfMatch"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/SettingsPatch"}
          application/merge-patch+json:
            schema: {$ref: "#/components/schemas/SettingsPatch"}
      responses:
        "200":
          description: Updated, or already up to date
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Settings"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "412": {$ref: "#/components/responses/Mismatch"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "422": {$ref: "#/components/responses/Reused"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
  /stats:
    get:
      operationId: getStats
      tags: [observability]
      summary: Show traffic counters
      description: |
        Returns the counters of the whole cluster, or of one node with `scope=node`. Cluster percentiles come from merged
        histograms. `missing` lists the nodes that did not respond.
      parameters:
        - {$ref: "#/components/parameters/Scope"}
        - {name: node, in: query, schema: {type: string}, description: "With scope=node, the node to report on. The default is the responding node."}
      responses:
        "200":
          description: The counters
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Stats"}
        "400": {$ref: "#/components/responses/Invalid"}
        "404": {$ref: "#/components/responses/NotFound"}
        "500": {$ref: "#/components/responses/Internal"}
  /explain:
    get:
      operationId: explain
      tags: [observability]
      summary: Explain how a request would be routed
      description: |
        This is a dry run: it parses the request, matches a route and picks a backend, but sends nothing and changes no counters.
        It runs on the responding node, or on every node with `node=all`. `missing` lists the nodes that did not respond.
      parameters:
        - {name: url, in: query, required: true, schema: {type: string}, description: "The request's URL, as http://host/path?query, host/path or /path."}
        - {name: method, in: query, schema: {type: string, default: GET}}
        - {name: header, in: query, explode: true, schema: {type: array, maxItems: 100, items: {type: string}}, description: 'A request header, as "Name: value". It may be repeated.'}
        - {name: client_ip, in: query, schema: {type: string}, description: The client's IP address. The default is the caller's address.}
        - {name: node, in: query, schema: {type: string, enum: [local, all], default: local}}
      responses:
        "200":
          description: The explanation
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Explanation"}
        "400": {$ref: "#/components/responses/Invalid"}
        "500": {$ref: "#/components/responses/Internal"}
  /cluster:
    get:
      operationId: getCluster
      tags: [cluster]
      summary: Show the cluster as the responding node sees it
      parameters:
        - {$ref: "#/components/parameters/MinIndex"}
      responses:
        "200":
          description: The cluster
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Cluster"}
        "400": {$ref: "#/components/responses/Invalid"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /health:
    get:
      operationId: getHealth
      tags: [cluster]
      summary: Show the health of the service and any problems, most severe first
      description: The status is 200 regardless of the findings. Use /readyz to decide whether this node should receive traffic.
      parameters:
        - {$ref: "#/components/parameters/MinIndex"}
      responses:
        "200":
          description: The responding node's view of the service, including the traffic of all nodes
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/ServiceHealth"}
        "400": {$ref: "#/components/responses/Invalid"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /cluster/transfer-leader:
    post:
      operationId: transferLeader
      tags: [cluster]
      summary: Transfer leadership to another voter
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: "#/components/schemas/TransferInput"}
      responses:
        "200":
          description: Leadership was transferred. The body is the responding node's current view of the cluster
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Cluster"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
  /meeting-forecast:
    get:
      operationId: forecastMeetings
      tags: [bigbluebutton]
      summary: Predict what a migration from another balancer does to each running meeting
      description: |
        The node fetches the meeting lists of all servers, with a timeout of 5 seconds. It changes nothing.
      responses:
        "200":
          description: The meetings, sorted by frontend, ID and backend
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Forecast"}
        "400": {$ref: "#/components/responses/Invalid"}
        "500": {$ref: "#/components/responses/Internal"}
  /recordings/import:
    post:
      operationId: importRecordings
      tags: [bigbluebutton]
      summary: Import a tenant's recordings from another balancer
      description: |
        Only metadata is imported; the files are not copied. Recordings that an earlier import listed and this one omits are
        unpublished. The body may be up to 128 MiB. A long list is applied in several changes, so send it again after an error.
      parameters:
        - {$ref: "#/components/parameters/DryRun"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/RecordingsInput"}
      responses:
        "200":
          description: The result of the import, or of the dry run
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/RecordingsImported"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
  /meetings:
    get:
      operationId: listMeetings
      tags: [bigbluebutton]
      summary: List the BigBlueButton meetings of all tenants
      description: |
        Each meeting's server is part of the replicated state. Attendee counts come from the responding node's last poll of the
        servers.
      parameters:
        - {$ref: "#/components/parameters/MinIndex"}
        - {$ref: "#/components/parameters/MeetingFrontend"}
        - {$ref: "#/components/parameters/MeetingBackend"}
        - {$ref: "#/components/parameters/Limit"}
        - {$ref: "#/components/parameters/After"}
      responses:
        "200":
          description: The meetings, sorted by frontend and ID
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
            Link: {$ref: "#/components/headers/Link"}
          content:
            application/json:
              schema: {type: array, items: {$ref: "#/components/schemas/Meeting"}}
        "400": {$ref: "#/components/responses/Invalid"}
        "409": {$ref: "#/components/responses/Conflict"}
        "500": {$ref: "#/components/responses/Internal"}
        "504": {$ref: "#/components/responses/Unknown"}
    delete:
      operationId: endMeetings
      tags: [bigbluebutton]
      summary: End all meetings of a backend, of a frontend, or of a frontend on a backend
      description: |
        At least one of `frontend` and `backend` is required.
      parameters:
        - {$ref: "#/components/parameters/MeetingFrontend"}
        - {$ref: "#/components/parameters/MeetingBackend"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "200":
          description: All matching meetings have ended
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/MeetingsEnded"}
        "202":
          description: Some servers did not respond. Their meetings were removed from the cluster and are ended when the servers respond again
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/MeetingsEnded"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
  /meetings/{id}:
    parameters:
      - {$ref: "#/components/parameters/MeetingID"}
    get:
      operationId: getMeeting
      tags: [bigbluebutton]
      summary: Show a meeting
      parameters:
        - {$ref: "#/components/parameters/MinIndex"}
        - {$ref: "#/components/parameters/MeetingFrontend"}
      responses:
        "200":
          description: The meeting
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Meeting"}
        "400": {$ref: "#/components/responses/Invalid"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "500": {$ref: "#/components/responses/Internal"}
        "504": {$ref: "#/components/responses/Unknown"}
    delete:
      operationId: endMeeting
      tags: [bigbluebutton]
      summary: End a meeting
      parameters:
        - {$ref: "#/components/parameters/MeetingFrontend"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "200":
          description: The meeting has ended
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/MeetingsEnded"}
        "202":
          description: The server did not respond. The meeting was removed from the cluster and is ended when the server responds again
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/MeetingsEnded"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
  /callbacks:
    get:
      operationId: listCallbacks
      tags: [bigbluebutton]
      summary: List queued and failed callbacks to tenants
      parameters:
        - {$ref: "#/components/parameters/Limit"}
        - {$ref: "#/components/parameters/After"}
      responses:
        "200":
          description: The callbacks, sorted by ID
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
            Link: {$ref: "#/components/headers/Link"}
          content:
            application/json:
              schema: {type: array, items: {$ref: "#/components/schemas/Callback"}}
        "400": {$ref: "#/components/responses/Invalid"}
        "500": {$ref: "#/components/responses/Internal"}
  /callbacks/{id}/retry:
    parameters:
      - {$ref: "#/components/parameters/CallbackID"}
    post:
      operationId: retryCallback
      tags: [bigbluebutton]
      summary: Retry a failed callback
      description: |
        A callback that is still queued is not changed.
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "200":
          description: The callback, which is queued again
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Callback"}
        "204":
          description: The callback was delivered in the meantime
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "404": {$ref: "#/components/responses/NotFound"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
  /callbacks/{id}:
    parameters:
      - {$ref: "#/components/parameters/CallbackID"}
    delete:
      operationId: dropCallback
      tags: [bigbluebutton]
      summary: Drop a callback without sending it
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "204":
          description: Dropped
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "404": {$ref: "#/components/responses/NotFound"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
  /cluster/invitations/{id}:
    parameters:
      - {$ref: "#/components/parameters/ID"}
    delete:
      operationId: revokeInvitation
      tags: [cluster]
      summary: Revoke an open invitation of any node
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "204":
          description: Revoked
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "404": {$ref: "#/components/responses/NotFound"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
  /cluster/invitations:
    get:
      operationId: listInvitations
      tags: [cluster]
      summary: List the open invitations of all nodes
      responses:
        "200":
          description: The invitations, without their tokens. A warning names the nodes that did not respond.
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {type: array, items: {$ref: "#/components/schemas/OpenInvitation"}}
        "400": {$ref: "#/components/responses/Invalid"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
    post:
      operationId: createInvitation
      tags: [cluster]
      summary: Invite one host to join the cluster
      description: |
        The invitation is kept in the responding node's memory. Each request creates a new one, whatever its `Idempotency-Key`.
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "200":
          description: The command to run on the new host
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Invitation"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
  /cluster/keys:
    get:
      operationId: listKeys
      tags: [cluster]
      summary: List the fingerprints of the cluster keys that the members hold
      responses:
        "200":
          description: The keys, with the active key first
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/ClusterKeys"}
        "400": {$ref: "#/components/responses/Invalid"}
        "500": {$ref: "#/components/responses/Internal"}
    post:
      operationId: installKey
      tags: [cluster]
      summary: Install an additional cluster key on every member
      description: |
        If the key is already installed, it is sent to the members that lack it.
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: "#/components/schemas/InstallKeyInput"}
      responses:
        "200":
          description: Every member has applied the change
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/KeyChange"}
        "202":
          description: The confirmed members have applied the change. The others apply it when they reconnect
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/KeyChange"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
  /cluster/keys/{id}/use:
    parameters:
      - {$ref: "#/components/parameters/KeyID"}
    post:
      operationId: useKey
      tags: [cluster]
      summary: Activate a cluster key on every member
      description: |
        The request is rejected until every member has installed the key. With `force`, members that do not respond are ignored.
      parameters:
        - {$ref: "#/components/parameters/Force"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "200":
          description: Every member has applied the change
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/KeyChange"}
        "202":
          description: The confirmed members have applied the change. The others apply it when they reconnect
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/KeyChange"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
  /cluster/keys/{id}:
    parameters:
      - {$ref: "#/components/parameters/KeyID"}
    delete:
      operationId: removeKey
      tags: [cluster]
      summary: Remove a cluster key from every member
      description: |
        The active key cannot be removed. The request is also rejected until every member is known to use the active key, unless
        `force` is set.
      parameters:
        - {$ref: "#/components/parameters/Force"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "200":
          description: Every member has applied the change
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/KeyChange"}
        "202":
          description: The confirmed members have applied the change. The others apply it when they reconnect
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/KeyChange"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
  /nodes:
    get:
      operationId: listNodes
      tags: [cluster]
      summary: List the members, sorted by ID
      parameters:
        - {$ref: "#/components/parameters/Limit"}
        - {$ref: "#/components/parameters/After"}
      responses:
        "200":
          description: The members
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
            Link: {$ref: "#/components/headers/Link"}
          content:
            application/json:
              schema: {type: array, items: {$ref: "#/components/schemas/Node"}}
        "400": {$ref: "#/components/responses/Invalid"}
        "500": {$ref: "#/components/responses/Internal"}
  /nodes/{id}:
    parameters:
      - {$ref: "#/components/parameters/ID"}
    delete:
      operationId: removeNode
      tags: [cluster]
      summary: Remove a member permanently
      description: |
        Without `force`, the request is rejected if the cluster would lose its quorum.
      parameters:
        - {$ref: "#/components/parameters/Force"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "204":
          description: Removed
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
  /nodes/{id}/drain:
    parameters:
      - {$ref: "#/components/parameters/ID"}
    post:
      operationId: drainNode
      tags: [cluster]
      summary: Drain a node
      description: |
        The node's /readyz returns 503, it gives up leadership, and it closes each client connection after the response (with
        GOAWAY in HTTP/2). It still serves any requests that arrive. The node remains a member and stays drained until undrain,
        even across a restart. You can send this request to any node.
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "200":
          description: The target node, as the responding node sees it
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Node"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
  /nodes/{id}/undrain:
    parameters:
      - {$ref: "#/components/parameters/ID"}
    post:
      operationId: undrainNode
      tags: [cluster]
      summary: Return a drained node to service
      description: |
        Reverses a drain.
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "200":
          description: The target node, as the responding node sees it
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Node"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
  /nodes/{id}/upgrade:
    parameters:
      - {$ref: "#/components/parameters/ID"}
    post:
      operationId: upgradeNode
      tags: [cluster]
      summary: Replace a node's process with the binary that is installed on its host
      description: |
        The new process inherits the listening sockets, and the old process finishes its in-flight requests. If the new process
        fails to start, nothing changes and the response is 409 `unable`.
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "202":
          description: The new process has started and is about to take over. The node's `started` field changes once it has
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/NodeUpgrade"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
  /nodes/{id}/leave:
    parameters:
      - {$ref: "#/components/parameters/ID"}
    post:
      operationId: leaveNode
      tags: [cluster]
      summary: Make a node leave the cluster permanently
      description: |
        The node drains as it does at shutdown, leaves the cluster, and exits with status 0. The response is 409 if the cluster
        would lose its quorum. To remove a dead node, use DELETE /nodes/{id} instead.
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "202":
          description: The node has started to leave
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Node"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
  /txn:
    post:
      operationId: txn
      tags: [changes]
      summary: Apply several operations atomically
      description: |
        The operations run in order, and each sees the effects of the earlier ones. An error points to the operation that failed.
        A backend can be identified by its address instead of its ID. Without `force`, deleting a backend decommissions it.
      parameters:
        - {$ref: "#/components/parameters/ConfirmWithin"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/TxnInput"}
      responses:
        "200":
          description: All operations were applied
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/TxnResult"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "412": {$ref: "#/components/responses/Mismatch"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "422": {$ref: "#/components/responses/Reused"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
  /history:
    get:
      operationId: listHistory
      tags: [changes]
      summary: List configuration changes, newest first
      description: |
        The history keeps the last 1000 changes, or fewer if they are large. It does not include health verdicts.
      parameters:
        - {$ref: "#/components/parameters/MinIndex"}
        - {$ref: "#/components/parameters/HistoryLimit"}
        - {$ref: "#/components/parameters/Before"}
        - {$ref: "#/components/parameters/Kind"}
        - {$ref: "#/components/parameters/HistoryID"}
      responses:
        "200":
          description: The changes, or one page of them
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
            Link: {$ref: "#/components/headers/Link"}
          content:
            application/json:
              schema: {type: array, items: {$ref: "#/components/schemas/Change"}}
        "400": {$ref: "#/components/responses/Invalid"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /history/diff:
    get:
      operationId: diffHistory
      tags: [changes]
      summary: Show what changed between two log indexes
      parameters:
        - {$ref: "#/components/parameters/MinIndex"}
        - {$ref: "#/components/parameters/From"}
        - {$ref: "#/components/parameters/To"}
      responses:
        "200":
          description: The objects that differ, sorted by kind and ID
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Diff"}
        "400": {$ref: "#/components/responses/Invalid"}
        "410": {$ref: "#/components/responses/Gone"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /history/{index}:
    parameters:
      - {$ref: "#/components/parameters/ChangeIndex"}
    get:
      operationId: getChange
      tags: [changes]
      summary: Show one change
      parameters:
        - {$ref: "#/components/parameters/MinIndex"}
      responses:
        "200":
          description: The change
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Change"}
        "400": {$ref: "#/components/responses/Invalid"}
        "404": {$ref: "#/components/responses/NotFound"}
        "410": {$ref: "#/components/responses/Gone"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /history/{index}/rollback:
    parameters:
      - {$ref: "#/components/parameters/ChangeIndex"}
    post:
      operationId: rollback
      tags: [changes]
      summary: Undo a change
      description: |
        The rollback is a new change that restores every affected object to its previous value. Objects that the change created
        are deleted, and backends drain first. If an object has changed since, the response is 409 `changed_since` unless `force`
        is set.
      parameters:
        - {$ref: "#/components/parameters/Force"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "200":
          description: The change was undone. `index` is 0 if there was nothing to undo
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/RollbackResult"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "410": {$ref: "#/components/responses/Gone"}
        "412": {$ref: "#/components/responses/Mismatch"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "422": {$ref: "#/components/responses/Reused"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
  /apply:
    get:
      operationId: export
      tags: [changes]
      summary: Export the configuration in the format of POST /apply
      description: |
        The export omits default values, secrets, and backends that are being removed. Applying it to a cluster that has the same
        objects keeps their secrets. Any other cluster takes them from `secrets`, and names the missing ones.
      parameters:
        - {name: sites, in: query, schema: {type: boolean}, description: Write sites in their short form. Objects that do not fit that form stay in their lists.}
        - {$ref: "#/components/parameters/MinIndex"}
      responses:
        "200":
          description: The configuration
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/ApplyInput"}
        "400": {$ref: "#/components/responses/Invalid"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
    post:
      operationId: apply
      tags: [changes]
      summary: Apply a configuration document atomically
      description: |
        Objects that already match the document are not changed. With `prune`, unlisted objects are deleted and backends drain
        first; omitted sections are left unchanged. With `dry_run`, the response shows the changes without applying them. The
        request fails with 412 if an object changes after the difference is computed.

        The body may be up to 16 MiB. If the change is larger than 8 MiB, the response lists only the objects' names. With
        `Prefer: progress`, a body over 1 MiB gets interim 102 responses, each with a progress message in `X-Lbnode-Progress`.
      parameters:
        - {$ref: "#/components/parameters/DryRun"}
        - {$ref: "#/components/parameters/Prune"}
        - {name: X-Lbnode-File, in: header, schema: {type: string}, description: "A name for the document. A warning reports the changes to its sites that it undoes, if they were made since a document with this name was last applied."}
        - {$ref: "#/components/parameters/ConfirmWithin"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/ApplyInput"}
      responses:
        "200":
          description: The changes that were made, or that a dry run would make
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/ApplyResult"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "412": {$ref: "#/components/responses/Mismatch"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "422": {$ref: "#/components/responses/Reused"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
  /apply/pending:
    get:
      operationId: listPending
      tags: [changes]
      summary: List the changes that will be undone unless they are confirmed
      responses:
        "200":
          description: The unconfirmed changes, oldest first
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {type: array, items: {$ref: "#/components/schemas/Pending"}}
        "400": {$ref: "#/components/responses/Invalid"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /apply/confirm:
    post:
      operationId: confirm
      tags: [changes]
      summary: Confirm a change that was made with confirm_within
      parameters:
        - {name: index, in: query, schema: {type: integer, format: int64, minimum: 1}, description: The log index of the change. It may be omitted if only one change is pending.}
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "200":
          description: The change is confirmed
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/ConfirmResult"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "422": {$ref: "#/components/responses/Reused"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
  /watch:
    get:
      operationId: watch
      tags: [changes]
      summary: Stream changes as server-sent events
      description: |
        Events arrive in log order, and each has its log index as its ID. The stream begins with `start` (WatchStart). It sends
        `change` (Change) for every history entry, `state` (BackendState) for a backend's latest state, and `vip` (VIPState) for
        the latest move of a virtual address. It ends with `compacted` (Problem) or `end` (WatchEnd).

        To resume on any node, pass the last ID in `Last-Event-ID` or `from`. A keep-alive comment is sent every 15 seconds, with
        an ID that advances the position.
      parameters:
        - {name: from, in: query, schema: {type: integer, format: int64, minimum: 0}, description: "Send the events after this log index. By default, only new events are sent."}
        - {name: types, in: query, schema: {type: string}, description: A comma-separated list of config and state. The default is both.}
        - {name: kinds, in: query, schema: {type: string}, description: "A comma-separated list of object kinds to report. Backend states require backend, and address moves require vip."}
        - {name: Last-Event-ID, in: header, schema: {type: string}, description: The ID of the last event received. It takes precedence over from.}
      responses:
        "200":
          description: The event stream, which stays open until the client disconnects
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            text/event-stream:
              schema: {type: string}
        "400": {$ref: "#/components/responses/Invalid"}
        "410": {$ref: "#/components/responses/Gone"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /snapshot:
    get:
      operationId: getSnapshot
      tags: [changes]
      summary: Download a backup of the whole configuration
      description: |
        The backup consists of JSON lines: a header, the objects and a checksum. Secrets are encrypted with the cluster key. It
        does not include observed state, stored request results or the history.
      responses:
        "200":
          description: The backup
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/vnd.lbnode.backup:
              schema: {type: string}
        "400": {$ref: "#/components/responses/Invalid"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
    put:
      operationId: restore
      tags: [changes]
      summary: Restore a backup atomically
      description: |
        Objects that differ are replaced, and objects that are not in the backup are removed immediately. With `dry_run`, the
        response shows the changes without applying them. The restore appears in the history and can be rolled back.
      parameters:
        - {$ref: "#/components/parameters/DryRun"}
        - {name: force, in: query, allowEmptyValue: true, schema: {type: boolean}, description: Restore even if no admin token would remain.}
        - {name: other_cluster, in: query, allowEmptyValue: true, schema: {type: boolean}, description: Restore even if the backup belongs to another cluster.}
        - {name: keep, in: query, schema: {type: string}, description: "The kinds to leave unchanged: token, certificate, or both separated by a comma."}
        - {$ref: "#/components/parameters/IdempotencyKey"}
      requestBody:
        required: true
        content:
          application/vnd.lbnode.backup:
            schema: {type: string}
      responses:
        "200":
          description: The changes that were made, or that a dry run would make
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/RestoreResult"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "422": {$ref: "#/components/responses/Reused"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
  /snapshot/schedule:
    get:
      operationId: getSchedule
      tags: [observability]
      summary: Show the status of the responding node's scheduled backups
      responses:
        "200":
          description: The settings and the last attempt
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/BackupStatus"}
        "400": {$ref: "#/components/responses/Invalid"}
        "500": {$ref: "#/components/responses/Internal"}
  /livez:
    get:
      operationId: livez
      tags: [observability]
      summary: Check that the process is alive
      responses:
        "200":
          description: The process is alive
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Live"}
        "500": {$ref: "#/components/responses/Internal"}
  /readyz:
    get:
      operationId: readyz
      tags: [observability]
      summary: Check whether this node should receive traffic
      responses:
        "200":
          description: The node is ready
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Ready"}
        "503":
          description: The node is not ready; `reasons` explains why
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/problem+json:
              schema: {$ref: "#/components/schemas/NotReady"}
        "500": {$ref: "#/components/responses/Internal"}
  /metrics:
    get:
      operationId: metrics
      tags: [observability]
      summary: Metrics for Prometheus
      responses:
        "200":
          description: The text format, or protobuf if the Accept header allows nothing else. Repeat `name[]` to select individual metrics
          content:
            text/plain:
              schema: {type: string}
  /openapi.json:
    get:
      operationId: openapi
      tags: [observability]
      summary: This document
      responses:
        "200":
          description: OpenAPI 3
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {type: object, additionalProperties: true}
        "500": {$ref: "#/components/responses/Internal"}
  /whoami:
    get:
      operationId: whoami
      tags: [access]
      summary: Show the caller's identity and permissions
      responses:
        "200":
          description: The caller's identity, as it appears in the history
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Identity"}
        "400": {$ref: "#/components/responses/Invalid"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /blocks:
    get:
      summary: List the blocks that are in effect, sorted by ID
      parameters:
      - $ref: "#/components/parameters/MinIndex"
      - $ref: "#/components/parameters/Limit"
      - $ref: "#/components/parameters/After"
      - {name: address, in: query, schema: {type: string}, description: Return only the blocks that overlap this IP address or CIDR range.}
    post:
      summary: Block an address, or extend its block
      description: |
        Without `force`, the response is 409 for a range larger than a /8, and for one that contains an address in the request's `X-Forwarded-For`.
      parameters:
      - $ref: "#/components/parameters/Force"
      - $ref: "#/components/parameters/IdempotencyKey"
      responses:
        "200": {description: The address was already blocked}
  /blocks/{id}:
    get: null
    put: null
    patch: null
    delete:
      summary: End a block
      description: null
      parameters:
      - $ref: "#/components/parameters/IfMatch"
      - $ref: "#/components/parameters/IdempotencyKey"
  /debug:
    get:
      operationId: getDebug
      tags: [observability]
      summary: Collect the settings, recent log and profiles of all nodes
      parameters:
      - {name: cpu_seconds, in: query, schema: {type: integer, minimum: 0, maximum: 10, default: 0}, description: The length of the CPU profile. 0 omits it.}
      responses:
        "200":
          description: The diagnostics, and the nodes that did not respond
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Debug"}
        "400": {$ref: "#/components/responses/Invalid"}
        "500": {$ref: "#/components/responses/Internal"}
  /rollouts:
    get:
      parameters:
      - $ref: "#/components/parameters/MinIndex"
      - $ref: "#/components/parameters/Limit"
      - $ref: "#/components/parameters/After"
      - {name: pool, in: query, schema: {type: string}, description: Return only the rollouts of this pool.}
    post:
      summary: Start a rollout
      description: |
        The leader waits until the new backends are healthy, gives them the share of each step, and then promotes them. It aborts
        the rollout if the new version is worse than the old version. The response is 409 if the pool has an unfinished rollout.
      responses:
        "200": {description: "An earlier rollout has promoted the same backends, and they still serve all of the pool. Nothing changes."}
  /rollouts/{id}:
    put: null
    patch: null
    delete:
      summary: Delete a finished rollout
      description: The cluster keeps the last 100 rollouts.
      parameters:
      - $ref: "#/components/parameters/IfMatch"
      - $ref: "#/components/parameters/IdempotencyKey"
  /tokens:
    get:
      tags: [access]
      parameters:
      - $ref: "#/components/parameters/Limit"
      - $ref: "#/components/parameters/After"
    post:
      tags: [access]
      summary: Create a token
      description: |
        The token's secret appears only in this response. If `id` is omitted, it is generated. The first token must have the admin
        role, because the API requires a token as soon as one exists.
      responses:
        "201":
          description: Created
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TokenSecret"
        "200": null
  /tokens/{id}:
    get:
      tags: [access]
      parameters: null
    patch:
      tags: [access]
      summary: Update a token without changing its secret
      description: null
    delete:
      tags: [access]
      description: |
        The token stops working immediately. Deleting the last admin token requires `force`.
    put: null
  /tokens/{id}/rotate:
    parameters:
      - {$ref: "#/components/parameters/ID"}
    post:
      operationId: rotateToken
      tags: [access]
      summary: Replace a token's secret
      description: |
        The old secret stops working immediately. The new secret appears only in this response.
      parameters:
        - {$ref: "#/components/parameters/IfMatch"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "200":
          description: The token with its new secret
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
            ETag: {$ref: "#/components/headers/ETag"}
            Location: {$ref: "#/components/headers/Location"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/TokenSecret"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "412": {$ref: "#/components/responses/Mismatch"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "422": {$ref: "#/components/responses/Reused"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
  /certificates:
    get:
      tags: [access]
      parameters:
      - $ref: "#/components/parameters/Limit"
      - $ref: "#/components/parameters/After"
    post:
      tags: [access]
      summary: Add a certificate
      description: |
        The private key is encrypted with the cluster key before it is stored, and is never shown. If the request has `names` and
        `issuers` instead, the leader orders and renews the certificate. The response then comes immediately, and `status` shows
        the progress.
      responses:
        "201": {description: Created}
  /certificates/{id}:
    get:
      tags: [access]
      summary: Show a certificate, without its key
      parameters: null
    put:
      tags: [access]
      summary: Add or replace a certificate
      description: |
        An omitted private key keeps its stored value.
      responses:
        "201": {description: Created}
    patch:
      tags: [access]
      summary: Update a certificate
      description: null
    delete:
      tags: [access]
      description: |
        A certificate that a pool presents to its backends cannot be deleted, even with `force`.
  /provider-check:
    post:
      operationId: checkProvider
      tags: [providers]
      summary: Check an issuer
      description: The responding node fetches the issuer's discovery document and keys, and stores nothing. If they are not usable, the response is 409 and has the reason.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/ProviderCheck"}
      responses:
        "200":
          description: The issuer is usable
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/ProviderCheck"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "409": {$ref: "#/components/responses/Conflict"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /notifiers/{id}/test:
    parameters:
      - {$ref: "#/components/parameters/ID"}
    post:
      operationId: testNotifier
      tags: [notifiers]
      summary: Send a test message
      description: The responding node sends one message and does not retry. If that fails, the response is 409 and has the reason.
      responses:
        "200":
          description: The receiver accepted the message
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Notifier"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /certificates/{id}/renew:
    parameters:
      - {$ref: "#/components/parameters/ID"}
    post:
      operationId: renewCertificate
      tags: [access]
      summary: Renew a certificate now
      description: |
        The leader orders a new certificate as soon as the issuers' rate limits allow. The current certificate stays in use until
        then. The response is 409 if the certificate has no issuers.
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "200":
          description: The certificate
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
            ETag: {$ref: "#/components/headers/ETag"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Certificate"}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/CrossOrigin"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/MediaType"}
        "500": {$ref: "#/components/responses/Internal"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Unknown"}
components:
  parameters:
    ID: {name: id, in: path, required: true, schema: {type: string}}
    BackendID:
      {name: id, in: path, required: true, schema: {type: string}, description: "The backend's ID, or its percent-encoded address if that is unique."}
    MinIndex:
      {name: min_index, in: query, schema: {type: integer, format: int64, minimum: 0}, description: "Wait, up to timeout, until the node has applied this log index."}
    ConfirmWithin:
      {name: confirm_within, in: query, schema: {type: string}, description: "Undo the change after this duration, from 1s to 24h, unless POST /apply/confirm confirms it first."}
    Consistency:
      {name: consistency, in: query, schema: {type: string, enum: [stale, leader, linearizable], default: stale}, description: "How up to date the response must be. With stale, the node returns its local state."}
    ReadTimeout:
      {name: timeout, in: query, schema: {type: string, default: 5s}, description: "How long the node may wait for consistency and min_index, up to 1m."}
    Limit: {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 10000}, description: "The maximum number of results. By default, all results are returned."}
    After: {name: after, in: query, schema: {type: string}, description: Return the results after this ID. The Link header has the value for the next page.}
    MeetingID: {name: id, in: path, required: true, schema: {type: string}, description: "The tenant's meeting ID, the meeting ID on the server, or the internal meeting ID."}
    MeetingFrontend: {name: frontend, in: query, schema: {type: string}, description: Select only the meetings of the tenant with this ID or key.}
    MeetingBackend: {name: backend, in: query, schema: {type: string}, description: Select only the meetings on the server with this ID or address.}
    CallbackID: {name: id, in: path, required: true, schema: {type: string}, description: "The callback's ID, from GET /callbacks."}
    KeyID: {name: id, in: path, required: true, schema: {type: string}, description: "The key's fingerprint, from GET /cluster/keys."}
    Force: {name: force, in: query, allowEmptyValue: true, schema: {type: boolean}}
    Verbose: {name: verbose, in: query, allowEmptyValue: true, schema: {type: boolean}}
    DryRun: {name: dry_run, in: query, allowEmptyValue: true, schema: {type: boolean}, description: Show the changes without applying them.}
    Prune: {name: prune, in: query, allowEmptyValue: true, schema: {type: boolean}, description: Delete objects that the document does not list.}
    ChangeIndex: {name: index, in: path, required: true, schema: {type: string, pattern: "^[0-9]+$"}, description: The log index of the change.}
    HistoryLimit: {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 100}, description: The maximum number of results.}
    Before: {name: before, in: query, schema: {type: integer, format: int64, minimum: 1}, description: Return only changes before this log index. The Link header has the value for the next page.}
    Kind: {name: kind, in: query, schema: {$ref: "#/components/schemas/Kind"}, description: Return only changes to objects of this kind.}
    HistoryID: {name: id, in: query, schema: {type: string}, description: Return only changes to objects with this ID.}
    From: {name: from, in: query, required: true, schema: {type: integer, format: int64, minimum: 0}, description: The log index of the older configuration.}
    To: {name: to, in: query, schema: {type: integer, format: int64, minimum: 0}, description: The log index of the newer configuration. The default is the current configuration.}
    Scope: {name: scope, in: query, schema: {type: string, enum: [cluster, node], default: cluster}}
    Pool: {name: pool, in: query, schema: {type: string}, description: Return only the backends in this pool.}
    RoutePool: {name: pool, in: query, schema: {type: string}, description: Return only the routes to this pool.}
    Tag: {name: tag, in: query, explode: true, schema: {type: array, items: {type: string}}, description: Return only backends that have all of these tags.}
    AdminState: {name: admin_state, in: query, schema: {$ref: "#/components/schemas/AdminState"}}
    NodeState: {name: node_state, in: query, schema: {$ref: "#/components/schemas/NodeState"}}
    Wait: {name: wait, in: query, schema: {type: string, enum: [committed, applied, idle]}, description: "The condition to wait for. With committed, the change is in the Raft log. With applied, no live node sends new requests to the backend. With idle, the backend also has no in-flight requests."}
    WaitEnable: {name: wait, in: query, schema: {type: string, enum: [committed, applied]}, description: "The condition to wait for. With committed, the change is in the Raft log. With applied, it is in effect on every live node."}
    Timeout: {name: timeout, in: query, schema: {type: string, example: 30s}, description: "The timeout for wait, up to 10m."}
    Deadline: {name: deadline, in: query, schema: {type: string, example: 10m}, description: "The drain's deadline, as a duration from now or an RFC 3339 time. It is stored as a time, which each node compares with its own clock."}
    OnDeadline: {name: on_deadline, in: query, schema: {type: string, enum: [keep, close]}, description: "What happens to in-flight requests at the deadline: keep (the default) lets them finish, and close aborts them on every node."}
    StickyDrain: {name: sticky, in: query, schema: {type: string, enum: [keep, release]}, description: "What happens to sticky sessions during the drain: keep (the default) leaves them on the backend, and release moves them to other backends."}
    IfMatch: {name: If-Match, in: header, schema: {type: string}, description: Fail with 412 unless the object still has this ETag.}
    IfNoneMatch: {name: If-None-Match, in: header, schema: {type: string, enum: ["*"]}, description: Fail with 412 if the object already exists.}
    IdempotencyKey:
      {name: Idempotency-Key, in: header, schema: {type: string, minLength: 1, maxLength: 128}, description: "Requests with the same key take effect once, and each gets the result of the first."}
    FailOn:
      {name: fail_on, in: query, schema: {type: string, enum: [warning, outage]}, description: "Reject a change of the configuration with 409 `has_warnings` if it has any warning, or if it stops serving a host, port, address or pool."}
    UndoOnFailure:
      {name: undo_on_failure, in: query, schema: {type: boolean}, description: "Undo a change of the configuration if clients then get much worse responses. The default is the cluster setting of that name. The verdict appears in the change's entry in the history."}
    ChangeNote:
      {name: X-Change-Note, in: header, schema: {type: string, maxLength: 256}, description: "A one-line reason for the change, which is recorded in the history."}
  headers:
    RequestId: {required: true, schema: {type: string}, description: "The request's Idempotency-Key, or a generated ID."}
    Index: {required: true, schema: {type: string, pattern: "^[0-9]+$"}, description: The log index that the response reflects.}
    Node: {required: true, schema: {type: string}, description: The ID of the responding node.}
    Leader: {schema: {type: string}, description: The ID of the leader. Absent if no leader is known.}
    LastContact: {schema: {type: string}, description: "The time since the node last heard from the leader, such as 12ms. Absent if it never has."}
    Stale: {schema: {type: string, enum: ["true"]}, description: Set if the node serves state from disk that no leader has confirmed yet.}
    ETag: {required: true, schema: {type: string, pattern: '^"[0-9]+"$'}, description: "The object's modify_index. It does not change with health, so do not use it for caching."}
    Location: {required: true, schema: {type: string}}
    Link: {schema: {type: string}, description: 'The URL of the next page, as <…>; rel="next".'}
    Judged: {schema: {type: integer, minimum: 1}, description: "The log index of a change that will be undone if it fails. GET /history/{index} has the verdict."}
    Warning: {schema: {type: string}, description: 'The change was applied, but will probably not work as intended. The format is 299 lbnode "…", and the header may be repeated.'}
  responses:
    Invalid:
      description: The request is invalid; `errors` has the details
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestId"}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    CrossOrigin:
      description: A browser sent a cross-origin request
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestId"}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    NotFound:
      description: The object does not exist
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestId"}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    Conflict:
      description: The request conflicts with the current state; `refs` lists any objects involved
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestId"}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    Mismatch:
      description: The If-Match or If-None-Match precondition failed
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestId"}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    Gone:
      description: The requested index is no longer in the history
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestId"}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    TooLarge:
      description: The body is over 1 MiB, 4 MiB for /networks, or 16 MiB for /apply
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestId"}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    MediaType:
      description: The body is not JSON
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestId"}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    Reused:
      description: The Idempotency-Key belongs to a different request
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestId"}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    Internal:
      description: A bug or a storage failure
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestId"}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    Unavailable:
      description: The service is temporarily unavailable, and nothing was changed
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestId"}
        Retry-After: {required: true, schema: {type: string}}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    NotReached:
      description: The node did not catch up with min_index or consistency in time (index_not_reached)
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestId"}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    Unknown:
      description: The change may or may not have been applied
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestId"}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    Waiting:
      description: The wait condition was not reached in time. The change remains in effect
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestId"}
        X-Lbnode-Index: {$ref: "#/components/headers/Index"}
        X-Lbnode-Node: {$ref: "#/components/headers/Node"}
        X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
        X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
      content: {application/json: {schema: {$ref: "#/components/schemas/WaitResult"}}}
  schemas:
    # Schemas that have no struct in package api.
    Duration: {type: string, pattern: '^-?([0-9.]+(ns|us|µs|ms|s|m|h))+$|^0$', example: 1.5s}
    ObjectID: {type: string, pattern: '^[a-z0-9]([a-z0-9._-]{0,62})$'}
    Role: {type: string, enum: [viewer, operator, admin]}
    AdminState: {type: string, enum: [init, ready, stopped, decommissioned]}
    NodeState: {type: string, enum: [init, ready, stopped, error, decommissioned]}
    Verdict: {type: string, enum: [unknown, up, down, drain], description: "With drain, the backend is up but has asked not to receive new requests."}
    Algorithm: {type: string, enum: [round_robin, least_connections, random, ip_hash, consistent_hash, least_latency, least_load]}
    RouteAlgorithm: {type: string, enum: ["", round_robin, least_connections, random, ip_hash, consistent_hash, least_latency, least_load], description: "If empty, the pool's algorithm is used."}
    Kind: {type: string} # one of all kinds
    Effect: {type: string, enum: [created, updated, unchanged, deleted]}
    Code: {type: string, enum: [invalid, not_found, other_cluster, method_not_allowed, already_exists, in_use, ambiguous, not_safe, has_warnings, unable, node_unreachable, changed_since, compacted, index_mismatch, too_large, unsupported_media_type, request_id_reused, unauthorized, forbidden, cross_origin, too_many_failures, internal, busy, no_leader, store_full, old_member, index_not_reached, not_ready, outcome_unknown, owned, lease_held, lease_lost]}
    Health: {type: object, additionalProperties: {type: string, enum: [healthy, unhealthy, unknown]}}
    VerboseHealth: {type: object, minProperties: 1, additionalProperties: {$ref: "#/components/schemas/BackendHealth"}}
    SplitBy: {type: string, description: "One of random, client_ip, header:NAME and cookie:NAME."}
    Split:
      type: array
      description: Pools that share the requests by weight. Use it instead of backend_pool.
      maxItems: 16
      items:
        anyOf:
          - type: object
            required: [pool, weight]
            additionalProperties: false
            properties:
              pool: {$ref: "#/components/schemas/ObjectID"}
              weight: {type: integer, minimum: 0}
              respond: {type: boolean, enum: [false]}
          - $ref: "#/components/schemas/FixedShare"
    FixedShare:
      type: object
      description: A share of a split that gets the route's fixed response instead of a pool.
      required: [respond, weight]
      additionalProperties: false
      properties:
        pool: {type: string, enum: [""]}
        weight: {type: integer, minimum: 0}
        respond: {type: boolean, enum: [true]}
    # Exceptions to the generated schemas, as merge patches.
    TokenInput: {additionalProperties: false, description: The writable form of Token.}
    CertificateInput: {properties: {issuer: &issuer {type: string, description: Shorthand for issuers with a single entry.}}}
    CertificatePatch: {properties: {issuer: *issuer, certificate: {nullable: null}, private_key: {nullable: null}}}
    NetworkInput: {properties: {add: null, remove: null}}
    NetworkPatch: {properties: {id: {allOf: null, type: string}}}
    RoutePatch: {properties: {backend_pool: {type: null, allOf: [{$ref: "#/components/schemas/ObjectID"}]}}}
