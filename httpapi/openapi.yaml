# The admin API of lbnode, kept by hand. Of collections it has only what is not in openapi_collection.yaml, as a merge patch.
# httpapi serves it as JSON at /openapi.json; the tests hold every
# endpoint, request and answer against it.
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
    LoadInput:
      type: object
      required: [load]
      additionalProperties: false
      properties:
        load: {type: number, minimum: 0, maximum: 1000000000, description: "in any unit that is the same for all backends of a pool"}
        meetings: {type: integer, minimum: 0, description: "of a BigBlueButton server; with attendees"}
        attendees: {type: integer, minimum: 0, description: "of a BigBlueButton server; with meetings"}
    Meeting:
      type: object
      required: [id, frontend, name, backend, server_id, internal_id, state, created, recording, running, attendees, moderators]
      additionalProperties: false
      properties:
        id: {type: string, description: "as the tenant calls it"}
        frontend: {type: string, description: "id of the tenant"}
        name: {type: string, description: "empty: its server has not listed it yet"}
        backend: {type: string, description: "id of the server that has it"}
        server_id: {type: string, description: "as the server calls it"}
        internal_id: {type: string, description: "that the server gave it; empty: not yet"}
        state: {type: string, enum: [reserved, created], description: "reserved: the server has not said yet that it has created it"}
        created: {type: string, format: date-time, description: "when it was first reserved"}
        recording: {type: boolean, description: "it may be recorded"}
        running: {type: boolean, description: "somebody has joined"}
        attendees: {type: integer, minimum: 0, description: "as the server last listed it; moderators included"}
        moderators: {type: integer, minimum: 0}
    Forecast:
      type: object
      required: [watching, meetings, silent]
      additionalProperties: false
      properties:
        watching: {type: array, items: {type: string}, description: the pools that are only watched}
        meetings:
          type: array
          items:
            type: object
            required: [id, frontend, backend, name, attendees, outcome, reason]
            additionalProperties: false
            properties:
              id: {type: string, description: "the tenant's; without a tenant the server's"}
              frontend: {type: string}
              backend: {type: string}
              name: {type: string}
              attendees: {type: integer}
              outcome: {type: string, enum: [kept, duplicate, unreachable, ended]}
              reason: {type: string}
        silent:
          type: array
          description: the servers that did not list their meetings
          items: {type: object, required: [backend, error], additionalProperties: false, properties: {backend: {type: string}, error: {type: string}}}
    RecordingsInput:
      type: object
      required: [frontend, recordings]
      additionalProperties: false
      properties:
        frontend: {type: string, description: id or key}
        replace: {type: boolean, description: "recordings that the cluster has may become more visible, also when it no longer only watches"}
        recordings: {type: array, items: {$ref: "#/components/schemas/RecordingInput"}}
    RecordingInput:
      type: object
      required: [id, meeting_id]
      additionalProperties: false
      properties:
        id: {type: string}
        meeting_id: {type: string, description: "the tenant's, or the rewritten one"}
        name: {type: string}
        published: {type: boolean}
        start: {type: string, format: date-time}
        end: {type: string, format: date-time}
        participants: {type: integer}
        metadata: {type: object, additionalProperties: {type: string}, description: "protect and gl-listed say how visible it is while published"}
        formats:
          type: array
          items:
            type: object
            required: [type, url]
            additionalProperties: false
            properties:
              type: {type: string}
              url: {type: string}
              length: {type: integer, description: minutes}
              processing: {type: integer, format: int64, description: milliseconds}
              preview:
                type: array
                items: {type: object, additionalProperties: false, properties: {url: {type: string}, alt: {type: string}, width: {type: integer}, height: {type: integer}}}
    RecordingsImported:
      type: object
      required: [created, updated, unchanged, withdrawn, kept_hidden, refused]
      additionalProperties: false
      properties:
        created: {type: integer}
        updated: {type: integer}
        unchanged: {type: integer}
        withdrawn: {type: integer, description: "unpublished, since an earlier import had them and this one has not"}
        kept_hidden: {type: integer, description: less visible here than the import says}
        refused: {type: array, items: {type: string}, description: "which were left out, and why"}
    MeetingsEnded:
      type: object
      required: [ended, later, error]
      additionalProperties: false
      properties:
        ended: {type: integer, minimum: 0, description: "meetings that their servers have ended, or had before"}
        later: {type: integer, minimum: 0, description: "meetings that are forgotten, while their servers did not answer: they end as soon as the servers do"}
        error: {type: string, description: "of the first server that did not answer"}
    Callback:
      type: object
      required: [id, kind, frontend, meeting_id, method, url, state, since, tries, error]
      additionalProperties: false
      properties:
        id: {type: string}
        kind: {type: string, enum: [end, recording, analytics, hook]}
        frontend: {type: string, description: "id of the tenant"}
        meeting_id: {type: string, description: "as the tenant calls it; empty: it is about no single one"}
        method: {type: string, enum: [GET, POST]}
        url: {type: string}
        state: {type: string, enum: [waiting, failed], description: "failed: it was given up, until an operator has it retried or dropped"}
        since: {type: string, format: date-time}
        tries: {type: integer, description: "by the node that leads, since it does"}
        next: {type: string, format: date-time, description: "when it is tried again; not there: at once, or never"}
        error: {type: string, description: "of the last try"}
    WaitResult:
      type: object
      required: [wait, reached, index, confirmed, unconfirmed, dead, fenced, in_flight]
      additionalProperties: false
      properties:
        wait: {type: string, enum: [committed, applied, idle]}
        reached: {type: boolean, description: "also false if somebody has undone the change"}
        index: {type: integer, minimum: 0, description: what nodes must have applied}
        confirmed: {type: array, items: {type: string}, description: nodes that have reached it}
        unconfirmed: {type: array, items: {type: string}, description: "live nodes that have not, or did not answer; with fence_after also dead ones"}
        dead: {type: array, items: {type: string}, description: "members that are not alive, for which it does not wait; only without fence_after"}
        fenced: {type: array, items: {type: string}, description: "members that do not answer and have certainly begun nothing since, as their fence_after has passed; for them it does not wait"}
        in_flight: {type: integer, minimum: 0, description: "requests on the backend, on all nodes that answered"}
        backend: {$ref: "#/components/schemas/Backend"}
    Role: {type: string, enum: [viewer, operator, admin]}
    Identity:
      type: object
      required: [actor, role, pools, open]
      additionalProperties: false
      properties:
        actor: {type: string, description: as in the history}
        role: {$ref: "#/components/schemas/Role"}
        pools: {type: array, items: {$ref: "#/components/schemas/ObjectID"}, description: "writes are bound to backends and routes of these pools; empty: not bound"}
        open: {type: boolean, description: "everybody may do everything, since there is no token yet"}
    Token:
      type: object
      required: [id, role, description, pools, expires_at, expired, create_index, modify_index]
      additionalProperties: false
      properties: &token
        id: {$ref: "#/components/schemas/ObjectID"}
        role: {$ref: "#/components/schemas/Role"}
        description: {type: string}
        pools: {type: array, items: {$ref: "#/components/schemas/ObjectID"}, description: "its writes are bound to backends and routes of these pools; empty: not bound"}
        expires_at: {type: string, format: date-time, nullable: true, description: "null: never"}
        expired: {type: boolean, description: by the clock of the answering node}
        create_index: {type: integer, format: int64, minimum: 0}
        modify_index: {type: integer, format: int64, minimum: 0}
    TokenSecret:
      type: object
      required: [id, role, description, pools, expires_at, expired, create_index, modify_index, token]
      additionalProperties: false
      properties:
        <<: *token
        token: {type: string, description: "to be sent as Authorization: Bearer; it is not kept"}
    TokenInput:
      type: object
      additionalProperties: false
      properties:
        id: {type: string}
        role: {type: string, enum: [viewer, operator, admin], default: viewer}
        description: {type: string, maxLength: 256}
        pools: {type: array, items: {type: string}}
        expires_at: {type: string, format: date-time}
    TokenPatch:
      type: object
      additionalProperties: false
      properties:
        id: {type: string}
        role: {type: string, nullable: true}
        description: {type: string, nullable: true}
        pools: {type: array, items: {type: string}, nullable: true}
        expires_at: {type: string, format: date-time, nullable: true}
    Certificate:
      type: object
      required: [id, certificate, hosts, names, issuer, serial, not_before, not_after, expired, issuers, automatic, issued_by, status, progress, next_renewal, last_error, create_index, modify_index]
      additionalProperties: false
      properties:
        id: {$ref: "#/components/schemas/ObjectID"}
        certificate: {type: string, description: "PEM, the leaf first and then the chain"}
        hosts: {type: array, items: {type: string}, description: further names that it is shown for}
        names: {type: array, items: {type: string}, description: all names that it is shown for}
        issuer: {type: string}
        serial: {type: string, description: in hex}
        not_before: {type: string, format: date-time, nullable: true}
        not_after: {type: string, format: date-time, nullable: true}
        expired: {type: boolean, description: by the clock of the answering node}
        issuers: {type: array, items: {type: string}, description: "ids of the issuers that are asked for it, in order; none: operators bring it"}
        automatic: {type: boolean, description: "made for the host of a route or frontend, by an issuer with hosts; deleted some time after that host"}
        issued_by: {type: string, description: "id of the issuer that gave it; empty: none did"}
        status: {type: string, enum: [pending, valid, failing, expired], description: "pending: no issuer has given one with these names yet; failing: the last try failed, and what there is stays in force"}
        progress: {type: string, description: "of the order that runs; empty: none does"}
        next_renewal: {type: string, format: date-time, nullable: true, description: when issuers are asked again}
        last_error: {type: string, description: "what the authority said to the last try, and the fix; empty: it went well"}
        create_index: {type: integer, format: int64, minimum: 0}
        modify_index: {type: integer, format: int64, minimum: 0}
    CertificateInput:
      type: object
      description: certificate and private_key, or names and issuers
      properties:
        id: {type: string}
        certificate: {type: string}
        private_key: {type: string, description: "PEM, without a passphrase"}
        hosts: {type: array, items: {type: string}}
        names: {type: array, items: {type: string}, description: "what issuers give a certificate for: DNS names, or *.domain with dns-01"}
        issuers: {type: array, items: {type: string}, description: "ids of issuers, asked in order"}
        issuer: {type: string, description: "the only one of issuers"}
    CertificatePatch:
      type: object
      additionalProperties: false
      properties:
        id: {type: string}
        certificate: {type: string}
        private_key: {type: string}
        hosts: {type: array, items: {type: string}, nullable: true}
        names: {type: array, items: {type: string}, nullable: true}
        issuers: {type: array, items: {type: string}, nullable: true}
        issuer: {type: string}
    AdminState: {type: string, enum: [init, ready, stopped, decommissioned]}
    NodeState: {type: string, enum: [init, ready, stopped, error, decommissioned]}
    Verdict: {type: string, enum: [unknown, up, down, drain], description: "drain: it is up, and asks for no new requests"}
    Algorithm: {type: string, enum: [round_robin, least_connections, random, ip_hash, consistent_hash, least_latency, least_load]}
    RouteAlgorithm: {type: string, enum: ["", round_robin, least_connections, random, ip_hash, consistent_hash, least_latency, least_load], description: "empty: the pool's"}
    Duration: {type: string, pattern: '^-?([0-9.]+(ns|us|µs|ms|s|m|h))+$|^0$', example: 1.5s}
    ObjectID: {type: string, pattern: '^[a-z0-9]([a-z0-9._-]{0,62})$'}
    Backend:
      type: object
      required: [id, address, pool, weight, tags, admin_state, load_factor, drain, node_state, draining, drained, verdict, verdict_text, admin_since, state_since, routable, reasons, latency_ms, in_flight, meetings, attendees, bbb_version, bbb_api_version, create_index, modify_index, state_index, admin_index, gen, bbb, bbb_secrets, backup, source, missing_since]
      additionalProperties: false
      properties:
        id: {$ref: "#/components/schemas/ObjectID"}
        address: {type: string, example: "10.0.1.15:8080", description: "host:port or http(s)://host[:port][/base]"}
        pool: {$ref: "#/components/schemas/ObjectID"}
        weight: {type: integer, minimum: 0, maximum: 1000}
        tags: {type: array, items: {type: string}}
        admin_state: {$ref: "#/components/schemas/AdminState"}
        load_factor: {type: number}
        max_connections: {type: integer, minimum: 0, maximum: 1000000, description: "requests on it at a time from each node; 0: as the pool says"}
        backup: {type: boolean, description: "it gets new requests only while no other backend of its pool is usable"}
        source: {type: string, description: "the name in the DNS that it was found by; empty: an operator named it"}
        missing_since: {type: string, format: date-time, nullable: true, description: the DNS does not have it any more}
        drain: {$ref: "#/components/schemas/Drain"}
        node_state: {$ref: "#/components/schemas/NodeState"}
        draining: {type: boolean}
        drained: {type: boolean}
        verdict: {$ref: "#/components/schemas/Verdict"}
        verdict_text: {type: string}
        admin_since: {type: string, format: date-time}
        state_since: {type: string, format: date-time}
        routable: {type: boolean, description: the answering node sends it new requests}
        reasons: {type: array, items: {$ref: "#/components/schemas/Reason"}}
        latency_ms: {type: number, description: "as the answering node measures it; 0: not yet"}
        in_flight: {type: integer, description: "requests running on it, on every node as last heard"}
        meetings: {type: integer, format: int64}
        attendees: {type: integer, format: int64}
        bbb_version: {type: string, example: 3.0.4, description: "of BigBlueButton, as the server tells the answering node; empty: not known, or the server is set not to show it"}
        bbb_api_version: {type: string, example: "2.0", description: "of BigBlueButton's API, as the server tells the answering node; empty: not known"}
        bbb: {$ref: "#/components/schemas/BackendBBB"}
        bbb_secrets: {type: integer, minimum: 0, description: "how many secrets are set; they are never shown"}
        create_index: {type: integer, format: int64, minimum: 0}
        modify_index: {type: integer, format: int64, minimum: 0}
        state_index: {type: integer, format: int64, minimum: 0}
        admin_index: {type: integer, format: int64, minimum: 0}
        gen: {type: integer, format: int64, minimum: 0}
    Reason:
      type: object
      required: [source, text, since, against]
      additionalProperties: false
      properties:
        against: {type: boolean, description: "it keeps new requests away; for BigBlueButton servers, new meetings"}
        source: {type: string, enum: [admin, drain, quorum, local, fence, weight, pool, tags, outlier, limit, slow_start, last_error, dns, backup, meetings]}
        text: {type: string}
        since: {type: string, format: date-time, nullable: true}
    BackendInput:
      type: object
      description: fields that lbnode sets itself are ignored, unknown ones refused
      required: [address]
      properties:
        id: {$ref: "#/components/schemas/ObjectID"}
        address: {type: string, example: "10.0.1.15:8080", description: "host:port or http(s)://host[:port][/base]"}
        pool: {$ref: "#/components/schemas/ObjectID"}
        weight: {type: integer, minimum: 0, maximum: 1000}
        tags: {type: array, items: {type: string}}
        admin_state: {$ref: "#/components/schemas/AdminState"}
        load_factor: {type: number}
        max_connections: {type: integer, minimum: 0, maximum: 1000000}
        backup: {type: boolean}
        drain: {$ref: "#/components/schemas/DrainInput"}
        bbb: {$ref: "#/components/schemas/BackendBBBInput"}
    BackendPatch:
      type: object
      additionalProperties: false
      properties:
        id: {allOf: [{$ref: "#/components/schemas/ObjectID"}], nullable: true}
        address: {type: string, example: "10.0.1.15:8080", description: "host:port or http(s)://host[:port][/base]", nullable: true}
        pool: {allOf: [{$ref: "#/components/schemas/ObjectID"}], nullable: true}
        weight: {type: integer, minimum: 0, maximum: 1000, nullable: true}
        tags: {type: array, items: {type: string}, nullable: true}
        admin_state: {allOf: [{$ref: "#/components/schemas/AdminState"}], nullable: true}
        load_factor: {type: number, nullable: true}
        max_connections: {type: integer, minimum: 0, maximum: 1000000, nullable: true}
        backup: {type: boolean, nullable: true}
        drain: {allOf: [{$ref: "#/components/schemas/DrainInput"}], nullable: true}
        bbb: {allOf: [{$ref: "#/components/schemas/BackendBBBInput"}], nullable: true}
    Drain:
      type: object
      description: "how a backend that was taken out is drained; the defaults again once it is ready"
      required: [deadline, on_deadline, sticky]
      additionalProperties: false
      properties:
        deadline: {type: string, example: "2026-01-02T15:04:05Z", description: "by each node's own clock; \"\": none"}
        on_deadline: {type: string, enum: [keep, close]}
        sticky: {type: string, enum: [keep, release]}
    DrainInput:
      type: object
      additionalProperties: false
      properties:
        deadline: {type: string, example: "2026-01-02T15:04:05Z", nullable: true}
        on_deadline: {type: string, enum: [keep, close], nullable: true}
        sticky: {type: string, enum: [keep, release], nullable: true}
    Network:
      type: object
      required: [id, addresses, description, create_index, modify_index]
      additionalProperties: false
      properties:
        id: {$ref: "#/components/schemas/ObjectID"}
        addresses: {type: array, maxItems: 50000, items: {type: string}, example: [192.0.2.7, 10.0.0.0/8], description: "addresses and networks; answers have each once and in order"}
        description: {type: string, maxLength: 256}
        create_index: {type: integer, format: int64, minimum: 0}
        modify_index: {type: integer, format: int64, minimum: 0}
    NetworkPatch:
      type: object
      additionalProperties: false
      properties:
        id: {type: string}
        addresses: {type: array, maxItems: 50000, items: {type: string}, nullable: true, description: "they replace the list"}
        add: {type: array, maxItems: 50000, items: {type: string}, nullable: true, description: "they join the list, whoever changes it at the same time"}
        remove: {type: array, maxItems: 50000, items: {type: string}, nullable: true, description: "entries that leave the list; what is not in it is not missed"}
        description: {type: string, maxLength: 256, nullable: true}
    Vip:
      type: object
      additionalProperties: false
      properties:
        id: {$ref: "#/components/schemas/ObjectID"}
        address: {type: string, example: 10.0.0.100, description: one IP address}
        interface: {type: string, example: eth0, description: network interface that holds it; empty = the one whose network has the address}
        nodes: {type: array, maxItems: 64, items: {type: string}, example: [n1, n2], description: "who may hold it, the first ones rather; none = all"}
        mode: {type: string, enum: [neighbour, anycast], description: "neighbour: one node at a time answers for it on its network; anycast: every usable node has it, and a routing daemon beside each tells the routers"}
        without_quorum: {type: string, enum: [release, keep], description: "when no majority of the voters is left. release: nobody has it, so that there are never two holders; keep: its holder goes on until it hears of another one, and until then there may be two"}
        holder: {type: string, description: the node that holds it; empty = nobody}
        last: {type: string, description: "held it before, and serves on the connections that it had; empty = nobody"}
        since: {type: string, format: date-time}
        why: {type: string, description: "the holder has it, or nobody"}
        node_states:
          type: array
          description: of every member, as the node that answers has heard
          items:
            type: object
            required: [node, holds, able, why, connections]
            additionalProperties: false
            properties:
              node: {type: string}
              holds: {type: boolean}
              able: {type: boolean, description: it could hold it}
              why: {type: string, description: it does not}
              connections: {type: integer, minimum: 0, description: "that it still serves after a planned move"}
        moves:
          type: array
          description: "the last 10, the newest first"
          items:
            type: object
            required: [index, time, from, to, why, planned]
            additionalProperties: false
            properties:
              index: {type: integer, format: int64, minimum: 0, description: of the log entry that said so}
              time: {type: string, format: date-time}
              from: {type: string, description: "empty = nobody held it"}
              to: {type: string, description: "empty = nobody could"}
              why: {type: string}
              planned: {type: boolean, description: the last holder served on the connections that it had}
        create_index: {type: integer, format: int64, minimum: 0}
        modify_index: {type: integer, format: int64, minimum: 0}
    Zone:
      type: object
      additionalProperties: false
      properties:
        id: {$ref: "#/components/schemas/ObjectID"}
        ttl: {type: string, example: 5s, description: "how long resolvers keep the addresses: whole seconds, 1s to 1h"}
        point: {type: string, enum: [nodes, vips], description: "nodes: to those that are usable; vips: to the virtual addresses"}
        answers: {type: integer, minimum: 1, maximum: 50, description: "addresses in one answer, at most"}
        update: {$ref: "#/components/schemas/ZoneUpdate"}
        addresses: {type: array, items: {type: string}, description: "that clients get now"}
        delegation: {type: array, items: {type: string}, description: "records for the zone above, so that resolvers find the nodes"}
        create_index: {type: integer, format: int64, minimum: 0}
        modify_index: {type: integer, format: int64, minimum: 0}
    ZoneUpdate:
      type: object
      description: another name server, which gets the addresses by signed updates (RFC 2136)
      required: [server, key, algorithm]
      additionalProperties: false
      properties:
        server: {type: string, example: "ns1.example.com:53", description: "the primary server of the zone above; empty: none"}
        key: {type: string, description: "name of the key that signs, as the server has it"}
        algorithm: {type: string, example: hmac-sha256}
    ZoneUpdateInput:
      type: object
      additionalProperties: false
      properties:
        server: {type: string, nullable: true}
        key: {type: string, nullable: true}
        algorithm: {type: string, nullable: true, description: "hmac-sha256, if it is left out"}
        secret: {type: string, writeOnly: true, nullable: true, description: "the key's secret in base64; left out of a PUT it stays as it is"}
    ZoneInput:
      type: object
      description: fields that lbnode sets itself are ignored, unknown ones refused
      properties:
        id: {$ref: "#/components/schemas/ObjectID"}
        ttl: {type: string}
        point: {type: string, enum: [nodes, vips]}
        answers: {type: integer, minimum: 1, maximum: 50}
        update: {$ref: "#/components/schemas/ZoneUpdateInput"}
    ZonePatch:
      type: object
      additionalProperties: false
      properties:
        id: {allOf: [{$ref: "#/components/schemas/ObjectID"}], nullable: true}
        ttl: {type: string, nullable: true}
        point: {type: string, enum: [nodes, vips], nullable: true}
        answers: {type: integer, minimum: 1, maximum: 50, nullable: true}
        update: {allOf: [{$ref: "#/components/schemas/ZoneUpdateInput"}], nullable: true}
    Issuer:
      type: object
      additionalProperties: false
      properties:
        id: {$ref: "#/components/schemas/ObjectID"}
        directory: {type: string, example: letsencrypt, description: "https URL of an ACME directory, or letsencrypt, letsencrypt-staging, zerossl, google"}
        email: {type: string, description: "for the authority; empty: none"}
        ca: {type: string, description: "PEM: who vouches for the directory's server; empty: the system's authorities"}
        profile: {type: string, description: "of certificates, as the authority names it; empty: its default"}
        challenge: {type: string, enum: [http-01, tls-alpn-01, dns-01], description: "how the authority is shown whose the names are; dns-01 if there is dns, else http-01"}
        eab: {$ref: "#/components/schemas/IssuerEAB"}
        dns: {$ref: "#/components/schemas/IssuerDNS"}
        hosts: {type: boolean, description: "also gives certificates for hosts of routes and frontends that have none"}
        create_index: {type: integer, format: int64, minimum: 0}
        modify_index: {type: integer, format: int64, minimum: 0}
    IssuerEAB:
      type: object
      description: binds the account to one that the authority knows already
      required: [kid]
      additionalProperties: false
      properties:
        kid: {type: string, description: "id of the key; empty: none"}
    IssuerDNS:
      type: object
      description: who makes records for dns-01, a name server by signed updates (RFC 2136) or a webhook
      required: [server, key, algorithm, webhook]
      additionalProperties: false
      properties:
        server: {type: string, example: "ns1.example.com:53"}
        key: {type: string, description: "name of the key that signs, as the server has it"}
        algorithm: {type: string, example: hmac-sha256}
        webhook: {type: string, description: "URL; a user name and password in it are shown as xxxxx, and writing that back keeps them"}
    IssuerInput:
      type: object
      description: fields that lbnode sets itself are ignored, unknown ones refused; secrets that are left out of a PUT stay as they are
      properties: &issuerInput
        id: {type: string, nullable: true}
        directory: {type: string, nullable: true}
        email: {type: string, nullable: true}
        ca: {type: string, nullable: true}
        profile: {type: string, nullable: true}
        challenge: {type: string, nullable: true}
        hosts: {type: boolean, nullable: true}
        account_key: {type: string, writeOnly: true, nullable: true, description: "private key in PEM of an account that there is; without one the cluster makes its own"}
        eab:
          type: object
          additionalProperties: false
          nullable: true
          properties:
            kid: {type: string, nullable: true}
            hmac_key: {type: string, writeOnly: true, nullable: true, description: in base64url}
        dns:
          type: object
          additionalProperties: false
          nullable: true
          properties:
            server: {type: string, nullable: true}
            key: {type: string, nullable: true}
            algorithm: {type: string, nullable: true}
            webhook: {type: string, nullable: true}
            secret: {type: string, writeOnly: true, nullable: true, description: "the key's secret in base64, or the webhook's bearer token; required again when the webhook changes"}
    IssuerPatch:
      type: object
      additionalProperties: false
      properties: *issuerInput
    Settings:
      type: object
      required: [id, fence_after, maintenance, public_url, playback_url, player_url, old_secrets_for, create_index, modify_index]
      additionalProperties: false
      properties:
        id: {type: string, enum: [cluster]}
        fence_after: {type: string, example: 5s, description: "how long a node that no leader confirms goes on sending new requests to backends: 0s (for ever) or from 1s to 24h"}
        maintenance: {$ref: "#/components/schemas/Maintenance"}
        public_url: {type: string, example: "https://bbb.example.org", description: "where tenants, browsers and BigBlueButton servers reach the cluster, for addresses that it gives them; empty: as they call it"}
        playback_url: {type: string, example: "https://play.example.org", description: "the host that plays recordings whose files the cluster does not have; empty: the one in their metadata"}
        player_url: {type: string, example: "https://play.example.org/playback/presentation/2.3", description: "BigBlueButton's player for uploaded recordings, whose id is appended; empty: the one beside their files"}
        old_secrets_for: {type: string, example: 720h0m0s, description: "how long secrets that tenants or BigBlueButton servers had are taken for recordings and callbacks of before"}
        create_index: {type: integer, format: int64, minimum: 0, description: "0: never written, all defaults hold"}
        modify_index: {type: integer, format: int64, minimum: 0}
    SettingsInput:
      type: object
      description: fields that lbnode sets itself are ignored, unknown ones refused
      properties:
        id: {type: string, enum: [cluster]}
        fence_after: {type: string}
        public_url: {type: string}
        playback_url: {type: string}
        player_url: {type: string}
        old_secrets_for: {type: string}
        maintenance: {$ref: "#/components/schemas/MaintenanceInput"}
    SettingsPatch:
      type: object
      additionalProperties: false
      properties:
        id: {type: string, enum: [cluster], nullable: true}
        fence_after: {type: string, nullable: true}
        public_url: {type: string, nullable: true}
        playback_url: {type: string, nullable: true}
        player_url: {type: string, nullable: true}
        old_secrets_for: {type: string, nullable: true}
        maintenance: {allOf: [{$ref: "#/components/schemas/MaintenanceInput"}], nullable: true}
    HashKey:
      type: object
      required: [source, name]
      additionalProperties: false
      properties:
        source: {type: string, enum: ["", client_ip, header, cookie, query, path], description: "on a route, empty: the pool's"}
        name: {type: string}
    HealthCheck:
      type: object
      required: [type, method, path, host, statuses, interval, timeout, rise, fall, service, port, headers, body, drain_statuses, drain_header]
      additionalProperties: false
      properties:
        type: {type: string, enum: [http, tcp, grpc, bbb, none]}
        service: {type: string, description: "grpc: the service that is asked for; empty: the server as a whole"}
        method: {type: string, enum: [GET, HEAD]}
        path: {type: string}
        host: {type: string}
        statuses: {type: string, example: "200-399,401"}
        interval: {$ref: "#/components/schemas/Duration"}
        timeout: {$ref: "#/components/schemas/Duration"}
        rise: {type: integer, minimum: 1, maximum: 100}
        fall: {type: integer, minimum: 1, maximum: 100}
        port: {type: integer, minimum: 0, maximum: 65535, description: "0: the backend's own"}
        headers: {type: object, additionalProperties: {type: string}, description: "of the request, by name"}
        body: {type: string, description: "a text that the answer must have; empty: any"}
        drain_statuses: {type: string, example: "404", description: "by which a backend asks for no new requests; empty: none"}
        drain_header: {type: string, example: "X-State: drain", description: "a field of the answer by which it does, with its value or without; empty: none"}
    BackendTLS:
      type: object
      required: [skip_verify, server_name, ca, client_certificate]
      additionalProperties: false
      properties:
        skip_verify: {type: boolean}
        server_name: {type: string}
        ca: {type: string}
        client_certificate: {type: string, description: "id of the certificate that backends are shown if they ask for one; empty: none"}
    HashKeyInput:
      type: object
      additionalProperties: false
      properties:
        source: {type: string, nullable: true}
        name: {type: string, nullable: true}
    HealthCheckInput:
      type: object
      additionalProperties: false
      properties:
        path: {type: string, nullable: true}
        host: {type: string, nullable: true}
        statuses: {type: string, example: "200-399,401", nullable: true}
        interval: {allOf: [{$ref: "#/components/schemas/Duration"}], nullable: true}
        timeout: {allOf: [{$ref: "#/components/schemas/Duration"}], nullable: true}
        rise: {type: integer, minimum: 1, maximum: 100, nullable: true}
        fall: {type: integer, minimum: 1, maximum: 100, nullable: true}
        type: {type: string, nullable: true}
        service: {type: string, nullable: true}
        method: {type: string, nullable: true}
        port: {type: integer, minimum: 0, maximum: 65535, nullable: true}
        headers: {type: object, additionalProperties: {type: string}, nullable: true}
        authorization: {type: string, nullable: true, description: "the field of the request; never shown"}
        body: {type: string, nullable: true}
        drain_statuses: {type: string, nullable: true}
        drain_header: {type: string, nullable: true}
    BackendTLSInput:
      type: object
      additionalProperties: false
      properties:
        skip_verify: {type: boolean, nullable: true}
        server_name: {type: string, nullable: true}
        ca: {type: string, nullable: true}
        client_certificate: {type: string, nullable: true}
    Queue:
      type: object
      description: where requests wait while every backend of the pool has its max_connections, on each node by itself
      required: [size, timeout]
      additionalProperties: false
      properties:
        size: {type: integer, minimum: 0, maximum: 100000}
        timeout: {$ref: "#/components/schemas/Duration"}
    QueueInput:
      type: object
      additionalProperties: false
      properties:
        size: {type: integer, minimum: 0, maximum: 100000, nullable: true}
        timeout: {allOf: [{$ref: "#/components/schemas/Duration"}], nullable: true}
    Retry:
      type: object
      required: ["on", non_idempotent, budget_percent, budget_min]
      additionalProperties: false
      properties:
        "on": {type: array, items: {type: string, enum: [connect_failure, reset, timeout, "502", "503", "504"]}}
        non_idempotent: {type: boolean}
        budget_percent: {type: integer, minimum: 1, maximum: 100}
        budget_min: {type: integer, minimum: 1, maximum: 10000}
    RetryInput:
      type: object
      additionalProperties: false
      properties:
        "on": {type: array, items: {type: string, enum: [connect_failure, reset, timeout, "502", "503", "504"]}, nullable: true}
        non_idempotent: {type: boolean, nullable: true}
        budget_percent: {type: integer, minimum: 0, maximum: 100, nullable: true}
        budget_min: {type: integer, minimum: 0, maximum: 10000, nullable: true}
    Outlier:
      type: object
      required: [consecutive_errors, base_ejection, max_ejection, max_percent]
      additionalProperties: false
      properties:
        consecutive_errors: {type: integer, minimum: 0, maximum: 10000}
        base_ejection: {$ref: "#/components/schemas/Duration"}
        max_ejection: {$ref: "#/components/schemas/Duration"}
        max_percent: {type: integer, minimum: 1, maximum: 100}
    OutlierInput:
      type: object
      additionalProperties: false
      properties:
        consecutive_errors: {type: integer, minimum: 0, maximum: 10000, nullable: true}
        base_ejection: {allOf: [{$ref: "#/components/schemas/Duration"}], nullable: true}
        max_ejection: {allOf: [{$ref: "#/components/schemas/Duration"}], nullable: true}
        max_percent: {type: integer, minimum: 0, maximum: 100, nullable: true}
    Sticky:
      type: object
      required: [cookie, ttl, secure, same_site, path]
      additionalProperties: false
      properties:
        cookie: {type: string, description: "name of the cookie; empty: not sticky"}
        ttl: {$ref: "#/components/schemas/Duration"}
        secure: {type: boolean}
        same_site: {type: string, enum: [lax, strict, none]}
        path: {type: string}
    StickyInput:
      type: object
      additionalProperties: false
      properties:
        cookie: {type: string, nullable: true}
        ttl: {allOf: [{$ref: "#/components/schemas/Duration"}], nullable: true}
        secure: {type: boolean, nullable: true}
        same_site: {type: string, nullable: true}
        path: {type: string, nullable: true}
    KeepAlive:
      type: object
      description: bounds how long HTTP/1.1 connections to the backends are used, on top of what nodes learn
      required: [idle_timeout, max_lifetime]
      additionalProperties: false
      properties:
        idle_timeout: {allOf: [{$ref: "#/components/schemas/Duration"}], description: without a request}
        max_lifetime: {allOf: [{$ref: "#/components/schemas/Duration"}], description: since it was made}
    KeepAliveInput:
      type: object
      additionalProperties: false
      properties:
        idle_timeout: {allOf: [{$ref: "#/components/schemas/Duration"}], nullable: true}
        max_lifetime: {allOf: [{$ref: "#/components/schemas/Duration"}], nullable: true}
    RequestBuffer:
      type: object
      description: how much of a request's body a node takes before it chooses a backend
      additionalProperties: false
      properties:
        size: {type: integer, minimum: 0, maximum: 128, description: "KiB; 0: nothing"}
    RequestBufferInput:
      type: object
      additionalProperties: false
      properties:
        size: {type: integer, minimum: 0, maximum: 128, nullable: true}
    Discover:
      type: object
      description: "has the leader look up in the DNS which backends the pool has; see docs/discovery.md"
      required: [name, port, srv, server, https]
      additionalProperties: false
      properties:
        name: {type: string, example: api.internal, description: has the addresses of the backends}
        port: {type: integer, minimum: 0, maximum: 65535, description: of all of them}
        srv: {type: string, example: _web._tcp.service.consul, description: "in the place of name and port: has SRV records"}
        server: {type: string, example: "127.0.0.1:8600", description: "the name server; empty: those of the leader's host"}
        https: {type: boolean, description: the backends speak TLS}
    DiscoverInput:
      type: object
      additionalProperties: false
      properties:
        name: {type: string, nullable: true}
        port: {type: integer, minimum: 0, maximum: 65535, nullable: true}
        srv: {type: string, nullable: true}
        server: {type: string, nullable: true}
        https: {type: boolean, nullable: true}
    Discovery:
      type: object
      required: [status, since, text, last_answer, backends, missing]
      additionalProperties: false
      properties:
        status: {type: string, enum: [pending, ok, failing], description: "failing: the backends stay as they are"}
        since: {type: string, format: date-time}
        text: {type: string, description: "why it fails, in the name server's words, or what else there is to know"}
        last_answer: {type: string, format: date-time, nullable: true, description: "before since; null: there was none"}
        backends: {type: integer, minimum: 0, description: that were found}
        missing: {type: integer, minimum: 0, description: those of them that the DNS has no more}
    Pool:
      type: object
      required: [id, algorithm, hash, protocol, health, on_empty, initial, tls, slow_start, max_connections, queue, retry, outlier, sticky, proxy_protocol, bbb, fallback, secret_set, type, answers, keep_alive, discover, discovery, create_index, modify_index]
      additionalProperties: false
      properties:
        id: {$ref: "#/components/schemas/ObjectID"}
        algorithm: {$ref: "#/components/schemas/Algorithm"}
        hash: {$ref: "#/components/schemas/HashKey"}
        protocol: {type: string, enum: [auto, http1, h2, h2c]}
        health: {$ref: "#/components/schemas/HealthCheck"}
        on_empty: {type: string, enum: [panic, fail]}
        initial: {type: string, enum: [down, up]}
        tls: {$ref: "#/components/schemas/BackendTLS"}
        slow_start: {$ref: "#/components/schemas/Duration"}
        max_connections: {type: integer, minimum: 0, maximum: 1000000, description: "requests on each backend at a time from each node; 0: no bound"}
        queue: {$ref: "#/components/schemas/Queue"}
        retry: {$ref: "#/components/schemas/Retry"}
        outlier: {$ref: "#/components/schemas/Outlier"}
        sticky: {$ref: "#/components/schemas/Sticky"}
        proxy_protocol: {type: string, enum: [none, v1, v2]}
        bbb: {$ref: "#/components/schemas/PoolBBB"}
        secret_set: {type: boolean, description: "health.authorization is set; it is never shown"}
        fallback: {type: string, description: "the pool that gets the requests while no backend of this one is usable; empty: none"}
        type: {type: string, enum: ["", bbb], description: "bbb: BigBlueButton servers, with the health check bbb by default; empty: HTTP servers, unless health.type is bbb"}
        answers: {type: string, enum: ["", strict], description: "what is done with answers that break HTTP; empty: lenient, what can be read in one way only is taken"}
        keep_alive: {$ref: "#/components/schemas/KeepAlive"}
        request_buffer: {$ref: "#/components/schemas/RequestBuffer"}
        discover: {$ref: "#/components/schemas/Discover"}
        discovery: {allOf: [{$ref: "#/components/schemas/Discovery"}], nullable: true, description: "how the looking up goes; null: operators name the backends"}
        create_index: {type: integer, format: int64, minimum: 0}
        modify_index: {type: integer, format: int64, minimum: 0}
    PoolInput:
      type: object
      description: fields that lbnode sets itself are ignored, unknown ones refused
      properties:
        id: {$ref: "#/components/schemas/ObjectID"}
        algorithm: {$ref: "#/components/schemas/Algorithm"}
        hash: {$ref: "#/components/schemas/HashKeyInput"}
        protocol: {type: string, enum: [auto, http1, h2, h2c]}
        health: {$ref: "#/components/schemas/HealthCheckInput"}
        on_empty: {type: string, enum: [panic, fail]}
        initial: {type: string, enum: [down, up]}
        tls: {$ref: "#/components/schemas/BackendTLSInput"}
        slow_start: {$ref: "#/components/schemas/Duration"}
        max_connections: {type: integer, minimum: 0, maximum: 1000000}
        queue: {$ref: "#/components/schemas/QueueInput"}
        retry: {$ref: "#/components/schemas/RetryInput"}
        outlier: {$ref: "#/components/schemas/OutlierInput"}
        sticky: {$ref: "#/components/schemas/StickyInput"}
        proxy_protocol: {type: string, enum: ["", none, v1, v2]}
        bbb: {$ref: "#/components/schemas/PoolBBBInput"}
        fallback: {type: string}
        type: {type: string, enum: ["", bbb]}
        answers: {type: string, enum: ["", lenient, strict]}
        keep_alive: {$ref: "#/components/schemas/KeepAliveInput"}
        request_buffer: {$ref: "#/components/schemas/RequestBufferInput"}
        discover: {$ref: "#/components/schemas/DiscoverInput"}
    PoolPatch:
      type: object
      additionalProperties: false
      properties:
        id: {allOf: [{$ref: "#/components/schemas/ObjectID"}], nullable: true}
        algorithm: {allOf: [{$ref: "#/components/schemas/Algorithm"}], nullable: true}
        hash: {allOf: [{$ref: "#/components/schemas/HashKeyInput"}], nullable: true}
        protocol: {type: string, enum: [auto, http1, h2, h2c], nullable: true}
        health: {allOf: [{$ref: "#/components/schemas/HealthCheckInput"}], nullable: true}
        on_empty: {type: string, enum: [panic, fail], nullable: true}
        initial: {type: string, enum: [down, up], nullable: true}
        tls: {allOf: [{$ref: "#/components/schemas/BackendTLSInput"}], nullable: true}
        slow_start: {allOf: [{$ref: "#/components/schemas/Duration"}], nullable: true}
        max_connections: {type: integer, minimum: 0, maximum: 1000000, nullable: true}
        queue: {allOf: [{$ref: "#/components/schemas/QueueInput"}], nullable: true}
        retry: {allOf: [{$ref: "#/components/schemas/RetryInput"}], nullable: true}
        outlier: {allOf: [{$ref: "#/components/schemas/OutlierInput"}], nullable: true}
        sticky: {allOf: [{$ref: "#/components/schemas/StickyInput"}], nullable: true}
        proxy_protocol: {type: string, enum: ["", none, v1, v2], nullable: true}
        bbb: {allOf: [{$ref: "#/components/schemas/PoolBBBInput"}], nullable: true}
        fallback: {type: string, nullable: true}
        type: {type: string, enum: ["", bbb], nullable: true}
        answers: {type: string, enum: ["", lenient, strict], nullable: true}
        keep_alive: {allOf: [{$ref: "#/components/schemas/KeepAliveInput"}], nullable: true}
        request_buffer: {allOf: [{$ref: "#/components/schemas/RequestBufferInput"}], nullable: true}
        discover: {allOf: [{$ref: "#/components/schemas/DiscoverInput"}], nullable: true}
    Match:
      type: object
      required: [host, path, path_type, method, headers, query, scheme]
      additionalProperties: false
      properties:
        host: {type: string}
        path: {type: string}
        path_type: {type: string, enum: [prefix, exact, regex]}
        method: {type: string}
        headers: {type: object, additionalProperties: {type: string}}
        query: {type: object, additionalProperties: {type: string}}
        scheme: {type: string, enum: ["", http, https], description: "the scheme that the client used, or that a trusted proxy reports; empty = both"}
    Timeouts:
      type: object
      required: [connect, first_byte, total, idle, upgraded_idle, body, write]
      additionalProperties: false
      properties:
        connect: {$ref: "#/components/schemas/Duration"}
        first_byte: {$ref: "#/components/schemas/Duration"}
        total: {$ref: "#/components/schemas/Duration"}
        idle: {$ref: "#/components/schemas/Duration"}
        upgraded_idle: {$ref: "#/components/schemas/Duration"}
        body: {allOf: [{$ref: "#/components/schemas/Duration"}], description: "for a client that sends nothing of a body; 0s = as each node's --body-timeout"}
        write: {allOf: [{$ref: "#/components/schemas/Duration"}], description: "for a client that takes nothing of its answer; 0s = as each node's --write-timeout"}
    MatchInput:
      type: object
      additionalProperties: false
      properties:
        host: {type: string, nullable: true}
        path: {type: string, nullable: true}
        path_type: {type: string, nullable: true}
        method: {type: string, nullable: true}
        headers: {type: object, nullable: true, additionalProperties: {type: string, nullable: true}}
        query: {type: object, nullable: true, additionalProperties: {type: string, nullable: true}}
        scheme: {type: string, nullable: true}
    TimeoutsInput:
      type: object
      additionalProperties: false
      properties:
        connect: {allOf: [{$ref: "#/components/schemas/Duration"}], nullable: true}
        first_byte: {allOf: [{$ref: "#/components/schemas/Duration"}], nullable: true}
        total: {allOf: [{$ref: "#/components/schemas/Duration"}], nullable: true}
        idle: {allOf: [{$ref: "#/components/schemas/Duration"}], nullable: true}
        upgraded_idle: {allOf: [{$ref: "#/components/schemas/Duration"}], nullable: true}
        body: {allOf: [{$ref: "#/components/schemas/Duration"}], nullable: true}
        write: {allOf: [{$ref: "#/components/schemas/Duration"}], nullable: true}
    Route:
      type: object
      required: [id, priority, match, backend_pool, algorithm, hash, timeouts, retries, request_headers, response_headers, rewrite, redirect, split, split_by, mirror, rate_limit, access, auth, error_pages, maintenance, compress, create_index, modify_index]
      additionalProperties: false
      properties:
        id: {$ref: "#/components/schemas/ObjectID"}
        priority: {type: integer, minimum: -1000000, maximum: 1000000}
        match: {$ref: "#/components/schemas/Match"}
        backend_pool: {type: string, description: "empty with a split or a redirect"}
        algorithm: {$ref: "#/components/schemas/RouteAlgorithm"}
        hash: {$ref: "#/components/schemas/HashKey"}
        timeouts: {$ref: "#/components/schemas/Timeouts"}
        retries: {type: integer, minimum: 0, maximum: 10}
        request_headers: {$ref: "#/components/schemas/HeaderOps"}
        response_headers: {$ref: "#/components/schemas/HeaderOps"}
        rewrite: {$ref: "#/components/schemas/Rewrite"}
        redirect: {$ref: "#/components/schemas/Redirect"}
        split: {$ref: "#/components/schemas/Split"}
        split_by: {$ref: "#/components/schemas/SplitBy"}
        mirror: {$ref: "#/components/schemas/Mirror"}
        rate_limit: {$ref: "#/components/schemas/RateLimit"}
        access: {$ref: "#/components/schemas/Access"}
        auth: {$ref: "#/components/schemas/Auth"}
        error_pages: {$ref: "#/components/schemas/ErrorPages"}
        maintenance: {$ref: "#/components/schemas/Maintenance"}
        compress: {$ref: "#/components/schemas/Compress"}
        create_index: {type: integer, format: int64, minimum: 0}
        modify_index: {type: integer, format: int64, minimum: 0}
        actions: {type: array, items: {$ref: "#/components/schemas/RouteAction"}, description: "what the route does to requests, in words"}
    RouteAction:
      type: object
      required: [name, text]
      additionalProperties: false
      properties:
        name: {type: string, description: as the route's field}
        text: {type: string}
    RouteInput:
      type: object
      description: fields that lbnode sets itself are ignored, unknown ones refused
      properties:
        id: {$ref: "#/components/schemas/ObjectID"}
        priority: {type: integer, minimum: -1000000, maximum: 1000000}
        match: {$ref: "#/components/schemas/MatchInput"}
        backend_pool: {type: string, description: "needed unless there is a split or a redirect"}
        algorithm: {$ref: "#/components/schemas/RouteAlgorithm"}
        hash: {$ref: "#/components/schemas/HashKeyInput"}
        timeouts: {$ref: "#/components/schemas/TimeoutsInput"}
        retries: {type: integer, minimum: 0, maximum: 10}
        request_headers: {$ref: "#/components/schemas/HeaderOpsInput"}
        response_headers: {$ref: "#/components/schemas/HeaderOpsInput"}
        rewrite: {$ref: "#/components/schemas/RewriteInput"}
        redirect: {$ref: "#/components/schemas/RedirectInput"}
        split: {$ref: "#/components/schemas/Split"}
        split_by: {$ref: "#/components/schemas/SplitBy"}
        mirror: {$ref: "#/components/schemas/MirrorInput"}
        rate_limit: {$ref: "#/components/schemas/RateLimitInput"}
        access: {$ref: "#/components/schemas/AccessInput"}
        auth: {$ref: "#/components/schemas/AuthInput"}
        error_pages: {$ref: "#/components/schemas/ErrorPagesInput"}
        maintenance: {$ref: "#/components/schemas/MaintenanceInput"}
        compress: {$ref: "#/components/schemas/CompressInput"}
    RoutePatch:
      type: object
      additionalProperties: false
      properties:
        id: {allOf: [{$ref: "#/components/schemas/ObjectID"}], nullable: true}
        priority: {type: integer, minimum: -1000000, maximum: 1000000, nullable: true}
        match: {allOf: [{$ref: "#/components/schemas/MatchInput"}], nullable: true}
        backend_pool: {allOf: [{$ref: "#/components/schemas/ObjectID"}], nullable: true}
        algorithm: {allOf: [{$ref: "#/components/schemas/RouteAlgorithm"}], nullable: true}
        hash: {allOf: [{$ref: "#/components/schemas/HashKeyInput"}], nullable: true}
        timeouts: {allOf: [{$ref: "#/components/schemas/TimeoutsInput"}], nullable: true}
        retries: {type: integer, minimum: 0, maximum: 10, nullable: true}
        request_headers: {allOf: [{$ref: "#/components/schemas/HeaderOpsInput"}], nullable: true}
        response_headers: {allOf: [{$ref: "#/components/schemas/HeaderOpsInput"}], nullable: true}
        rewrite: {allOf: [{$ref: "#/components/schemas/RewriteInput"}], nullable: true}
        redirect: {allOf: [{$ref: "#/components/schemas/RedirectInput"}], nullable: true}
        split: {allOf: [{$ref: "#/components/schemas/Split"}], nullable: true}
        split_by: {allOf: [{$ref: "#/components/schemas/SplitBy"}], nullable: true}
        mirror: {allOf: [{$ref: "#/components/schemas/MirrorInput"}], nullable: true}
        rate_limit: {allOf: [{$ref: "#/components/schemas/RateLimitInput"}], nullable: true}
        access: {allOf: [{$ref: "#/components/schemas/AccessInput"}], nullable: true}
        auth: {allOf: [{$ref: "#/components/schemas/AuthInput"}], nullable: true}
        error_pages: {allOf: [{$ref: "#/components/schemas/ErrorPagesInput"}], nullable: true}
        maintenance: {allOf: [{$ref: "#/components/schemas/MaintenanceInput"}], nullable: true}
        compress: {allOf: [{$ref: "#/components/schemas/CompressInput"}], nullable: true}
    HeaderOps:
      type: object
      description: "first remove, then set, then add; values may hold {client_ip}, {host}, {path}, {request_id}, {route}, {backend}, {user}, {tls_client_subject}, {tls_client_fingerprint}, {tls_client_serial} and {tls_client_dns}, and {{ for a brace"
      required: [set, add, remove]
      additionalProperties: false
      properties:
        set: {type: object, additionalProperties: {type: string}}
        add: {type: object, additionalProperties: {type: string}}
        remove: {type: array, items: {type: string}}
    HeaderOpsInput:
      type: object
      additionalProperties: false
      properties:
        set: {type: object, nullable: true, additionalProperties: {type: string, nullable: true}}
        add: {type: object, nullable: true, additionalProperties: {type: string, nullable: true}}
        remove: {type: array, nullable: true, items: {type: string}}
    Rewrite:
      type: object
      description: one of strip_prefix, replace_prefix and regex at most
      required: [strip_prefix, replace_prefix, regex, replacement, host]
      additionalProperties: false
      properties:
        strip_prefix: {type: string, description: "taken off by whole segments"}
        replace_prefix: {type: string, description: "put in the place of the route's own path"}
        regex: {type: string, description: "RE2; every match in the path is replaced"}
        replacement: {type: string, description: "${1} stands for a group"}
        host: {type: string, description: "preserve, backend, or a host with or without port"}
    RewriteInput:
      type: object
      additionalProperties: false
      properties:
        strip_prefix: {type: string, nullable: true}
        replace_prefix: {type: string, nullable: true}
        regex: {type: string, nullable: true}
        replacement: {type: string, nullable: true}
        host: {type: string, nullable: true}
    Redirect:
      type: object
      required: [status, scheme, host, path, strip_query]
      additionalProperties: false
      properties:
        status: {type: integer, enum: [0, 301, 302, 303, 307, 308], description: "0: no redirect"}
        scheme: {type: string, enum: ["", http, https], description: "empty: the request's"}
        host: {type: string, description: "may hold {host}, {host_without_www} or {subdomain}; empty: the request's"}
        port: {type: integer, description: "left out: that of host, or the request's if the scheme stays"}
        path: {type: string, description: "may hold variables; empty: the request's, after the rewrite"}
        strip_query: {type: boolean}
    RedirectInput:
      type: object
      additionalProperties: false
      properties:
        status: {type: integer, enum: [0, 301, 302, 303, 307, 308], nullable: true}
        scheme: {type: string, nullable: true}
        host: {type: string, nullable: true}
        port: {type: integer, minimum: 0, maximum: 65535, nullable: true}
        path: {type: string, nullable: true}
        strip_query: {type: boolean, nullable: true}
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
    SplitBy: {type: string, description: "random, client_ip, header:NAME or cookie:NAME"}
    Mirror:
      type: object
      required: [pool, percent]
      additionalProperties: false
      properties:
        pool: {type: string, description: "empty: no mirror"}
        percent: {type: number, minimum: 0, maximum: 100}
    MirrorInput:
      type: object
      additionalProperties: false
      properties:
        pool: {type: string, nullable: true}
        percent: {type: number, minimum: 0, maximum: 100, nullable: true, description: "100 if it is left out"}
    RateLimit:
      type: object
      required: [requests_per_second, burst, per, status, scope]
      additionalProperties: false
      properties:
        requests_per_second: {type: number, minimum: 0, description: "0: no limit"}
        burst: {type: integer, minimum: 0, description: "0: as requests_per_second, at least 1"}
        per: {type: string, description: "route, client_ip, header:NAME, or user for who has come in by the route's auth"}
        status: {type: integer, minimum: 400, maximum: 599}
        scope: {type: string, enum: ["", cluster], description: "cluster: all nodes together, in the long run; empty: each node by itself"}
    RateLimitInput:
      type: object
      additionalProperties: false
      properties:
        requests_per_second: {type: number, minimum: 0, nullable: true}
        burst: {type: integer, minimum: 0, nullable: true}
        per: {type: string, nullable: true}
        status: {type: integer, minimum: 400, maximum: 599, nullable: true}
        scope: {type: string, enum: ["", node, cluster], nullable: true}
    Compress:
      type: object
      description: which answers of backends clients get compressed with gzip, if they take that
      required: [types, min_size]
      additionalProperties: false
      properties:
        types: {type: array, maxItems: 100, items: {type: string}, description: "such as application/json, or text/*; empty: none"}
        min_size: {type: integer, minimum: 0, description: "bytes; answers that do not say their length count as large"}
    CompressInput:
      type: object
      additionalProperties: false
      properties:
        types: {type: array, nullable: true, maxItems: 100, items: {type: string}}
        min_size: {type: integer, minimum: 0, nullable: true, description: "0: 1024"}
    Access:
      type: object
      description: from where requests are taken, by the client's address
      required: [allow, deny]
      additionalProperties: false
      properties:
        allow: {type: array, maxItems: 1000, items: {type: string}, description: "addresses, networks, and @ID for what a stored network has; empty: from everywhere"}
        deny: {type: array, maxItems: 1000, items: {type: string}, description: "refused although allow has them"}
    AccessInput:
      type: object
      additionalProperties: false
      properties:
        allow: {type: array, nullable: true, maxItems: 1000, items: {type: string}}
        deny: {type: array, nullable: true, maxItems: 1000, items: {type: string}}
    Auth:
      type: object
      description: how clients say who they are; one of the ways is enough, and what is null is not asked for
      required: [basic, keys, jwt, forward, preflight]
      additionalProperties: false
      properties:
        basic:
          type: object
          nullable: true
          required: [realm, users]
          additionalProperties: false
          properties:
            realm: {type: string, description: "empty: the route's id"}
            users: {type: array, items: {$ref: "#/components/schemas/Account"}}
        keys:
          type: object
          nullable: true
          required: [header, keys]
          additionalProperties: false
          properties:
            header: {type: string}
            keys: {type: array, items: {$ref: "#/components/schemas/Account"}}
        jwt:
          type: object
          nullable: true
          description: JSON Web Tokens that an issuer has signed
          required: [jwks_url, issuer, audience, claims, header, claim_headers, user_claim]
          additionalProperties: false
          properties:
            jwks_url: {type: string, description: "where the issuer publishes its keys; each node fetches them"}
            issuer: {type: string, description: "iss; empty: any"}
            audience: {type: array, items: {type: string}, description: "of which aud has one; empty: any"}
            claims: {type: object, additionalProperties: {type: string}, description: "that a token must have: the value, a list with it, or * for any; a name may be a path such as realm_access.roles"}
            header: {type: string, description: "in which tokens come; of Authorization what follows Bearer"}
            claim_headers: {type: object, additionalProperties: {type: string}, description: "fields that backends get, with the claims that they say"}
            user_claim: {type: string, description: "says who it is"}
        forward:
          type: object
          nullable: true
          description: a service that decides who comes in, asked about those who have neither password, key nor token
          required: [pool, path, copy_headers, timeout]
          additionalProperties: false
          properties:
            pool: {type: string}
            path: {type: string, description: "that it is asked at, with a query if it wants one"}
            copy_headers: {type: array, items: {type: string}, description: "fields of its answer that backends get, and that clients cannot send; the first one says who it is"}
            timeout: {type: string}
        preflight: {type: boolean, description: "CORS preflights pass without"}
    Account:
      type: object
      description: "answers have no hashes; written back without one, an account keeps its own"
      required: [name]
      additionalProperties: false
      properties:
        name: {type: string}
    AuthInput:
      type: object
      additionalProperties: false
      properties:
        basic:
          type: object
          nullable: true
          additionalProperties: false
          properties:
            realm: {type: string, nullable: true}
            users:
              type: array
              minItems: 1
              maxItems: 1000
              items:
                type: object
                required: [name]
                additionalProperties: false
                properties:
                  name: {type: string, maxLength: 256}
                  password_hash: {type: string, description: "bcrypt or argon2id, as htpasswd -B makes it; left out: the stored one"}
        keys:
          type: object
          nullable: true
          additionalProperties: false
          properties:
            header: {type: string, nullable: true, description: "X-Api-Key if it is left out"}
            keys:
              type: array
              minItems: 1
              maxItems: 1000
              items:
                type: object
                required: [name]
                additionalProperties: false
                properties:
                  name: {type: string, maxLength: 256}
                  hash: {type: string, description: "sha256: and 64 hex digits; left out: the stored one"}
        jwt:
          type: object
          nullable: true
          required: [jwks_url]
          additionalProperties: false
          properties:
            jwks_url: {type: string}
            issuer: {type: string, nullable: true}
            audience: {type: array, nullable: true, maxItems: 32, items: {type: string}}
            claims: {type: object, nullable: true, additionalProperties: {type: string, nullable: true}}
            header: {type: string, nullable: true, description: "Authorization if it is left out"}
            claim_headers: {type: object, nullable: true, additionalProperties: {type: string, nullable: true}}
            user_claim: {type: string, nullable: true, description: "sub if it is left out"}
        forward:
          type: object
          nullable: true
          required: [pool]
          additionalProperties: false
          properties:
            pool: {type: string}
            path: {type: string, nullable: true, description: "/ if it is left out"}
            copy_headers: {type: array, nullable: true, maxItems: 32, items: {type: string}}
            timeout: {allOf: [{$ref: "#/components/schemas/Duration"}], nullable: true, description: "for all attempts together, 10ms to 1m; 10s if it is left out"}
        preflight: {type: boolean, nullable: true}
    ErrorPages:
      type: object
      description: what people see in the place of errors; programs that ask for JSON get that
      required: [pages, backend_errors]
      additionalProperties: false
      properties:
        pages: {type: object, additionalProperties: {type: string}, description: "HTML by status (503, 4xx, 5xx) or maintenance; {status}, {reason} and {request_id} stand for what they say"}
        backend_errors: {type: boolean, description: "also in the place of backends' own answers from status 500 on"}
    ErrorPagesInput:
      type: object
      additionalProperties: false
      properties:
        pages: {type: object, nullable: true, additionalProperties: {type: string, maxLength: 65536, nullable: true}}
        backend_errors: {type: boolean, nullable: true}
    Maintenance:
      type: object
      description: "requests are answered with 503; a PUT that leaves it out leaves it as it is"
      required: [on, allow]
      additionalProperties: false
      properties:
        on: {type: boolean}
        until: {type: string, format: date-time, description: "it ends by itself then; left out: it does not"}
        allow: {type: array, items: {type: string}, description: "who comes in all the same: addresses, networks, and @ with the id of a stored network"}
    MaintenanceInput:
      type: object
      additionalProperties: false
      properties:
        on: {type: boolean}
        for: {allOf: [{$ref: "#/components/schemas/Duration"}], nullable: true, description: "from now on; makes until"}
        until: {type: string, format: date-time, nullable: true}
        allow: {type: array, nullable: true, maxItems: 1000, items: {type: string}}
    ClientAuth:
      type: object
      description: clients are asked for a certificate at their TLS handshake with the hosts of the frontend
      required: [ca, mode]
      additionalProperties: false
      properties:
        ca: {type: string, description: "PEM of the authorities of which one must have signed it; empty: clients are not asked"}
        mode: {type: string, enum: ["", required, optional]}
    ClientAuthInput:
      type: object
      additionalProperties: false
      properties:
        ca: {type: string, nullable: true}
        mode: {type: string, enum: ["", required, optional], nullable: true}
    Frontend:
      type: object
      required: [id, hosts, key, required_tags, secret_set, bbb, bbb_secrets, access, auth, error_pages, maintenance, client_auth, rate_limit, create_index, modify_index]
      additionalProperties: false
      properties:
        id: {$ref: "#/components/schemas/ObjectID"}
        hosts: {type: array, items: {type: string}}
        key: {type: string}
        required_tags: {type: array, items: {type: string}}
        secret_set: {type: boolean}
        bbb: {$ref: "#/components/schemas/FrontendBBB"}
        bbb_secrets: {type: integer, minimum: 0, description: "how many secrets are set besides the secret; they are never shown"}
        access: {$ref: "#/components/schemas/Access"}
        auth: {$ref: "#/components/schemas/Auth"}
        error_pages: {$ref: "#/components/schemas/ErrorPages"}
        maintenance: {$ref: "#/components/schemas/Maintenance"}
        client_auth: {$ref: "#/components/schemas/ClientAuth"}
        rate_limit: {allOf: [{$ref: "#/components/schemas/RateLimit"}], nullable: true, description: "of all its routes together; null: none"}
        actions: {type: array, items: {$ref: "#/components/schemas/RouteAction"}, description: "what the frontend does to requests, in words"}
        create_index: {type: integer, format: int64, minimum: 0}
        modify_index: {type: integer, format: int64, minimum: 0}
    FrontendInput:
      type: object
      description: fields that lbnode sets itself are ignored, unknown ones refused
      properties:
        id: {$ref: "#/components/schemas/ObjectID"}
        hosts: {type: array, items: {type: string}}
        key: {type: string}
        required_tags: {type: array, items: {type: string}}
        secret: {type: string, writeOnly: true}
        bbb: {$ref: "#/components/schemas/FrontendBBBInput"}
        access: {$ref: "#/components/schemas/AccessInput"}
        auth: {$ref: "#/components/schemas/AuthInput"}
        error_pages: {$ref: "#/components/schemas/ErrorPagesInput"}
        maintenance: {$ref: "#/components/schemas/MaintenanceInput"}
        client_auth: {$ref: "#/components/schemas/ClientAuthInput"}
        rate_limit: {allOf: [{$ref: "#/components/schemas/RateLimitInput"}], nullable: true}
    FrontendPatch:
      type: object
      additionalProperties: false
      properties:
        id: {allOf: [{$ref: "#/components/schemas/ObjectID"}], nullable: true}
        hosts: {type: array, items: {type: string}, nullable: true}
        key: {type: string, nullable: true}
        required_tags: {type: array, items: {type: string}, nullable: true}
        secret: {type: string, writeOnly: true, nullable: true}
        bbb: {allOf: [{$ref: "#/components/schemas/FrontendBBBInput"}], nullable: true}
        access: {allOf: [{$ref: "#/components/schemas/AccessInput"}], nullable: true}
        auth: {allOf: [{$ref: "#/components/schemas/AuthInput"}], nullable: true}
        error_pages: {allOf: [{$ref: "#/components/schemas/ErrorPagesInput"}], nullable: true}
        maintenance: {allOf: [{$ref: "#/components/schemas/MaintenanceInput"}], nullable: true}
        client_auth: {allOf: [{$ref: "#/components/schemas/ClientAuthInput"}], nullable: true}
        rate_limit: {allOf: [{$ref: "#/components/schemas/RateLimitInput"}], nullable: true}
    BackendBBB:
      type: object
      description: what the backend has as a BigBlueButton server
      required: [agent_ref, max_meetings, max_attendees]
      additionalProperties: false
      properties:
        agent_ref: {type: string, description: "the agent that speaks for the server, by the subject of its token"}
        max_meetings: {type: integer, minimum: 0, description: "with as many it gets no new meeting; 0: no bound"}
        max_attendees: {type: integer, minimum: 0, description: "with as many it gets no new meeting; 0: no bound"}
    BackendBBBInput:
      type: object
      additionalProperties: false
      properties:
        secrets: {type: array, maxItems: 8, items: {type: string}, writeOnly: true, nullable: true, description: "the first one signs, the others are accepted while the server is given a new one; left out of a PUT they stay as they are"}
        agent_ref: {type: string, maxLength: 64, nullable: true}
        max_meetings: {type: integer, minimum: 0, maximum: 1000000, nullable: true}
        max_attendees: {type: integer, minimum: 0, maximum: 1000000, nullable: true}
    PoolBBB:
      type: object
      description: how meetings are placed, in a pool of BigBlueButton servers
      required: [move_after, poll, young_attendees, young_for, watching, exclusive]
      additionalProperties: false
      properties:
        move_after: {allOf: [{$ref: "#/components/schemas/Duration"}], description: "how long a server must have been failing until its meetings can be created elsewhere"}
        poll: {allOf: [{$ref: "#/components/schemas/Duration"}], description: "how often each node asks each server for its meetings"}
        young_attendees: {type: integer, minimum: 1}
        young_for: {allOf: [{$ref: "#/components/schemas/Duration"}], description: "until then a meeting counts as one of at least young_attendees"}
        watching: {type: boolean, description: "another balancer is in charge of the servers: the cluster changes nothing on them by itself; the first call of a tenant ends it"}
        exclusive: {type: boolean, description: "only this cluster creates meetings on the servers, so a new one need not be looked for on all of them"}
    PoolBBBInput:
      type: object
      additionalProperties: false
      properties:
        move_after: {allOf: [{$ref: "#/components/schemas/Duration"}], nullable: true}
        poll: {allOf: [{$ref: "#/components/schemas/Duration"}], nullable: true}
        young_attendees: {type: integer, minimum: 0, maximum: 1000000, nullable: true}
        young_for: {allOf: [{$ref: "#/components/schemas/Duration"}], nullable: true}
        watching: {type: boolean, nullable: true}
        exclusive: {type: boolean, nullable: true}
    FrontendBBB:
      type: object
      description: what the frontend has as a tenant of BigBlueButton servers
      required: [disabled, account_ref, default_presentation, attendees_limit, create_default, create_override, join_default, join_override, recording_visibility, meeting_quota, attendee_quota, max_duration, shared_ids]
      additionalProperties: false
      properties:
        disabled: {type: boolean, description: every call of the tenant is refused}
        account_ref: {type: string}
        default_presentation:
          type: object
          required: [url, force]
          additionalProperties: false
          properties:
            url: {type: string, description: "empty: none"}
            force: {type: boolean, description: also if the call brings one}
        attendees_limit: {type: integer, minimum: 0, description: "over all meetings of the tenant; 0: no bound"}
        create_default: {type: object, additionalProperties: {type: string}, description: what a call leaves out}
        create_override: {type: object, additionalProperties: {type: string}, description: whatever a call says}
        join_default: {type: object, additionalProperties: {type: string}}
        join_override: {type: object, additionalProperties: {type: string}}
        recording_visibility: {type: string, enum: ["", unpublished, published, protected, public, public_protected], description: "of every recording; empty: its own"}
        meeting_quota: {type: integer, minimum: 0, description: "meetings at a time; 0: no bound"}
        attendee_quota: {type: integer, minimum: 0, description: "attendees of one meeting; 0: no bound"}
        max_duration: {allOf: [{$ref: "#/components/schemas/Duration"}], description: "of a meeting, whole minutes; 0s: no bound"}
        shared_ids: {type: boolean, description: "meeting ids are sent to servers as they are, instead of as ids that no other tenant can have"}
    FrontendBBBInput:
      type: object
      additionalProperties: false
      properties:
        secrets: {type: array, maxItems: 8, items: {type: string}, writeOnly: true, nullable: true, description: "accepted besides the secret, which signs; left out of a PUT they stay as they are"}
        disabled: {type: boolean, nullable: true}
        account_ref: {type: string, maxLength: 64, nullable: true}
        default_presentation:
          type: object
          nullable: true
          additionalProperties: false
          properties:
            url: {type: string, nullable: true}
            force: {type: boolean, nullable: true}
        attendees_limit: {type: integer, minimum: 0, maximum: 1000000, nullable: true}
        create_default: {type: object, nullable: true, additionalProperties: {type: string, nullable: true}}
        create_override: {type: object, nullable: true, additionalProperties: {type: string, nullable: true}}
        join_default: {type: object, nullable: true, additionalProperties: {type: string, nullable: true}}
        join_override: {type: object, nullable: true, additionalProperties: {type: string, nullable: true}}
        recording_visibility: {type: string, nullable: true}
        meeting_quota: {type: integer, minimum: 0, maximum: 1000000, nullable: true}
        attendee_quota: {type: integer, minimum: 0, maximum: 1000000, nullable: true}
        max_duration: {allOf: [{$ref: "#/components/schemas/Duration"}], nullable: true}
        shared_ids: {type: boolean, nullable: true}
    Health: {type: object, additionalProperties: {type: string, enum: [healthy, unhealthy, unknown]}}
    VerboseHealth: {type: object, minProperties: 1, additionalProperties: {$ref: "#/components/schemas/BackendHealth"}}
    BackendHealth:
      type: object
      required: [health, text, since, vetoed, veto_reason, veto_since, old_addresses, observations]
      additionalProperties: false
      properties:
        health: {type: string, enum: [healthy, unhealthy, unknown]}
        text: {type: string}
        since: {type: string, format: date-time}
        vetoed: {type: boolean, description: "the answering node sends it nothing new, whatever the verdict"}
        veto_reason: {type: string}
        veto_since: {type: string, format: date-time, nullable: true}
        old_addresses: {type: string, description: "why the answering node uses last known addresses of its name; empty = it does not"}
        observations: {type: array, items: {$ref: "#/components/schemas/Observation"}}
    Observation:
      type: object
      required: [node, status, error, latency_ms, in_flight, since, age, seq]
      additionalProperties: false
      properties:
        node: {type: string}
        status: {$ref: "#/components/schemas/Verdict"}
        error: {type: string}
        latency_ms: {type: number}
        in_flight: {type: integer, format: int64}
        since: {type: string, format: date-time, nullable: true}
        age: {type: string, description: "duration since the node was last heard to say so; empty: unknown"}
        seq: {type: integer, format: int64, minimum: 0}
    Summary:
      type: object
      required: [requests, rps, failed_rps, active_requests, responses, errors, bytes_in, bytes_out, mean_latency_ms, p50_latency_ms, p90_latency_ms, p95_latency_ms, p99_latency_ms, p999_latency_ms]
      additionalProperties: false
      properties:
        requests: {type: integer, format: int64, minimum: 0}
        rps: {type: number}
        failed_rps: {type: number, description: "answered with 5xx, or not at all although their clients waited; over the last 10 seconds, as rps"}
        active_requests: {type: integer, format: int64}
        responses: {type: object, additionalProperties: {type: integer, format: int64, minimum: 0}}
        errors: {type: object, additionalProperties: {type: integer, format: int64, minimum: 0}}
        bytes_in: {type: integer, format: int64, minimum: 0}
        bytes_out: {type: integer, format: int64, minimum: 0}
        mean_latency_ms: {type: number}
        p50_latency_ms: {type: number}
        p90_latency_ms: {type: number}
        p95_latency_ms: {type: number}
        p99_latency_ms: {type: number}
        p999_latency_ms: {type: number}
    Stats:
      type: object
      required: [scope, nodes, missing, requests, rps, failed_rps, active_requests, active_connections, connections, responses, errors, bytes_in, bytes_out, mean_latency_ms, p50_latency_ms, p90_latency_ms, p95_latency_ms, p99_latency_ms, p999_latency_ms, backends, pools, routes]
      additionalProperties: false
      properties:
        scope: {type: string, enum: [cluster, node]}
        nodes: {type: array, items: {type: string}}
        missing: {type: array, items: {type: string}, description: nodes that did not answer}
        requests: {type: integer, format: int64, minimum: 0}
        rps: {type: number}
        failed_rps: {type: number, description: "answered with 5xx, or not at all although their clients waited; over the last 10 seconds, as rps"}
        active_requests: {type: integer, format: int64}
        active_connections: {type: integer, format: int64, description: of clients}
        connections: {type: integer, format: int64, minimum: 0, description: of clients}
        responses: {type: object, additionalProperties: {type: integer, format: int64, minimum: 0}}
        errors: {type: object, additionalProperties: {type: integer, format: int64, minimum: 0}}
        bytes_in: {type: integer, format: int64, minimum: 0}
        bytes_out: {type: integer, format: int64, minimum: 0}
        mean_latency_ms: {type: number}
        p50_latency_ms: {type: number}
        p90_latency_ms: {type: number}
        p95_latency_ms: {type: number}
        p99_latency_ms: {type: number}
        p999_latency_ms: {type: number}
        backends: {type: object, additionalProperties: {$ref: "#/components/schemas/Summary"}}
        pools: {type: object, additionalProperties: {$ref: "#/components/schemas/Summary"}, description: what the backends of now of each pool have counted}
        routes: {type: object, additionalProperties: {$ref: "#/components/schemas/Summary"}}
    Explanation:
      type: object
      required: [request, agree, nodes, missing]
      additionalProperties: false
      properties:
        request:
          type: object
          required: [method, url, headers, client_ip]
          additionalProperties: false
          properties:
            method: {type: string}
            url: {type: string}
            headers: {type: array, items: {type: string}}
            client_ip: {type: string}
        agree: {type: boolean, description: "all nodes that answered would do the same, but for whose turn it is"}
        nodes: {type: array, items: {$ref: "#/components/schemas/NodeExplanation"}}
        missing: {type: array, items: {type: string}, description: nodes that did not answer}
    NodeExplanation:
      type: object
      required: [node, index, read, outcome, refusal, redirect, route, actions, near, frontend, pool, pick, sent, notes]
      additionalProperties: false
      properties:
        node: {type: string}
        index: {type: integer, format: int64, minimum: 0, description: of the state that its proxy has in force}
        read:
          type: object
          required: [method, host, path, query]
          additionalProperties: false
          properties:
            method: {type: string}
            host: {type: string}
            path: {type: string}
            query: {type: string}
        outcome: {type: string, enum: [forwarded, queued, redirected, refused]}
        redirect:
          type: object
          nullable: true
          description: "where the route sends the client; null: nowhere"
          required: [status, location]
          additionalProperties: false
          properties:
            status: {type: integer}
            location: {type: string}
        sent:
          type: object
          nullable: true
          description: "the request as the backend gets it, and what becomes of its answer, as far as the route changes them; null: no backend gets it"
          required: [host, path, headers, answer_headers]
          additionalProperties: false
          properties:
            host: {type: string}
            path: {type: string}
            headers: {$ref: "#/components/schemas/ExplainedHeaders"}
            answer_headers: {$ref: "#/components/schemas/ExplainedHeaders"}
        refusal:
          type: object
          nullable: true
          required: [status, code, detail]
          additionalProperties: false
          properties:
            status: {type: integer}
            code: {type: string}
            detail: {type: string}
        route:
          type: object
          nullable: true
          required: [id, clauses, timeouts, retries, split, mirror, rate_limit]
          additionalProperties: false
          properties:
            id: {type: string}
            clauses: {type: array, items: {$ref: "#/components/schemas/Clause"}}
            timeouts: {$ref: "#/components/schemas/Timeouts"}
            retries: {type: integer}
            split:
              type: array
              description: "the pools that share the route's requests; empty: there is one"
              items:
                type: object
                required: [pool, weight]
                additionalProperties: false
                properties:
                  pool: {type: string}
                  weight: {type: integer}
            mirror:
              type: object
              nullable: true
              required: [pool, percent]
              additionalProperties: false
              properties:
                pool: {type: string}
                percent: {type: number}
            rate_limit:
              type: object
              nullable: true
              required: [requests_per_second, burst, per, status]
              additionalProperties: false
              properties:
                requests_per_second: {type: number}
                burst: {type: integer}
                per: {type: string}
                status: {type: integer}
        actions:
          type: array
          description: what the route does to requests
          items:
            type: object
            required: [name, text, answers]
            additionalProperties: false
            properties:
              name: {type: string, description: "as the route's field: rate_limit"}
              text: {type: string, description: for people}
              answers: {type: boolean, description: "it answers this request, so that no backend gets it"}
        near:
          type: array
          description: routes that did not take the request, nearest first
          items:
            type: object
            required: [id, priority, outranked, clauses]
            additionalProperties: false
            properties:
              id: {type: string}
              priority: {type: integer}
              outranked: {type: boolean, description: "it takes the request too, but comes later"}
              clauses: {type: array, items: {$ref: "#/components/schemas/Clause"}}
        frontend:
          type: object
          nullable: true
          required: [id, required_tags]
          additionalProperties: false
          properties:
            id: {type: string}
            required_tags: {type: array, items: {type: string}}
        pool:
          type: object
          nullable: true
          required: [id, algorithm, hash, panic, queue, backends, omitted]
          additionalProperties: false
          properties:
            id: {type: string}
            algorithm: {type: string}
            hash: {type: string, description: "what ties the request to a backend; empty: nothing"}
            panic: {type: boolean, description: "failing health has left no backend, so health is ignored"}
            queue:
              type: object
              description: where requests wait on the node while every backend has max_connections
              required: [size, waiting, timeout]
              additionalProperties: false
              properties:
                size: {type: integer, description: "0: there is none"}
                waiting: {type: integer}
                timeout: {type: string}
            backends:
              type: array
              items:
                type: object
                required: [id, address, eligible, picked, weight, in_flight, latency_ms, reasons, max_connections]
                additionalProperties: false
                properties:
                  id: {type: string}
                  address: {type: string}
                  eligible: {type: boolean}
                  picked: {type: boolean}
                  weight: {type: integer}
                  in_flight: {type: integer, format: int64}
                  latency_ms: {type: number}
                  reasons: {type: array, items: {$ref: "#/components/schemas/Reason"}}
                  max_connections: {type: integer, format: int64, description: "of in_flight; 0: no bound"}
            omitted: {type: integer}
        pick: {type: string, description: "id of the backend that it would go to; empty: none"}
        notes: {type: array, items: {type: string}}
    ExplainedHeaders:
      type: object
      required: [set, added, removed]
      additionalProperties: false
      properties:
        set: {type: array, items: {type: string}, description: "Name: value, in place of those that came"}
        added: {type: array, items: {type: string}, description: "Name: value"}
        removed: {type: array, items: {type: string}, description: names}
    Clause:
      type: object
      required: [part, want, got, holds]
      additionalProperties: false
      properties:
        part: {type: string}
        want: {type: string}
        got: {type: string}
        holds: {type: boolean}
    Cluster:
      type: object
      required: [id, node, state, leader, healthy, failure_tolerance, index, term, commit_index, last_index, voters, live_voters, last_contact, stale, state_check]
      additionalProperties: false
      properties:
        id: {type: string}
        node: {type: string}
        state: {type: string}
        leader: {allOf: [{$ref: "#/components/schemas/Leader"}], nullable: true}
        healthy: {type: boolean}
        failure_tolerance: {type: integer, format: int64}
        index: {type: integer, format: int64, minimum: 0}
        term: {type: integer, format: int64, minimum: 0}
        commit_index: {type: integer, format: int64, minimum: 0}
        last_index: {type: integer, format: int64, minimum: 0}
        voters: {type: array, items: {type: string}}
        live_voters: {type: integer, format: int64}
        last_contact: {type: string, description: "duration; empty: unknown"}
        stale: {type: boolean}
        state_check: {allOf: [{$ref: "#/components/schemas/StateCheck"}], nullable: true, description: "null: not compared yet"}
    ServiceHealth:
      type: object
      required: [level, text, node, findings, missing]
      additionalProperties: false
      properties:
        level: {type: string, enum: [ok, warning, critical]}
        text: {type: string, description: the whole in one line}
        node: {type: string, description: who answers}
        findings: {type: array, items: {$ref: "#/components/schemas/Finding"}, description: worst first}
        missing: {type: array, items: {type: string}, description: "nodes whose traffic is not in it, as they did not answer"}
    Finding:
      type: object
      required: [level, code, kind, id, text, fix, since]
      additionalProperties: false
      properties:
        level: {type: string, enum: [critical, warning, note], description: "critical: clients get errors, or nothing can be changed; warning: the next failure may do that"}
        code: {type: string, description: "for programs, such as pool_empty"}
        kind: {type: string, description: "of the object or node that it is about; empty: the cluster"}
        id: {type: string}
        text: {type: string}
        fix: {type: string, description: "what to do; empty: the text says it"}
        since: {type: string, format: date-time, nullable: true, description: "null: unknown"}
    StateCheck:
      type: object
      description: whether all members have the same state
      required: [index, at, same, different, unknown, majority]
      additionalProperties: false
      properties:
        index: {type: integer, minimum: 0, description: "of the log, at which they were compared"}
        at: {type: string, format: date-time}
        same: {type: array, items: {type: string}}
        different: {type: array, items: {$ref: "#/components/schemas/StateDifference"}}
        unknown: {type: array, items: {type: string}, description: "members that are dead, behind, or of a version that does not say"}
        majority: {type: boolean, description: whether the members in `same` are at least two and include more than half of the voters}
    StateDifference:
      type: object
      required: [node, index, quarantined]
      additionalProperties: false
      properties:
        node: {type: string}
        index: {type: integer, minimum: 0, description: at which the difference was seen last}
        quarantined: {type: boolean, description: "whether the node has stopped leading, and rejects consistent reads, changes and backups with 503 `not_ready`"}
    Leader:
      type: object
      required: [id, api, proxy]
      additionalProperties: false
      properties:
        id: {type: string}
        api: {type: string}
        proxy: {type: string}
    Node:
      type: object
      required: [id, address, api, proxy, version, status, voter, leader, self, draining, fences, last_contact, applied_index, store_full, lag, started]
      additionalProperties: false
      properties:
        id: {type: string}
        address: {type: string}
        api: {type: string}
        proxy: {type: string}
        version: {type: string}
        status: {type: string, enum: [alive, suspect, dead, left]}
        voter: {type: boolean}
        leader: {type: boolean}
        self: {type: boolean}
        draining: {type: boolean}
        fences: {type: boolean, description: "known to keep the fence_after of now; false without one"}
        last_contact: {type: string, description: "duration; empty: unknown"}
        applied_index: {type: integer, minimum: 0, description: "0: unknown"}
        store_full: {type: boolean, description: "its disk is full: as the leader it takes no operators' changes"}
        lag: {type: integer, minimum: 0, nullable: true, description: "null: unknown"}
        started: {type: string, description: "when its process began; empty: unknown"}
    NodeUpgrade:
      type: object
      required: [id, from, to]
      additionalProperties: false
      properties:
        id: {type: string}
        from: {type: string, description: version}
        to: {type: string, description: version}
    ClusterKeys:
      type: object
      required: [generation, keys, silent]
      additionalProperties: false
      properties:
        generation: {type: integer, minimum: 0, description: "rises with every change; 0: the keys are those of the key files"}
        keys: {type: array, items: {$ref: "#/components/schemas/ClusterKey"}}
        silent: {type: array, items: {type: string}, description: members that do not answer}
    ClusterKey:
      type: object
      required: [id, in_use, nodes, used_by]
      additionalProperties: false
      properties:
        id: {type: string, description: "a fingerprint: 8 hex digits"}
        in_use: {type: boolean, description: on the node that answers}
        nodes: {type: array, items: {type: string}, description: members that accept it}
        used_by: {type: array, items: {type: string}, description: members that use it for what they send}
    InstallKeyInput:
      type: object
      additionalProperties: false
      properties:
        key: {type: string, writeOnly: true, description: "as `lbnode keygen` prints it; left out: the cluster makes one"}
    KeyChange:
      type: object
      required: [id, confirmed, unconfirmed]
      additionalProperties: false
      properties:
        id: {type: string, description: of the key}
        confirmed: {type: array, items: {type: string}}
        unconfirmed: {type: array, items: {type: string}}
    TransferInput:
      type: object
      additionalProperties: false
      properties:
        to: {type: string, description: "node id; left out: the best voter"}
    Kind: {type: string} # one of all kinds
    Effect: {type: string, enum: [created, updated, unchanged, deleted]}
    TxnInput:
      type: object
      required: [ops]
      additionalProperties: false
      properties:
        ops: {type: array, minItems: 1, maxItems: 1000, items: {$ref: "#/components/schemas/TxnOp"}}
    TxnOp:
      type: object
      required: [op, kind, id]
      additionalProperties: false
      properties:
        op: {type: string, enum: [create, put, patch, delete]}
        kind: {type: string} # one of those of configurations
        id: {type: string, description: "of a backend also its address, if there is one backend at it"}
        value: {type: object, description: "the object for create and put, a merge patch (RFC 7396) for patch; none for delete"}
        if_match: {type: integer, format: int64, minimum: 0, description: "the modify_index that the object must have; 0: any"}
        force: {type: boolean, description: "of delete: without drain, and whatever still refers to the object"}
    Pending:
      type: object
      required: [index, time, actor, summary, confirm_by, remaining, objects]
      additionalProperties: false
      properties:
        index: {type: integer, format: int64, minimum: 1, description: log index of the change}
        time: {type: string, format: date-time}
        actor: {type: string}
        summary: {type: string}
        confirm_by: {type: string, format: date-time, description: when it is undone}
        remaining: {type: string, description: "until then, by the clock of the answering node; 0s: due"}
        objects: {type: array, items: {$ref: "#/components/schemas/ObjectChange"}}
    ConfirmResult:
      type: object
      required: [index, confirmed]
      additionalProperties: false
      properties:
        index: {type: integer, format: int64, minimum: 1, description: log index of the confirmation}
        confirmed: {type: integer, format: int64, minimum: 1, description: log index of the change that now stays}
    TxnResult:
      type: object
      required: [index, ops, confirm_by]
      additionalProperties: false
      properties:
        index: {type: integer, format: int64, minimum: 0, description: log index of the one entry}
        ops: {type: array, items: {$ref: "#/components/schemas/OpResult"}}
        confirm_by: {type: string, format: date-time, nullable: true, description: "when the change is undone unless it is confirmed; null: it stays"}
    OpResult:
      type: object
      required: [kind, id, effect, modify_index]
      additionalProperties: false
      properties:
        kind: {$ref: "#/components/schemas/Kind"}
        id: {$ref: "#/components/schemas/ObjectID"}
        effect: {$ref: "#/components/schemas/Effect"}
        modify_index: {type: integer, format: int64, minimum: 0}
    Change:
      type: object
      required: [index, time, actor, request_id, summary, note, truncated, objects]
      additionalProperties: false
      properties:
        index: {type: integer, format: int64, minimum: 1}
        time: {type: string, format: date-time, description: by the clock of the node that took the request}
        actor: {type: string}
        request_id: {type: string}
        summary: {type: string}
        note: {type: string, description: "why, as the operator said with X-Change-Note; empty: nothing was said"}
        truncated: {type: boolean, description: "it was too large to be kept: objects lack before and after, and some may be missing"}
        objects: {type: array, items: {$ref: "#/components/schemas/ObjectChange"}}
    ObjectChange:
      type: object
      description: "Secrets are never shown: secret_set says whether there is one, and fields has /secret if it changed."
      required: [kind, id, effect, fields, set, before, after]
      additionalProperties: false
      properties:
        kind: {$ref: "#/components/schemas/Kind"}
        id: {$ref: "#/components/schemas/ObjectID"}
        effect: {type: string, enum: [created, updated, deleted]}
        fields: {type: array, items: {type: string}, description: "pointers (RFC 6901) of what differs, of an updated object"}
        set: {type: array, items: {type: string}, description: "pointers of what is not the default, of an object that is new or deleted"}
        before: {type: object, nullable: true, description: "as GET shows it, every default included, less what no operator writes; null: it was not there"}
        after: {type: object, nullable: true, description: "in the same form; null: it is gone"}
    Diff:
      type: object
      required: [from, to, objects]
      additionalProperties: false
      properties:
        from: {type: integer, format: int64, minimum: 0}
        to: {type: integer, format: int64, minimum: 0}
        objects: {type: array, items: {$ref: "#/components/schemas/ObjectChange"}}
    RollbackResult:
      type: object
      required: [index, ops, kept]
      additionalProperties: false
      properties:
        index: {type: integer, format: int64, minimum: 0, description: "log index of the new change; 0: there was nothing to undo"}
        ops: {type: array, items: {$ref: "#/components/schemas/OpResult"}}
        kept: {type: array, items: {type: string}, description: "objects that stay because a draining backend still needs them, as kind/id"}
    ApplyInput:
      type: object
      description: "Objects as in PUT, each with its id. A secret or admin_state that is left out stays as it is, but a backend that was deleted and still drains is ready again."
      additionalProperties: false
      properties: {} # a list for each kind of configurations, called as its path
    ApplyResult:
      type: object
      required: [dry_run, applied, index, objects, kept, confirm_by]
      additionalProperties: false
      properties:
        dry_run: {type: boolean}
        applied: {type: boolean, description: something was changed}
        index: {type: integer, format: int64, minimum: 0, description: "log index of the change, or of what the difference was made from"}
        objects: {type: array, items: {$ref: "#/components/schemas/ObjectChange"}, description: "what changes, or would"}
        kept: {type: array, items: {type: string}, description: "pools that stay because backends that are not listed are in them, as kind/id"}
        confirm_by: {type: string, format: date-time, nullable: true, description: "when the change is undone unless it is confirmed; null: it stays"}
    BackupInfo:
      type: object
      required: [cluster_id, index, time, node, version, objects, size, sha256]
      additionalProperties: false
      properties:
        cluster_id: {type: string}
        index: {type: integer, format: int64, minimum: 0, description: the last log entry that it has the effect of}
        time: {type: string, format: date-time}
        node: {type: string, description: that wrote it}
        version: {type: string, description: of the lbnode that wrote it}
        objects: {type: integer, minimum: 0}
        size: {type: integer, format: int64, minimum: 0, description: bytes}
        sha256: {type: string}
    RestoreResult:
      type: object
      required: [dry_run, applied, index, backup, objects]
      additionalProperties: false
      properties:
        dry_run: {type: boolean}
        applied: {type: boolean, description: something was changed}
        index: {type: integer, format: int64, minimum: 0, description: "log index of the change, or of what the difference was made from"}
        backup: {$ref: "#/components/schemas/BackupInfo"}
        objects: {type: array, items: {$ref: "#/components/schemas/ObjectChange"}, description: "what changes, or would"}
    BackupStatus:
      type: object
      required: [enabled, dir, interval, keep, last_success, last_file, last_index, last_error, last_error_at]
      additionalProperties: false
      properties:
        enabled: {type: boolean}
        dir: {type: string}
        interval: {type: string}
        keep: {type: integer, minimum: 0, description: so many files of this node}
        last_success: {type: string, format: date-time, nullable: true, description: "when the newest file was found to be up to date; null: not yet"}
        last_file: {type: string}
        last_index: {type: integer, format: int64, minimum: 0}
        last_error: {type: string, description: "why the last attempt failed; empty: it did not"}
        last_error_at: {type: string, format: date-time, nullable: true}
    Live:
      type: object
      required: [status]
      additionalProperties: false
      properties:
        status: {type: string, enum: [ok]}
    Ready:
      type: object
      required: [ready, reasons]
      additionalProperties: false
      properties:
        ready: {type: boolean}
        reasons: {type: array, items: {type: string}}
    Code: {type: string, enum: [invalid, not_found, other_cluster, method_not_allowed, already_exists, in_use, ambiguous, not_safe, unable, node_unreachable, changed_since, compacted, index_mismatch, too_large, unsupported_media_type, request_id_reused, unauthorized, forbidden, cross_origin, too_many_failures, internal, busy, no_leader, store_full, old_member, index_not_reached, not_ready, outcome_unknown]}
    Problem:
      type: object
      required: [type, title, status, detail, code, errors, refs, request_id, outcome]
      additionalProperties: false
      properties:
        type: {type: string}
        title: {type: string}
        status: {type: integer, minimum: 400, maximum: 599}
        detail: {type: string}
        code: {$ref: "#/components/schemas/Code"}
        errors: {type: array, items: {$ref: "#/components/schemas/FieldError"}}
        refs: {type: array, items: {type: string}, description: "objects that stand in the way, as kind/id"}
        request_id: {type: string}
        outcome: {type: string, enum: [not_applied, unknown]}
    NotReady:
      type: object
      required: [type, title, status, detail, code, errors, refs, request_id, outcome, ready, reasons]
      additionalProperties: false
      properties:
        type: {type: string}
        title: {type: string}
        status: {type: integer, minimum: 400, maximum: 599}
        detail: {type: string}
        code: {$ref: "#/components/schemas/Code"}
        errors: {type: array, items: {$ref: "#/components/schemas/FieldError"}}
        refs: {type: array, items: {type: string}, description: "objects that stand in the way, as kind/id"}
        request_id: {type: string}
        outcome: {type: string, enum: [not_applied, unknown]}
        ready: {type: boolean}
        reasons: {type: array, items: {type: string}}
    FieldError:
      type: object
      required: [pointer, message]
      additionalProperties: false
      properties:
        pointer: {type: string, description: "RFC 6901, into the body; empty: the whole, a parameter or a header"}
        message: {type: string}
