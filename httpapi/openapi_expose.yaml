/sites:
  get:
    operationId: listSites
    tags: [changes]
    summary: List the sites and their state
    description: Each frontend with hosts forms a site, and so do the hosts of a route that belong to no frontend.
    parameters:
      - {$ref: "#/components/parameters/MinIndex"}
    responses:
      "200":
        description: The sites, sorted by host
        headers:
          X-Request-Id: {$ref: "#/components/headers/RequestId"}
          X-Lbnode-Index: {$ref: "#/components/headers/Index"}
          X-Lbnode-Node: {$ref: "#/components/headers/Node"}
          X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
          X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
        content:
          application/json:
            schema: {type: array, items: {$ref: "#/components/schemas/Site"}}
      "400": {$ref: "#/components/responses/Invalid"}
      "500": {$ref: "#/components/responses/Internal"}
      "503": {$ref: "#/components/responses/Unavailable"}
/sites/{site}:
  parameters:
    - {name: site, in: path, required: true, schema: {type: string}, description: "One of the site's hosts or its ID, optionally followed by a percent-encoded path, as in shop.example.com%2Fapi."}
  get:
    operationId: getSite
    tags: [changes]
    summary: Show a site or one of its paths
    parameters:
      - {$ref: "#/components/parameters/MinIndex"}
    responses:
      "200":
        description: The site's hosts, paths, backends and certificates
        headers:
          ETag: {required: true, schema: {type: string}, description: The version of the whole site. It does not change with health.}
          X-Request-Id: {$ref: "#/components/headers/RequestId"}
          X-Lbnode-Index: {$ref: "#/components/headers/Index"}
          X-Lbnode-Node: {$ref: "#/components/headers/Node"}
          X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
          X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
        content:
          application/json:
            schema: {$ref: "#/components/schemas/SiteDetail"}
      "400": {$ref: "#/components/responses/Invalid"}
      "404": {$ref: "#/components/responses/NotFound"}
      "409": {$ref: "#/components/responses/Conflict"}
      "500": {$ref: "#/components/responses/Internal"}
      "503": {$ref: "#/components/responses/Unavailable"}
  post:
    operationId: addSite
    tags: [changes]
    summary: Add a site or a path
    description: The response is 409 if it exists and differs from the request. An alias that gets a redirect becomes a site of its own.
    parameters:
      - {name: force, in: query, schema: {type: boolean}, description: "Allow replacing healthy backends with backends that fail their health check."}
      - {$ref: "#/components/parameters/DryRun"}
      - {$ref: "#/components/parameters/ConfirmWithin"}
      - {$ref: "#/components/parameters/IfMatch"}
      - {$ref: "#/components/parameters/IdempotencyKey"}
    requestBody:
      required: true
      content:
        application/json:
          schema: {$ref: "#/components/schemas/SiteInput"}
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
            schema: {$ref: "#/components/schemas/ExposeResult"}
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
    operationId: changeSite
    tags: [changes]
    summary: Change a site or a path
    description: Only the given fields change. Removing a user or a key also removes it from the enclosed paths that have their own logins.
    parameters:
      - {name: force, in: query, schema: {type: boolean}, description: "Allow replacing healthy backends with backends that fail their health check."}
      - {$ref: "#/components/parameters/DryRun"}
      - {$ref: "#/components/parameters/ConfirmWithin"}
      - {$ref: "#/components/parameters/IfMatch"}
      - {$ref: "#/components/parameters/IdempotencyKey"}
    requestBody:
      required: true
      content:
        application/json:
          schema: {$ref: "#/components/schemas/SiteInput"}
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
            schema: {$ref: "#/components/schemas/ExposeResult"}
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
  delete:
    operationId: deleteSite
    tags: [changes]
    summary: Remove a site or a path
    description: The paths below a removed path stay, and follow the next enclosing path.
    parameters:
      - {$ref: "#/components/parameters/DryRun"}
      - {$ref: "#/components/parameters/ConfirmWithin"}
      - {$ref: "#/components/parameters/IfMatch"}
      - {$ref: "#/components/parameters/IdempotencyKey"}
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
            schema: {$ref: "#/components/schemas/ExposeResult"}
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
/names:
  get:
    operationId: listNames
    tags: [changes]
    summary: List the names that messages use instead of derived IDs
    parameters:
      - {$ref: "#/components/parameters/MinIndex"}
    responses:
      "200":
        description: The names, sorted by kind and ID
        headers:
          X-Request-Id: {$ref: "#/components/headers/RequestId"}
          X-Lbnode-Index: {$ref: "#/components/headers/Index"}
          X-Lbnode-Node: {$ref: "#/components/headers/Node"}
          X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
          X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
        content:
          application/json:
            schema: {type: array, items: {$ref: "#/components/schemas/Name"}}
      "400": {$ref: "#/components/responses/Invalid"}
      "500": {$ref: "#/components/responses/Internal"}
      "503": {$ref: "#/components/responses/Unavailable"}
/expose:
  post:
    operationId: expose
    tags: [changes]
    summary: Create or update a site in one change
    description: |
      A site is a frontend, a route, a pool with backends, and a certificate. The request also creates the issuer and the
      listeners for ports 80 and 443 if they are needed. The response is 409 if a host belongs to something else.
    parameters:
      - {name: force, in: query, schema: {type: boolean}, description: "Allow an update that removes the site's first host, or that replaces its healthy backends with backends that fail their health check."}
      - {$ref: "#/components/parameters/DryRun"}
      - {$ref: "#/components/parameters/ConfirmWithin"}
      - {$ref: "#/components/parameters/IfMatch"}
      - {$ref: "#/components/parameters/IdempotencyKey"}
    requestBody:
      required: true
      content:
        application/json:
          schema: {$ref: "#/components/schemas/ExposeInput"}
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
            schema: {$ref: "#/components/schemas/ExposeResult"}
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
/expose/{host}:
  parameters:
    - {name: host, in: path, required: true, schema: {type: string}, description: "One of the site's hosts or its ID, optionally followed by a percent-encoded path."}
  get:
    operationId: getSiteStatus
    tags: [changes]
    summary: Check a site's backends, ports, DNS records and certificate
    description: The node probes the backends. If nothing is pending or has failed, it also requests the site's URL through its proxy.
    parameters:
      - {$ref: "#/components/parameters/MinIndex"}
    responses:
      "200":
        description: The state of the site
        headers:
          X-Request-Id: {$ref: "#/components/headers/RequestId"}
          X-Lbnode-Index: {$ref: "#/components/headers/Index"}
          X-Lbnode-Node: {$ref: "#/components/headers/Node"}
          X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
          X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
        content:
          application/json:
            schema: {$ref: "#/components/schemas/SiteStatus"}
      "400": {$ref: "#/components/responses/Invalid"}
      "404": {$ref: "#/components/responses/NotFound"}
      "409": {$ref: "#/components/responses/Conflict"}
      "500": {$ref: "#/components/responses/Internal"}
      "503": {$ref: "#/components/responses/Unavailable"}
  delete:
    operationId: unexpose
    tags: [changes]
    summary: Remove a site in one change
    description: |
      Issuers and listeners are kept. The response is 409 if the host is not the one that names the site, or if
      another route serves one of the site's hosts.
    parameters:
      - {$ref: "#/components/parameters/DryRun"}
      - {$ref: "#/components/parameters/ConfirmWithin"}
      - {$ref: "#/components/parameters/IfMatch"}
      - {$ref: "#/components/parameters/IdempotencyKey"}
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
            schema: {$ref: "#/components/schemas/ExposeResult"}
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
/issuers/{id}/root:
  parameters:
    - {$ref: "#/components/parameters/ID"}
  get:
    operationId: getIssuerRoot
    tags: [access]
    summary: Show the root certificate of a local CA
    parameters:
      - {$ref: "#/components/parameters/MinIndex"}
    responses:
      "200":
        description: The root certificate
        headers:
          X-Request-Id: {$ref: "#/components/headers/RequestId"}
          X-Lbnode-Index: {$ref: "#/components/headers/Index"}
          X-Lbnode-Node: {$ref: "#/components/headers/Node"}
          X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
          X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
        content:
          application/json:
            schema: {$ref: "#/components/schemas/IssuerRoot"}
      "400": {$ref: "#/components/responses/Invalid"}
      "404": {$ref: "#/components/responses/NotFound"}
      "409": {$ref: "#/components/responses/Conflict"}
      "500": {$ref: "#/components/responses/Internal"}
      "503": {$ref: "#/components/responses/Unavailable"}
