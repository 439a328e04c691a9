# The paths of the admin API, kept by hand. Paths of collections are merge patches to openapi_collection.yaml, and schemas
# are merge patches to openapi_schemas.yaml, which is generated from package api.
# httpapi serves the result as JSON at /openapi.json. The tests check every endpoint, request and response against it.
openapi: 3.0.3
info:
  title: lbnode admin API
  version: dev # replaced by the version of the binary
  license: {name: Apache-2.0}
  description: |
    Any node answers everything. A write that reaches a follower is forwarded inside the cluster, and the node that was asked
    answers once it has itself applied the result. Every path is also there under /v1.

    Every GET but the probes takes `consistency`, `min_index` and `timeout`. Its JSON is compressed for `Accept-Encoding: gzip`.
    A write that would exceed the limit of objects (`--max-objects`) or the memory of the node gets 413.

    Answers leave no field out; lists and maps are never null; durations are strings such as "1.5s". Errors are problems (RFC 9457) with a
    stable `code`. A problem with `outcome: unknown` means that the change may or may not have been made: repeat the request with the
    header `Idempotency-Key` set to the problem's `request_id`, and it has its effect once.

    Parameters and fields that are not listed are refused, so that a slip of the pen never does something else than was meant. Fields that
    lbnode sets itself are accepted and ignored in POST and PUT, so that an answer can be changed and written back.
servers:
  - {url: /}
  - {url: /v1}
tags:
  - {name: backends, description: Destination servers}
  - {name: pools, description: Groups of backends}
  - {name: routes, description: Which requests go to which pool}
  - {name: frontends, description: Tenants and sites in front of the balancer}
  - {name: networks, description: "Named lists of addresses"}
  - {name: vips, description: "Virtual addresses, which move when a node dies or drains"}
  - {name: zones, description: "Names that the nodes answer for by DNS"}
  - {name: settings, description: What holds for the whole cluster}
  - {name: cluster, description: Nodes and leadership}
  - {name: changes, description: "Several changes as one, and the history of changes"}
  - {name: access, description: "Who may do what, and what proves who we are"}
  - {name: bigbluebutton, description: What comes of meetings}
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
        The id may be left out: a backend of the same pool with the same address is then taken to be meant, else a new id is made.
        The same backend again answers 200, a different one with that id 409. One that was deleted and still drains is created anew: it stays.
  /backends/{id}:
    parameters:
    - $ref: "#/components/parameters/BackendID"
    get:
      responses:
        "409":
          $ref: "#/components/responses/Conflict"
    put:
      description: |
        What is left out gets its default, but admin_state stays as it is: replacing a configuration does not undo a drain.
        Only a backend that was deleted and still drains is created anew: it stays and is ready.
    delete:
      description: |
        Without `force` the backend is decommissioned: it gets no new requests, and is removed once the running ones have finished, unless it is created anew before. With `force` it is removed at once.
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
          description: 'With `wait` only: reached'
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
          description: 'Decommissioned: it drains and is then removed; with `wait`, how far that has come: not yet there'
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
        The backend takes traffic when it is healthy.
      parameters:
        - {$ref: "#/components/parameters/WaitEnable"}
        - {$ref: "#/components/parameters/Timeout"}
        - {$ref: "#/components/parameters/IfMatch"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "200":
          description: "The backend; with `wait`, how far the change has come: reached"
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
      summary: Say how loaded a backend is
      description: |
        For an agent beside the backend, every few seconds. It is kept in memory on every node, until it is half a minute
        old, for algorithm `least_load` and for the placement of meetings. Nothing of it enters the log: it works without a leader.
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/LoadInput"}
      responses:
        "204":
          description: Noted on this node, and on its way to the others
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
        No new requests; the running ones finish. With `wait`, the answer comes when that is so on every live node, or after `timeout`; the
        end of the wait does not end the drain.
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
          description: "The backend; with `wait`, how far the change has come: reached"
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
      summary: Wait as ?wait of a change does, without changing anything
      parameters:
        - {name: wait, in: query, required: true, schema: {type: string, enum: [applied, idle]}}
        - {$ref: "#/components/parameters/Timeout"}
        - {name: index, in: query, schema: {type: integer, minimum: 1}, description: "what nodes must have applied; left out: what this node has. With it, a backend that is gone is no error"}
      responses:
        "200":
          description: Reached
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
      summary: What the cluster has observed of the health of the backends
      description: |
        The verdict of a majority of the voters, by backend id. With `verbose`, what each node says.
      parameters:
        - {$ref: "#/components/parameters/MinIndex"}
        - {$ref: "#/components/parameters/Verbose"}
        - {$ref: "#/components/parameters/Pool"}
      responses:
        "200":
          description: By backend id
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
        The id may be left out: a route that says the same is then taken to be meant, else a new id is made.
        The same route again answers 200, a different one with that id 409.
  /routes/{id}:
    delete:
      description: |
        Requests that are running are not touched.
  /frontends:
    post:
      description: |
        The id may be left out: a frontend that says the same is then taken to be meant, else a new id is made.
        The same frontend again answers 200, a different one with that id 409.
  /frontends/{id}:
    put:
      description: |
        What is left out gets its default, but the secret stays as it is, since answers never show it.
    delete:
      description: |
        Requests that are running are not touched.
  /networks:
    get:
      parameters:
      - $ref: "#/components/parameters/MinIndex"
      - $ref: "#/components/parameters/Limit"
      - $ref: "#/components/parameters/After"
      - {name: address, in: query, schema: {type: string}, example: 203.0.113.7, description: only those that have this address}
  /vips:
    post:
      description: |
        The id may be left out: it is then made of the address.
        The same vip again answers 200, a different one with that id 409.
  /vips/{id}/move:
    parameters:
      - {$ref: "#/components/parameters/ID"}
    post:
      operationId: moveVip
      tags: [vips]
      summary: Give a virtual address to another node
      description: |
        The node that has it goes on serving the connections that it has. 409 with the reason if the other one cannot hold the address.
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, required: [to], additionalProperties: false, properties: {to: {type: string, example: n2}}}
      responses:
        "200":
          description: The vip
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
  /settings:
    get:
      operationId: getSettings
      tags: [settings]
      summary: Show the settings of the cluster
      parameters:
        - {$ref: "#/components/parameters/MinIndex"}
      responses:
        "200":
          description: The settings; before they are first written there is no ETag
          headers:
            X-Request-Id: {$ref: "#/components/headers/RequestId"}
            X-Lbnode-Index: {$ref: "#/components/headers/Index"}
            X-Lbnode-Node: {$ref: "#/components/headers/Node"}
            X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
            X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
            ETag: {schema: {type: string, pattern: '^"[0-9]+"$'}, description: the modify_index}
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
        What is left out gets its default.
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
          description: Replaced, or already so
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
      summary: Change settings by JSON Merge Patch (RFC 7396)
      description: |
        Null sets a field to its default. Fields that lbnode sets itself are refused.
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
          description: Changed, or already so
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
      summary: What the proxies count
      description: |
        Of the whole cluster, or with `scope=node` of the node that answers. Percentiles of the cluster are those of the merged
        histograms. Nodes that did not answer are named in `missing`.
      parameters:
        - {$ref: "#/components/parameters/Scope"}
        - {name: node, in: query, schema: {type: string}, description: "with scope=node: the counters of this node instead"}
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
      summary: What would happen to a request, and why
      description: |
        Takes the request through the parser, the routing table and the picker of the node that answers, or with `node=all` of
        every node, up to where it would begin on a backend. Nothing is sent, counted or moved. Nodes that do not answer are
        named in `missing`.
      parameters:
        - {name: url, in: query, required: true, schema: {type: string}, description: "http://host/path?query, host/path or /path"}
        - {name: method, in: query, schema: {type: string, default: GET}}
        - {name: header, in: query, explode: true, schema: {type: array, maxItems: 100, items: {type: string}}, description: "Name: value; may be repeated"}
        - {name: client_ip, in: query, schema: {type: string}, description: the client's address; whoever asks if it is left out}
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
      summary: The cluster as the answering node sees it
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
      summary: Whether clients are served as they should be, and what needs attention, worst first
      description: The status is 200 whatever is found; whether this node should get traffic is for /readyz to say.
      parameters:
        - {$ref: "#/components/parameters/MinIndex"}
      responses:
        "200":
          description: The service as the answering node sees it, with the traffic of all nodes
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
      summary: Hand leadership to another voter
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: "#/components/schemas/TransferInput"}
      responses:
        "200":
          description: Done; the cluster as the answering node sees it now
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
      summary: What becomes of each running meeting in a move from another balancer
      description: |
        The node asks all servers for their meetings, for 5 s at most, and changes nothing.
      responses:
        "200":
          description: The meetings, by frontend, id and backend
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
      summary: Take over all recordings that another balancer has of a tenant
      description: |
        Their files stay where they are. What an earlier import had and this one has not is unpublished. The body may have 128 MiB.
        A long list is several changes: after an error, send it again.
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
          description: What became of them, or would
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
      summary: The meetings of all tenants of BigBlueButton servers
      description: |
        Where they are is replicated; who is in them, the node has from the servers' last lists.
      parameters:
        - {$ref: "#/components/parameters/MinIndex"}
        - {$ref: "#/components/parameters/MeetingFrontend"}
        - {$ref: "#/components/parameters/MeetingBackend"}
        - {$ref: "#/components/parameters/Limit"}
        - {$ref: "#/components/parameters/After"}
      responses:
        "200":
          description: The meetings, by frontend and id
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
        One of the two parameters is needed.
      parameters:
        - {$ref: "#/components/parameters/MeetingFrontend"}
        - {$ref: "#/components/parameters/MeetingBackend"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "200":
          description: "All of them have ended"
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
          description: "Some servers did not answer: their meetings are forgotten, and end as soon as they do"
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
      summary: A meeting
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
          description: "All of them have ended"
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
          description: "Some servers did not answer: their meetings are forgotten, and end as soon as they do"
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
      summary: What waits to be sent to tenants, and what was given up
      parameters:
        - {$ref: "#/components/parameters/Limit"}
        - {$ref: "#/components/parameters/After"}
      responses:
        "200":
          description: The callbacks, by id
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
      summary: Try a callback again that was given up
      description: |
        One that waits is left as it is.
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "200":
          description: The callback, which waits again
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
          description: It was delivered meanwhile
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
      summary: Forget a callback without sending it
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "204":
          description: It is no more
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
  /cluster/keys:
    get:
      operationId: listKeys
      tags: [cluster]
      summary: Which cluster keys the members hold; never the keys themselves
      responses:
        "200":
          description: The keys, the one in use first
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
      summary: Make every member accept one more cluster key
      description: |
        A key that is there already is handed to the members that lack it.
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: "#/components/schemas/InstallKeyInput"}
      responses:
        "200":
          description: Done on every member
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
          description: Done on the members that are listed as confirmed; the others follow when they talk to them again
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
      summary: Make every member use a cluster key
      description: |
        Refused until every member accepts the key. With `force`, members that do not answer are not waited for.
      parameters:
        - {$ref: "#/components/parameters/Force"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "200":
          description: Done on every member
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
          description: Done on the members that are listed as confirmed; the others follow when they talk to them again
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
      summary: Make every member refuse a cluster key
      description: |
        Refused for the key in use, and while a member is not known to use that. `force` overrides the second.
      parameters:
        - {$ref: "#/components/parameters/Force"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "200":
          description: Done on every member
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
          description: Done on the members that are listed as confirmed; the others follow when they talk to them again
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
      summary: List the members in the order of their ids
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
      summary: Remove a member for good
      description: |
        Without `force`, a removal that would cost the cluster its quorum is refused.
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
      summary: Take a node out of use
      description: |
        Its /readyz is 503, it hands leadership over, and its answers close their connections (HTTP/2: GOAWAY), while it serves all that still comes.
        It stays a member and out of use until undrain, also across a restart. Any node may be asked.
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "200":
          description: The node as the asked one sees it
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
      summary: Bring a node back into use
      description: |
        Takes drain back.
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "200":
          description: The node as the asked one sees it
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
      summary: Let what is installed on a node's host take over from its process
      description: |
        The new process gets the listening sockets, and the old one finishes its requests. 409 `unable` if it does not start: nothing has changed then.
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "202":
          description: It has started and is about to take over; `started` of the node changes when it has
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
      summary: Let a node give up its membership for good
      description: |
        It drains as before a stop, leaves the cluster, and its process exits with 0. 409 if that would cost the quorum.
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "202":
          description: It has begun; DELETE is for nodes that are dead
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
      summary: Make several changes in one log entry, all or none
      description: |
        The operations happen in order, and later ones see what earlier ones did. Errors point to the operation. In the id of a backend its
        address will do. Without `force`, deleting a backend decommissions it.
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
          description: Done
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
      summary: List what operators changed, the newest first
      description: |
        The last 1000 changes are kept, or fewer if they are large. Verdicts of health checks are no changes.
      parameters:
        - {$ref: "#/components/parameters/MinIndex"}
        - {$ref: "#/components/parameters/HistoryLimit"}
        - {$ref: "#/components/parameters/Before"}
        - {$ref: "#/components/parameters/Kind"}
        - {$ref: "#/components/parameters/HistoryID"}
      responses:
        "200":
          description: Changes, or one page of them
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
          description: Objects that differ, in the order of kind and id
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
      summary: Undo a change by a new one
      description: |
        Every object of the change becomes again what it was before; what the change created is deleted, backends by draining. Refused with 409
        `changed_since` when an object is no longer as the change left it, unless `force` is given.
      parameters:
        - {$ref: "#/components/parameters/Force"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "200":
          description: Done; index 0 if there was nothing to undo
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
      summary: Show the configuration as POST /apply takes it
      description: |
        Without what has its default, and without secrets: where the same objects are, theirs stay. Backends that are about to be removed
        are left out.
      parameters:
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
      summary: Make the configuration what a document says, in one change
      description: |
        Objects that are already so are not touched. With `prune`, what the document does not list is deleted, backends by draining; a section
        that is left out is not touched. With `dry_run` nothing is changed: the answer says what would be. Refused with 412 when an object has
        changed since the difference was found. The body may have 16 MiB. Of a change that makes more than 8 MiB the answer lists the names alone.
        With `Prefer: progress` a body of more than 1 MiB gets interim answers 102, each with a sentence in `X-Lbnode-Progress`.
      parameters:
        - {$ref: "#/components/parameters/DryRun"}
        - {$ref: "#/components/parameters/Prune"}
        - {$ref: "#/components/parameters/ConfirmWithin"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/ApplyInput"}
      responses:
        "200":
          description: Done, or what would be done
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
      summary: List the changes that are undone unless somebody confirms them
      responses:
        "200":
          description: Changes that wait for a confirmation, the oldest first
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
      summary: Let a change stay that was made with confirm_within
      parameters:
        - {name: index, in: query, schema: {type: integer, format: int64, minimum: 1}, description: "of the change; left out: the only one that waits"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "200":
          description: It stays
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
      summary: Follow what changes, as server-sent events
      description: |
        Events in the order of the log, each with the log index as id: `start` (WatchStart), `change` (Change) for every entry of the history,
        `state` (BackendState) with the newest state of a backend, `vip` (VIPState) with the last move of a virtual address, `compacted` (Problem) and `end` (WatchEnd) as the last ones. Go on after the
        last id, on any node, with `Last-Event-ID` or `from`. A comment every 15 s says that the stream is alive, and its id moves the position.
      parameters:
        - {name: from, in: query, schema: {type: integer, format: int64, minimum: 0}, description: "events after this log index; left out: from now on"}
        - {name: types, in: query, schema: {type: string}, description: "some of config, state, separated by commas; left out: all"}
        - {name: kinds, in: query, schema: {type: string}, description: "only changes of objects of these kinds, separated by commas, states of backends only if backend is among them, and moves only if vip is"}
        - {name: Last-Event-ID, in: header, schema: {type: string}, description: "the id of the last event that was seen; wins over from"}
      responses:
        "200":
          description: Events, until the client has enough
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
      summary: A backup of everything that operators say
      description: |
        Lines of JSON with a header, the objects and a checksum. Secrets are sealed with the cluster key. What the cluster observes, results
        and the history are not in it.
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
      summary: Make everything what a backup says, in one change
      description: |
        Objects that are different are replaced, those that the backup does not have are removed at once, the others are not touched. With
        `dry_run` nothing is changed: the answer says what would be. The change is in the history and can be rolled back.
      parameters:
        - {$ref: "#/components/parameters/DryRun"}
        - {name: force, in: query, allowEmptyValue: true, schema: {type: boolean}, description: even if no admin is left among the tokens}
        - {name: other_cluster, in: query, allowEmptyValue: true, schema: {type: boolean}, description: even if the backup is of another cluster}
        - {name: keep, in: query, schema: {type: string}, description: "kinds that stay as they are: token, certificate, or both with a comma"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
      requestBody:
        required: true
        content:
          application/vnd.lbnode.backup:
            schema: {type: string}
      responses:
        "200":
          description: Done, or what would be done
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
      summary: How the scheduled backups of the answering node are doing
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
      summary: Whether the process answers
      responses:
        "200":
          description: It does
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
      summary: Whether this node should get traffic
      responses:
        "200":
          description: It should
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
          description: It should not, for the reasons given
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
          description: Text; protobuf if the Accept header takes nothing else. `name[]`, repeated, asks for single metrics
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
      summary: Who asks, and what they may do
      responses:
        "200":
          description: As the history names them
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
  /tokens:
    get:
      tags: [access]
      parameters:
      - $ref: "#/components/parameters/Limit"
      - $ref: "#/components/parameters/After"
    post:
      tags: [access]
      summary: Make a token
      description: |
        The answer is the only one that has the text of the token. Without an id it gets a new one. The first token must be that of
        an admin: once there is one, nothing is allowed without a token.
      responses:
        "201":
          description: Made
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
      summary: Change a token, but not its text
      description: null
    delete:
      tags: [access]
      description: |
        It is of no use from then on. The last token of an admin is only deleted with force.
    put: null
  /tokens/{id}/rotate:
    parameters:
      - {$ref: "#/components/parameters/ID"}
    post:
      operationId: rotateToken
      tags: [access]
      summary: Give a token a new text
      description: |
        The old text is of no use from then on. The answer is the only one that has the new one.
      parameters:
        - {$ref: "#/components/parameters/IfMatch"}
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        "200":
          description: The token with its new text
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
        The private key is sealed with the cluster key before it is stored, and never shown. With names and issuers in its place the leader orders
        the certificate, and renews it: the answer comes at once, and status says how far it is.
      responses:
        "201": {description: Added}
  /certificates/{id}:
    get:
      tags: [access]
      summary: Show a certificate, without its key
      parameters: null
    put:
      tags: [access]
      summary: Add or replace a certificate
      description: |
        A private key that is left out stays as it is.
      responses:
        "201": {description: Added}
    patch:
      tags: [access]
      summary: Change a certificate
      description: null
    delete:
      tags: [access]
      description: |
        Refused while a pool shows it to its backends, even with force.
  /certificates/{id}/renew:
    parameters:
      - {$ref: "#/components/parameters/ID"}
    post:
      operationId: renewCertificate
      tags: [access]
      summary: Have issuers give a certificate anew, now
      description: |
        The leader asks them as soon as their limits permit. What there is stays in force until then. 409 for one that has no issuers.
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
      {name: id, in: path, required: true, schema: {type: string}, description: "id, or percent-encoded address if only one backend has it"}
    MinIndex:
      {name: min_index, in: query, schema: {type: integer, format: int64, minimum: 0}, description: "wait, for a bounded time, until the node has applied this log index"}
    ConfirmWithin:
      {name: confirm_within, in: query, schema: {type: string}, description: "from 1s to 24h: the change undoes itself after this time, unless POST /apply/confirm comes before"}
    Consistency:
      {name: consistency, in: query, schema: {type: string, enum: [stale, leader, linearizable], default: stale}, description: "how new the answer must be; stale: whatever the node has"}
    ReadTimeout:
      {name: timeout, in: query, schema: {type: string, default: 5s}, description: "for how long the node may wait for consistency and min_index, at most 1m"}
    Limit: {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 10000}, description: "at most so many; without it, all"}
    After: {name: after, in: query, schema: {type: string}, description: "only what comes after this id; the Link header has it for the next page"}
    MeetingID: {name: id, in: path, required: true, schema: {type: string}, description: "as the tenant calls the meeting, as its server does, or the internal id"}
    MeetingFrontend: {name: frontend, in: query, schema: {type: string}, description: "id or key of a tenant: only its meetings"}
    MeetingBackend: {name: backend, in: query, schema: {type: string}, description: "id or address of a server: only its meetings"}
    CallbackID: {name: id, in: path, required: true, schema: {type: string}, description: "of a callback, as GET /callbacks lists it"}
    KeyID: {name: id, in: path, required: true, schema: {type: string}, description: "fingerprint of a cluster key, as GET /cluster/keys lists it"}
    Force: {name: force, in: query, allowEmptyValue: true, schema: {type: boolean}}
    Verbose: {name: verbose, in: query, allowEmptyValue: true, schema: {type: boolean}}
    DryRun: {name: dry_run, in: query, allowEmptyValue: true, schema: {type: boolean}, description: change nothing}
    Prune: {name: prune, in: query, allowEmptyValue: true, schema: {type: boolean}, description: delete what is not listed}
    ChangeIndex: {name: index, in: path, required: true, schema: {type: string, pattern: "^[0-9]+$"}, description: log index of a change}
    HistoryLimit: {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 100}, description: at most so many}
    Before: {name: before, in: query, schema: {type: integer, format: int64, minimum: 1}, description: "only changes before this index; the Link header has it for the next page"}
    Kind: {name: kind, in: query, schema: {$ref: "#/components/schemas/Kind"}, description: only changes of objects of this kind}
    HistoryID: {name: id, in: query, schema: {type: string}, description: only changes of objects with this id}
    From: {name: from, in: query, required: true, schema: {type: integer, format: int64, minimum: 0}, description: compare the configuration after this log index}
    To: {name: to, in: query, schema: {type: integer, format: int64, minimum: 0}, description: "with that after this one; left out: with that of now"}
    Scope: {name: scope, in: query, schema: {type: string, enum: [cluster, node], default: cluster}}
    Pool: {name: pool, in: query, schema: {type: string}, description: only the backends of this pool}
    RoutePool: {name: pool, in: query, schema: {type: string}, description: only the routes to this pool}
    Tag: {name: tag, in: query, explode: true, schema: {type: array, items: {type: string}}, description: only backends with all of these tags}
    AdminState: {name: admin_state, in: query, schema: {$ref: "#/components/schemas/AdminState"}}
    NodeState: {name: node_state, in: query, schema: {$ref: "#/components/schemas/NodeState"}}
    Wait: {name: wait, in: query, schema: {type: string, enum: [committed, applied, idle]}, description: "committed: in the log; applied: no live node starts a request on it; idle: and none runs on it"}
    WaitEnable: {name: wait, in: query, schema: {type: string, enum: [committed, applied]}, description: "committed: in the log; applied: in force on every live node"}
    Timeout: {name: timeout, in: query, schema: {type: string, example: 30s}, description: "of wait: a duration up to 10m"}
    Deadline: {name: deadline, in: query, schema: {type: string, example: 10m}, description: "of the drain: a duration from now, or a time as in RFC 3339; kept as a time, and each node goes by its own clock"}
    OnDeadline: {name: on_deadline, in: query, schema: {type: string, enum: [keep, close]}, description: "what happens at the deadline to what still runs: keep (default) leaves it, close ends it on every node"}
    StickyDrain: {name: sticky, in: query, schema: {type: string, enum: [keep, release]}, description: "sticky sessions while it drains: keep (default) still sends them there, release does not"}
    IfMatch: {name: If-Match, in: header, schema: {type: string}, description: "change it only if its ETag is still this one, else 412"}
    IfNoneMatch: {name: If-None-Match, in: header, schema: {type: string, enum: ["*"]}, description: "create it, but do not replace it, else 412"}
    IdempotencyKey:
      {name: Idempotency-Key, in: header, schema: {type: string, minLength: 1, maxLength: 128}, description: "repeats with the same key have their effect once and get the first result"}
    ChangeNote:
      {name: X-Change-Note, in: header, schema: {type: string, maxLength: 256}, description: "why the change is made, one line; the history keeps it"}
  headers:
    RequestId: {required: true, schema: {type: string}, description: the Idempotency-Key or a new id}
    Index: {required: true, schema: {type: string, pattern: "^[0-9]+$"}, description: log index of what was read}
    Node: {required: true, schema: {type: string}, description: the node that answers}
    Leader: {schema: {type: string}, description: the leader; missing if none is known}
    LastContact: {schema: {type: string}, description: "how long ago the node heard the leader, such as 12ms; missing: never"}
    Stale: {schema: {type: string, enum: ["true"]}, description: "read from disk, and no leader has confirmed it yet"}
    ETag: {required: true, schema: {type: string, pattern: '^"[0-9]+"$'}, description: "the modify_index; it does not move with health, so it is no key for caching"}
    Location: {required: true, schema: {type: string}}
    Link: {schema: {type: string}, description: 'the next page, as <…>; rel="next"'}
    Warning: {schema: {type: string}, description: 'the change is made, but something of it will probably not work: 299 lbnode "…"; there may be several'}
  responses:
    Invalid:
      description: The request is not valid; `errors` say where
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestId"}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    CrossOrigin:
      description: A browser sent this for another site
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestId"}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    NotFound:
      description: There is no such thing
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestId"}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    Conflict:
      description: Something stands in the way; `refs` name it
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestId"}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    Mismatch:
      description: If-Match or If-None-Match does not hold
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestId"}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    Gone:
      description: The history does not reach back so far
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestId"}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    TooLarge:
      description: The body is over 1 MiB, or over 16 MiB for /apply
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
      description: A bug, or a store that fails
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestId"}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    Unavailable:
      description: Not now; nothing was changed
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestId"}
        Retry-After: {required: true, schema: {type: string}}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    NotReached:
      description: "The node has not caught up with min_index or consistency in time (index_not_reached)"
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestId"}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    Unknown:
      description: The change may or may not have been made
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestId"}
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    Waiting:
      description: Not yet reached; it goes on all the same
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
    Verdict: {type: string, enum: [unknown, up, down, drain], description: "drain: it is up, and asks for no new requests"}
    Algorithm: {type: string, enum: [round_robin, least_connections, random, ip_hash, consistent_hash, least_latency, least_load]}
    RouteAlgorithm: {type: string, enum: ["", round_robin, least_connections, random, ip_hash, consistent_hash, least_latency, least_load], description: "empty: the pool's"}
    Kind: {type: string} # one of all kinds
    Effect: {type: string, enum: [created, updated, unchanged, deleted]}
    Code: {type: string, enum: [invalid, not_found, other_cluster, method_not_allowed, already_exists, in_use, ambiguous, not_safe, unable, node_unreachable, changed_since, compacted, index_mismatch, too_large, unsupported_media_type, request_id_reused, unauthorized, forbidden, cross_origin, too_many_failures, internal, busy, no_leader, store_full, old_member, index_not_reached, not_ready, outcome_unknown]}
    Health: {type: object, additionalProperties: {type: string, enum: [healthy, unhealthy, unknown]}}
    VerboseHealth: {type: object, minProperties: 1, additionalProperties: {$ref: "#/components/schemas/BackendHealth"}}
    SplitBy: {type: string, description: "random, client_ip, header:NAME or cookie:NAME"}
    Split:
      type: array
      description: pools that share the requests by weight, instead of backend_pool
      maxItems: 16
      items:
        type: object
        required: [pool, weight]
        additionalProperties: false
        properties:
          pool: {$ref: "#/components/schemas/ObjectID"}
          weight: {type: integer, minimum: 0}
    # Exceptions to the generated schemas, as merge patches.
    TokenInput: {additionalProperties: false, description: The writable form of Token.}
    CertificateInput: {properties: {issuer: &issuer {type: string, description: Shorthand for issuers with a single entry.}}}
    CertificatePatch: {properties: {issuer: *issuer, certificate: {nullable: null}, private_key: {nullable: null}}}
    NetworkInput: {properties: {add: null, remove: null}}
    NetworkPatch: {properties: {id: {allOf: null, type: string}}}
    RoutePatch: {properties: {backend_pool: {type: null, allOf: [{$ref: "#/components/schemas/ObjectID"}]}}}
