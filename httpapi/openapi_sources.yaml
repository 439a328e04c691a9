shared:
  - &name {name: name, in: path, required: true, description: The name of the group or writer., schema: {type: string, maxLength: 253}}
  - &headers
    X-Request-Id: {$ref: "#/components/headers/RequestId"}
    X-Lbnode-Index: {$ref: "#/components/headers/Index"}
    X-Lbnode-Node: {$ref: "#/components/headers/Node"}
    X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
    X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
  - &read
    "400": {$ref: "#/components/responses/Invalid"}
    "404": {$ref: "#/components/responses/NotFound"}
    "500": {$ref: "#/components/responses/Internal"}
  - &write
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
objects: {name: objects, in: query, description: "Whether to keep or remove the objects of the source. Required if the source has groups.", schema: {type: string, enum: [keep, prune]}}
paths:
  /sources/{id}/groups:
    parameters:
      - {$ref: "#/components/parameters/ID"}
    get:
      operationId: listGroups
      tags: [sources]
      summary: List the groups of a source
      parameters:
        - {$ref: "#/components/parameters/MinIndex"}
        - {name: writer, in: query, description: "Only the groups of this writer.", schema: {type: string}}
      responses:
        <<: *read
        "200":
          description: The groups, sorted by name
          headers: *headers
          content:
            application/json:
              schema: {type: array, items: {$ref: "#/components/schemas/Group"}}
  /sources/{id}/groups/{name}:
    parameters:
      - {$ref: "#/components/parameters/ID"}
      - *name
    get:
      operationId: getGroup
      tags: [sources]
      summary: Get a group
      parameters:
        - {$ref: "#/components/parameters/MinIndex"}
      responses:
        <<: *read
        "200":
          description: The group
          headers: *headers
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Group"}
    put:
      operationId: putGroup
      tags: [sources]
      summary: Replace a group
      description: |
        The objects are written as one change, which the history does not record. If they are rejected, the group keeps its
        previous objects and shows the reason as its error.
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/GroupWrite"}
      responses:
        <<: *write
        "200":
          description: The group
          headers: *headers
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Group"}
    delete:
      operationId: deleteGroup
      tags: [sources]
      summary: Remove a group
      description: |
        An object stays while another group declares it or another object refers to it. Backends drain first.
      parameters:
        - {name: writer, in: query, description: "The name of the writer. Operators omit it.", schema: {type: string}}
        - {name: epoch, in: query, description: "The epoch of the writer's lease. Operators omit it.", schema: {type: integer, minimum: 1}}
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        <<: *write
        "204":
          description: The group does not exist anymore
          headers: *headers
  /sources/{id}/writers/{name}:
    parameters:
      - {$ref: "#/components/parameters/ID"}
      - *name
    put:
      operationId: putLease
      tags: [sources]
      summary: Take, renew or release a writer's lease
      description: |
        A lease can be taken if it has expired or has the same holder. Otherwise the code is lease_held. Once the lease has
        been taken again, every request with an older epoch fails with the code lease_lost.
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Lease"}
      responses:
        <<: *write
        "200":
          description: The writer
          headers: *headers
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Writer"}
    delete:
      operationId: deleteWriter
      tags: [sources]
      summary: Remove a writer and its groups
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        <<: *write
        "204":
          description: The writer was removed
          headers: *headers
  /sources/{id}/writers/{name}/prune:
    parameters:
      - {$ref: "#/components/parameters/ID"}
      - *name
    post:
      operationId: pruneGroups
      tags: [sources]
      summary: Remove the writer's groups that a complete list lacks
      description: |
        If more than half of the writer's groups are missing, they are held. A call at least five minutes later removes them.
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/GroupList"}
      responses:
        <<: *write
        "200":
          description: The removed and held groups
          headers: *headers
          content:
            application/json:
              schema: {$ref: "#/components/schemas/PruneResult"}
  /sources/{id}/confirm:
    parameters:
      - {$ref: "#/components/parameters/ID"}
    post:
      operationId: confirmRemovals
      tags: [sources]
      summary: Remove the groups whose removal is held back
      parameters:
        - {$ref: "#/components/parameters/IdempotencyKey"}
      responses:
        <<: *write
        "200":
          description: The removed and held groups
          headers: *headers
          content:
            application/json:
              schema: {$ref: "#/components/schemas/PruneResult"}
  /sources/{id}/wait:
    parameters:
      - {$ref: "#/components/parameters/ID"}
    get:
      operationId: awaitSource
      tags: [sources]
      summary: Wait until every live node serves a change
      parameters:
        - {name: index, in: query, description: "The log index to wait for. The default is the current index.", schema: {type: integer, minimum: 1}}
        - {name: timeout, in: query, description: "How long to wait. The default is 30s.", schema: {type: string}}
      responses:
        <<: *read
        "200":
          description: Every live node serves the change, and the live nodes include a majority of the voters
          headers: *headers
          content:
            application/json:
              schema: {$ref: "#/components/schemas/WaitResult"}
        "202":
          description: The timeout expired first, or the node has no quorum
          headers: *headers
          content:
            application/json:
              schema: {$ref: "#/components/schemas/WaitResult"}
