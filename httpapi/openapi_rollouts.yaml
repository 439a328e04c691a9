parameters:
  - {$ref: "#/components/parameters/ID"}
post:
  operationId: {action}Rollout
  tags: [rollouts]
  summary: {summary}
  description: |
    Repeating the action changes nothing. The response is 409 if the rollout has finished in another way, or if a promotion
    finds an unhealthy new backend.
  parameters:
    - {$ref: "#/components/parameters/IfMatch"}
    - {$ref: "#/components/parameters/IdempotencyKey"}
  responses:
    "200":
      description: The rollout
      headers:
        X-Request-Id: {$ref: "#/components/headers/RequestId"}
        X-Lbnode-Index: {$ref: "#/components/headers/Index"}
        X-Lbnode-Node: {$ref: "#/components/headers/Node"}
        X-Lbnode-Leader: {$ref: "#/components/headers/Leader"}
        X-Lbnode-Stale: {$ref: "#/components/headers/Stale"}
        ETag: {$ref: "#/components/headers/ETag"}
      content:
        application/json:
          schema: {$ref: "#/components/schemas/Rollout"}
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
