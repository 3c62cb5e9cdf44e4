openapi: 3.0.3
info:
  title: limitd
  version: '1'
  description: >-
    Any node accepts any call. Costs default to 1. A denial is 429 (rate), 402 (quota), 403 (ban) or 503
    (budget or overload). See docs/http.md.
servers:
  - url: http://127.0.0.1:8381
security: [{basic: []}, {bearer: []}, {}]

paths:
  /v1/take:
    post:
      operationId: take
      summary: Charge or reserve one limit, or several atomically
      parameters:
        - {$ref: '#/components/parameters/idempotencyKey'}
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Take'}}}
      responses:
        '200': {$ref: '#/components/responses/Allowed'}
        '402': {$ref: '#/components/responses/Denied'}
        '429': {$ref: '#/components/responses/Denied'}
        '503': {$ref: '#/components/responses/Denied'}
        default: {$ref: '#/components/responses/Failed'}
  /v1/lease:
    post:
      operationId: lease
      summary: Charge a batch of units to spend from memory
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Lease'}}}
      responses:
        '200': {$ref: '#/components/responses/Allowed'}
        '429': {$ref: '#/components/responses/Denied'}
        default: {$ref: '#/components/responses/Failed'}
  /v1/drain:
    post:
      operationId: drain
      summary: Lower what is left of a limit, or pause it
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Drain'}}}
      responses:
        '200': {$ref: '#/components/responses/Allowed'}
        default: {$ref: '#/components/responses/Failed'}
  /v1/refund:
    post:
      operationId: refund
      summary: Return units to a limit
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Refund'}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Refunded'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/reset:
    post:
      operationId: resetKey
      summary: Remove all limits of a key
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Key'}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Reset'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/check/{policy}:
    post:
      operationId: check
      summary: Decide a call under a policy
      parameters:
        - {$ref: '#/components/parameters/idempotencyKey'}
        - {$ref: '#/components/parameters/policy'}
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Check'}}}
      responses:
        '200': {$ref: '#/components/responses/Allowed'}
        '402': {$ref: '#/components/responses/Denied'}
        '403': {$ref: '#/components/responses/Denied'}
        '429': {$ref: '#/components/responses/Denied'}
        '503': {$ref: '#/components/responses/Denied'}
        default: {$ref: '#/components/responses/Failed'}
  /v1/check/{policy}/refund:
    post:
      operationId: refundCheck
      summary: Undo a check, given its body with its id or its hold
      parameters:
        - {$ref: '#/components/parameters/policy'}
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Check'}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/CheckRefunded'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/holds/{hold}/commit:
    post:
      operationId: commit
      summary: End a hold and charge its actual cost
      parameters:
        - {$ref: '#/components/parameters/hold'}
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Commit'}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Committed'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/holds/{hold}/cancel:
    post:
      operationId: cancel
      summary: End a hold without a charge
      parameters:
        - {$ref: '#/components/parameters/hold'}
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Cancel'}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Cancelled'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/holds/{hold}/renew:
    post:
      operationId: renew
      summary: Make a hold expire ttl from now
      parameters:
        - {$ref: '#/components/parameters/hold'}
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Renew'}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Renewed'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/policies:
    get:
      operationId: listPolicies
      summary: List the policies that the user may use
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Policies'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/policies/document:
    get:
      operationId: getDocument
      summary: Read the current or an earlier document
      parameters:
        - {name: version, in: query, schema: {type: integer, format: int64}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Document'}}}
        default: {$ref: '#/components/responses/Failed'}
    put:
      operationId: putDocument
      summary: Replace the policy document
      parameters:
        - {name: if_version, in: query, schema: {type: integer, format: int64}}
        - {name: message, in: query, schema: {type: string, maxLength: 500}}
      requestBody:
        content: {application/toml: {schema: {type: string}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Review'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/policies/review:
    post:
      operationId: review
      summary: Show the warnings that a document or a rollback would cause
      parameters:
        - {name: version, in: query, description: "Instead of a body, the version to roll back to.", schema: {type: integer, format: int64}}
      requestBody:
        content: {application/toml: {schema: {type: string}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Review'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/policies/history:
    get:
      operationId: history
      summary: List the stored versions, newest first
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/History'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/policies/rollback:
    post:
      operationId: rollback
      summary: Apply an earlier document as a new version
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Version'}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Review'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/policies/{policy}/explain:
    post:
      operationId: explain
      summary: Show how each rule treats a call
      parameters:
        - {$ref: '#/components/parameters/policy'}
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Explain'}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Explanation'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/policies/{policy}/reset:
    post:
      operationId: resetCaller
      summary: Clear one caller's counters and blocks
      parameters:
        - {$ref: '#/components/parameters/policy'}
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Caller'}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Reset'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/policies/{policy}/overrides:
    get:
      operationId: listOverrides
      summary: List a page of overrides
      parameters:
        - {$ref: '#/components/parameters/policy'}
        - {name: cursor, in: query, schema: {type: string}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Overrides'}}}
        default: {$ref: '#/components/responses/Failed'}
    post:
      operationId: setOverride
      summary: Replace a rule's limits for one caller
      parameters:
        - {$ref: '#/components/parameters/policy'}
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/NewOverride'}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/OverrideSet'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/policies/{policy}/overrides/delete:
    post:
      operationId: deleteOverride
      summary: Delete an override
      parameters:
        - {$ref: '#/components/parameters/policy'}
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Caller'}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Deleted'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/overrides:
    get:
      operationId: listAllOverrides
      summary: List a page of the overrides of all policies
      parameters:
        - {name: cursor, in: query, schema: {type: string}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Overrides'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/bans:
    get:
      operationId: listBans
      summary: List a page of bans
      parameters:
        - {name: policy, in: query, schema: {type: string}}
        - {name: cursor, in: query, schema: {type: string}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Bans'}}}
        default: {$ref: '#/components/responses/Failed'}
    post:
      operationId: ban
      summary: Deny every check that carries a value
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/NewBan'}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Banned'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/bans/delete:
    post:
      operationId: unban
      summary: Remove a ban
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Unban'}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Deleted'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/policies/{policy}/credits:
    post:
      operationId: addCredit
      summary: Grant credits, once for each ID
      parameters:
        - {$ref: '#/components/parameters/policy'}
        - {$ref: '#/components/parameters/idempotencyKey'}
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/NewCredit'}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Grant'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/policies/{policy}/credits/list:
    post:
      operationId: listCredits
      summary: List a caller's grants in the order in which they are spent
      parameters:
        - {$ref: '#/components/parameters/policy'}
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/CreditQuery'}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Credits'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/policies/{policy}/credits/revoke:
    post:
      operationId: revokeCredit
      summary: Take back what is left of a grant
      parameters:
        - {$ref: '#/components/parameters/policy'}
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/ByID'}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Revoked'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/policies/{policy}/usage:
    post:
      operationId: usage
      summary: List a page of usage
      parameters:
        - {$ref: '#/components/parameters/policy'}
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/UsageQuery'}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/UsagePage'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/policies/{policy}/adjust:
    post:
      operationId: adjust
      summary: Add units to a caller's total or take them off, once for each ID
      parameters:
        - {$ref: '#/components/parameters/policy'}
        - {$ref: '#/components/parameters/idempotencyKey'}
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Adjust'}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Adjusted'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/policies/{policy}/purge:
    post:
      operationId: purge
      summary: Count or delete what is stored about a caller, a rule or a policy
      parameters:
        - {$ref: '#/components/parameters/policy'}
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Purge'}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Purged'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/policies/{policy}/holds/list:
    post:
      operationId: holdsOfRule
      summary: List a page of a caller's live holds
      parameters:
        - {$ref: '#/components/parameters/policy'}
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/RuleHoldQuery'}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Holds'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/policies/{policy}/holds/cancel:
    post:
      operationId: cancelHoldOfRule
      summary: Cancel a listed hold of any user
      parameters:
        - {$ref: '#/components/parameters/policy'}
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/ByID'}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Cancelled'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/holds/list:
    post:
      operationId: holdsOfKey
      summary: List a page of a plain key's live holds
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/KeyHoldQuery'}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Holds'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/holds/cancel:
    post:
      operationId: cancelHoldOfKey
      summary: Cancel a listed hold of any user on a plain key
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/KeyHold'}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Cancelled'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/lookup:
    post:
      operationId: lookUp
      summary: Find a caller in all policies
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Who'}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Lookup'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/events:
    post:
      operationId: events
      summary: Read the event feed, or wait for an event
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/EventQuery'}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Events'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/signals/{signal}:
    post:
      operationId: signal
      summary: Report the health of a protected service
      parameters:
        - {$ref: '#/components/parameters/signal'}
      requestBody:
        content: {application/json: {schema: {$ref: '#/components/schemas/Signal'}}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Empty'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/top:
    get:
      operationId: top
      summary: List the most-denied keys of the cluster
      parameters:
        - {name: policy, in: query, schema: {type: string}}
        - {name: count, in: query, schema: {type: integer, minimum: 1, maximum: 500, default: 10}}
        - {name: db, in: query, schema: {$ref: '#/components/schemas/Database'}}
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Top'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/budgets:
    get:
      operationId: budgets
      summary: List the shared budgets
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Budgets'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/cluster:
    get:
      operationId: cluster
      summary: Show this node's view of the cluster
      responses:
        '200':
          description: OK
          content: {application/json: {schema: {$ref: '#/components/schemas/Cluster'}}}
        default: {$ref: '#/components/responses/Failed'}
  /v1/auth/{policy}:
    get:
      operationId: forwardAuth
      summary: Decide a request for a proxy
      security: [{proxy: []}, {}]
      parameters:
        - {$ref: '#/components/parameters/policy'}
        - {$ref: '#/components/parameters/for'}
        - {$ref: '#/components/parameters/method'}
        - {$ref: '#/components/parameters/host'}
        - {$ref: '#/components/parameters/uri'}
      responses:
        '200': {$ref: '#/components/responses/Passed'}
        '402': {$ref: '#/components/responses/Denied'}
        '403': {$ref: '#/components/responses/Denied'}
        '429': {$ref: '#/components/responses/Denied'}
        '503': {$ref: '#/components/responses/Denied'}
        default: {$ref: '#/components/responses/Failed'}
  /v1/auth/{policy}/once:
    get:
      operationId: forwardAuthOnce
      summary: Decide a request for a proxy, once for each request ID
      security: [{proxy: []}, {}]
      parameters:
        - {$ref: '#/components/parameters/policy'}
        - {$ref: '#/components/parameters/for'}
        - {$ref: '#/components/parameters/method'}
        - {$ref: '#/components/parameters/host'}
        - {$ref: '#/components/parameters/uri'}
        - {$ref: '#/components/parameters/requestID'}
      responses:
        '200': {$ref: '#/components/responses/Passed'}
        '402': {$ref: '#/components/responses/Denied'}
        '403': {$ref: '#/components/responses/Denied'}
        '429': {$ref: '#/components/responses/Denied'}
        '503': {$ref: '#/components/responses/Denied'}
        default: {$ref: '#/components/responses/Failed'}
  /v1/auth/{policy}/nginx:
    get:
      operationId: forwardAuthNginx
      summary: Decide a request for nginx
      security: [{proxy: []}, {}]
      parameters:
        - {$ref: '#/components/parameters/policy'}
        - {$ref: '#/components/parameters/for'}
        - {$ref: '#/components/parameters/method'}
        - {$ref: '#/components/parameters/host'}
        - {$ref: '#/components/parameters/uri'}
      responses:
        '200': {$ref: '#/components/responses/Passed'}
        '403': {$ref: '#/components/responses/Refused'}
  /v1/auth/{policy}/nginx/once:
    get:
      operationId: forwardAuthNginxOnce
      summary: Decide a request for nginx, once for each request ID
      security: [{proxy: []}, {}]
      parameters:
        - {$ref: '#/components/parameters/policy'}
        - {$ref: '#/components/parameters/for'}
        - {$ref: '#/components/parameters/method'}
        - {$ref: '#/components/parameters/host'}
        - {$ref: '#/components/parameters/uri'}
        - {$ref: '#/components/parameters/requestID'}
      responses:
        '200': {$ref: '#/components/responses/Passed'}
        '403': {$ref: '#/components/responses/Refused'}
  /v1/auth/{policy}/ingress-nginx:
    get:
      operationId: forwardAuthIngress
      summary: Decide a request for ingress-nginx
      security: [{proxy: []}, {}]
      parameters:
        - {$ref: '#/components/parameters/policy'}
        - {$ref: '#/components/parameters/for'}
        - {name: X-Original-Method, in: header, required: true, schema: {type: string}}
        - {name: X-Original-URL, in: header, required: true, schema: {type: string}}
      responses:
        '200': {$ref: '#/components/responses/Passed'}
        '403': {$ref: '#/components/responses/Refused'}
  /v1/auth/{policy}/envoy/{path}:
    get:
      operationId: forwardAuthEnvoy
      summary: Decide a request for Envoy's ext_authz, which keeps its method, host, path and query
      security: [{proxy: []}, {}]
      parameters:
        - {$ref: '#/components/parameters/policy'}
        - {name: path, in: path, required: true, description: May be empty or contain slashes., schema: {type: string}}
        - {$ref: '#/components/parameters/for'}
      responses:
        '200': {$ref: '#/components/responses/Passed'}
        '402': {$ref: '#/components/responses/Denied'}
        '403': {$ref: '#/components/responses/Denied'}
        '429': {$ref: '#/components/responses/Denied'}
        default: {$ref: '#/components/responses/Failed'}

components:
  securitySchemes:
    basic: {type: http, scheme: basic}
    bearer: {type: http, scheme: bearer, description: "user:password, or the default user's password."}
    proxy: {type: apiKey, in: header, name: Limitd-Authorization, description: Basic or Bearer credentials.}

  parameters:
    policy: {name: policy, in: path, required: true, schema: {type: string}}
    hold: {name: hold, in: path, required: true, schema: {type: string}}
    signal: {name: signal, in: path, required: true, schema: {type: string}}
    idempotencyKey: {name: Idempotency-Key, in: header, description: The same as id., schema: {type: string}}
    for: {name: X-Forwarded-For, in: header, required: true, schema: {type: string}}
    method: {name: X-Forwarded-Method, in: header, required: true, schema: {type: string}}
    host: {name: X-Forwarded-Host, in: header, schema: {type: string}}
    uri: {name: X-Forwarded-Uri, in: header, required: true, schema: {type: string}}
    requestID: {name: Limitd-Request-Id, in: header, required: true, schema: {type: string}}

  responses:
    Passed:
      description: Admitted
      headers:
        Limitd-Flags: {description: "The flag rules that would have denied the request, separated by commas.", schema: {type: string}}
    Allowed:
      description: Admitted
      headers:
        Cache-Control: {required: true, schema: {type: string, enum: [no-store]}}
        RateLimit: {schema: {type: string}}
        RateLimit-Policy: {schema: {type: string}}
        Limitd-Leader: {description: Whether this node leads., schema: {type: boolean}}
      content: {application/json: {schema: {$ref: '#/components/schemas/Decision'}}}
    Denied:
      description: Denied or, with a code such as clusterdown or forbidden, not decided
      headers:
        Cache-Control: {required: true, schema: {type: string, enum: [no-store]}}
        RateLimit: {schema: {type: string}}
        RateLimit-Policy: {schema: {type: string}}
        Retry-After: {schema: {type: integer, minimum: 1}}
        Limitd-Leader: {description: Whether this node leads., schema: {type: boolean}}
      content: {application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}}
    Failed:
      description: An error, such as 400, 401, 403, 404, 409, 413 or 503
      content: {application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}}
    Refused:
      description: Any denial or error, without a body
      headers:
        Cache-Control: {required: true, schema: {type: string, enum: [no-store]}}
        RateLimit: {schema: {type: string}}
        RateLimit-Policy: {schema: {type: string}}
        Retry-After: {schema: {type: integer, minimum: 1}}
        Limitd-Status: {required: true, schema: {type: integer}}
        Limitd-Error: {schema: {type: string}}

  schemas:
    Duration: {type: string, example: 30s, description: "A number and a unit: ms, s, m, h, d or w."}
    Cost: {type: integer, format: int64, minimum: 0}
    Token: {type: string, minLength: 1, maxLength: 128}
    Database: {type: integer, minimum: 0, maximum: 15, default: 0}
    Attributes:
      type: object
      description: Values are literal. Null and the empty string count as absent.
      maxProperties: 64
      additionalProperties:
        nullable: true
        oneOf: [{type: string, maxLength: 4096, nullable: true}, {type: number}, {type: boolean}]
    KeyLimit:
      type: object
      additionalProperties: false
      required: [limit]
      properties:
        key: {type: string}
        limit: {type: string, example: 100/1m}
        cost: {$ref: '#/components/schemas/Cost'}
    Take:
      type: object
      additionalProperties: false
      properties:
        key: {type: string}
        limit: {type: string, example: 100/1m}
        cost: {$ref: '#/components/schemas/Cost'}
        limits: {type: array, minItems: 1, maxItems: 32, items: {$ref: '#/components/schemas/KeyLimit'}}
        force: {type: boolean, description: "Record the cost even past the limit."}
        db: {$ref: '#/components/schemas/Database'}
        peek: {type: boolean, description: "Decide without charging."}
        id: {$ref: '#/components/schemas/Token'}
        new_id: {type: boolean, description: "The id has never been sent, so any node may deny the call."}
        id_ttl: {$ref: '#/components/schemas/Duration'}
        hold: {$ref: '#/components/schemas/Token'}
        ttl: {$ref: '#/components/schemas/Duration'}
        wait: {$ref: '#/components/schemas/Duration'}
    Check:
      type: object
      additionalProperties: false
      properties:
        attributes: {$ref: '#/components/schemas/Attributes'}
        cost: {$ref: '#/components/schemas/Cost'}
        peek: {type: boolean, description: "Decide without charging."}
        id: {$ref: '#/components/schemas/Token'}
        new_id: {type: boolean, description: "The id has never been sent, so any node may deny the call."}
        id_ttl: {$ref: '#/components/schemas/Duration'}
        hold: {$ref: '#/components/schemas/Token'}
        ttl: {$ref: '#/components/schemas/Duration'}
        wait: {$ref: '#/components/schemas/Duration'}
    Usage:
      type: object
      additionalProperties: false
      required: [limit, remaining, retry_after_ms, reset_after_ms, delay_ms]
      properties:
        limit: {type: integer, format: int64, description: "-1 if no limit applies."}
        remaining: {type: integer, format: int64}
        retry_after_ms: {type: integer, format: int64, description: "-1 if the call can never pass."}
        reset_after_ms: {type: integer, format: int64}
        delay_ms: {type: integer, format: int64, description: "How long to wait before acting, under a leaky limit."}
    Decision:
      type: object
      additionalProperties: false
      required: [allowed, limit, remaining, retry_after_ms, reset_after_ms, delay_ms, at_ms, reason, flags]
      properties:
        allowed: {type: boolean}
        limit: {type: integer, format: int64, description: "-1 if no limit applies."}
        remaining: {type: integer, format: int64}
        retry_after_ms: {type: integer, format: int64, description: "-1 if the call can never pass."}
        reset_after_ms: {type: integer, format: int64}
        delay_ms: {type: integer, format: int64, description: "How long to wait before acting, under a leaky limit."}
        at_ms: {type: integer, format: int64}
        reason: {type: string, enum: [ok, exempt, degraded, blocked, rate, quota, budget, overload, banned]}
        flags: {type: array, items: {type: string}}
        policy: {type: string}
        rule: {type: string}
        limits: {type: array, items: {$ref: '#/components/schemas/Usage'}}
        granted: {type: integer, format: int64, description: "Of a lease: the units that were charged."}
        valid_ms: {type: integer, format: int64, description: "Of a lease: how long they may be spent, from when the request was sent."}
    Error:
      type: object
      additionalProperties: false
      required: [code, message]
      properties:
        code: {type: string}
        message: {type: string}
        retry_after: {type: integer, format: int64, description: "Seconds."}
        policy: {type: string}
        scope: {type: string, description: "The denying rule."}
    DocumentError:
      type: object
      additionalProperties: false
      required: [line, message]
      properties:
        line: {type: integer, format: int64}
        key: {type: string}
        message: {type: string}
    Problem:
      type: object
      additionalProperties: false
      required: [title, status, detail, may_have_charged, error]
      properties:
        title: {type: string}
        status: {type: integer, format: int64}
        detail: {type: string}
        may_have_charged: {type: boolean}
        error: {$ref: '#/components/schemas/Error'}
        type: {type: string}
        violated-policies: {type: array, items: {type: string}}
        problems: {type: array, items: {$ref: '#/components/schemas/DocumentError'}}
        allowed: {type: boolean}
        limit: {type: integer, format: int64, description: "-1 if no limit applies."}
        remaining: {type: integer, format: int64}
        retry_after_ms: {type: integer, format: int64, description: "-1 if the call can never pass."}
        reset_after_ms: {type: integer, format: int64}
        delay_ms: {type: integer, format: int64, description: "How long to wait before acting, under a leaky limit."}
        at_ms: {type: integer, format: int64}
        reason: {type: string, enum: [ok, exempt, degraded, blocked, rate, quota, budget, overload, banned]}
        flags: {type: array, items: {type: string}}
        policy: {type: string}
        rule: {type: string}
        limits: {type: array, items: {$ref: '#/components/schemas/Usage'}}
        denied_by: {type: integer, format: int64, description: "An index into limits."}
    LimitState:
      type: object
      additionalProperties: false
      required: [limit, capacity, remaining, held, reset_after_ms]
      properties:
        limit: {type: string}
        capacity: {type: integer, format: int64}
        remaining: {type: integer, format: int64}
        held: {type: integer, format: int64}
        reset_after_ms: {type: integer, format: int64}
    Budget:
      type: object
      additionalProperties: false
      required: [budget, policies, limit, capacity, remaining, held, reset_after_ms]
      properties:
        budget: {type: string}
        policies: {type: array, items: {type: string}}
        limit: {type: string}
        capacity: {type: integer, format: int64}
        remaining: {type: integer, format: int64}
        held: {type: integer, format: int64}
        reset_after_ms: {type: integer, format: int64}
    RuleState:
      type: object
      additionalProperties: false
      required: [rule, mode, result, reason, key, cost, retry_after_ms, limits, notes]
      properties:
        rule: {type: string}
        mode: {type: string}
        result: {type: string, enum: [allow, deny, skip]}
        reason: {type: string}
        key: {type: string}
        cost: {type: integer, format: int64}
        retry_after_ms: {type: integer, format: int64}
        limits: {type: array, items: {$ref: '#/components/schemas/LimitState'}}
        notes: {type: array, items: {type: string}}
    StoredVersion:
      type: object
      additionalProperties: false
      required: [version, time, user, sha256, bytes]
      properties:
        version: {type: integer, format: int64}
        time: {type: string, format: date-time}
        user: {type: string}
        sha256: {type: string}
        bytes: {type: integer, format: int64}
        rollback_of: {type: integer, format: int64}
        message: {type: string}
    Override:
      type: object
      additionalProperties: false
      required: [policy, rule, key, limits, expires_in_ms, user, note]
      properties:
        policy: {type: string}
        user: {type: string}
        note: {type: string}
        rule: {type: string}
        key: {type: string}
        limits: {type: array, items: {type: string}}
        expires_in_ms: {type: integer, format: int64, description: "-1 if it never expires."}
    DeniedKey:
      type: object
      additionalProperties: false
      required: [key, denied, policy, rule, mode]
      properties:
        key: {type: string}
        denied: {type: integer, format: int64}
        policy: {type: string}
        rule: {type: string}
        mode: {type: string}
    Node:
      type: object
      additionalProperties: false
      required: [id, role, resp, peer, contact_ms, applied, version]
      properties:
        id: {type: string}
        role: {type: string}
        resp: {type: string}
        peer: {type: string}
        contact_ms: {type: integer, format: int64}
        applied: {type: integer, format: int64}
        version: {type: string}
    Version:
      type: object
      additionalProperties: false
      required: [version]
      properties:
        version: {type: integer, format: int64}
    Review:
      type: object
      additionalProperties: false
      required: [version]
      properties:
        version: {type: integer, format: int64, description: "The version that is in force."}
        warnings: {type: array, items: {$ref: '#/components/schemas/Warning'}}
    Warning:
      type: object
      additionalProperties: false
      required: [type, message]
      properties:
        type: {type: string, enum: [document, policies, overrides, bans, credits, totals, periods, incomplete]}
        message: {type: string}
    Empty:
      type: object
      additionalProperties: false
    Caller:
      type: object
      additionalProperties: false
      properties:
        rule: {type: string}
        attributes: {$ref: '#/components/schemas/Attributes'}
        key: {$ref: '#/components/schemas/PrintedKey'}
        note: {$ref: '#/components/schemas/Note'}
    Reset:
      type: object
      additionalProperties: false
      required: [reset]
      properties:
        reset: {type: integer, format: int64}
    Lease:
      type: object
      additionalProperties: false
      required: [key, limit, max]
      properties:
        key: {type: string, minLength: 1}
        limit: {type: string, example: 10000/1s}
        max: {type: integer, format: int64, minimum: 1}
        min: {type: integer, format: int64, minimum: 1, default: 1}
        id: {$ref: '#/components/schemas/Token'}
        ttl: {$ref: '#/components/schemas/Duration'}
        db: {$ref: '#/components/schemas/Database'}
    Drain:
      type: object
      additionalProperties: false
      required: [key, limit]
      properties:
        key: {type: string}
        limit: {type: string, example: 50/1s}
        to: {description: The most units to leave., type: integer, format: int64, minimum: 0, default: 0}
        for: {description: Admit nothing for this long. Only for gcra and token., type: string, example: 3s}
        db: {$ref: '#/components/schemas/Database'}
    Refund:
      type: object
      additionalProperties: false
      required: [key, limit]
      properties:
        key: {type: string}
        limit: {type: string, example: 100/1m}
        cost: {$ref: '#/components/schemas/Cost'}
        id: {$ref: '#/components/schemas/Token'}
        db: {$ref: '#/components/schemas/Database'}
    Refunded:
      type: object
      additionalProperties: false
      required: [refunded]
      properties:
        refunded: {type: integer, format: int64}
    Key:
      type: object
      additionalProperties: false
      required: [key]
      properties:
        key: {type: string}
        db: {$ref: '#/components/schemas/Database'}
    Commit:
      type: object
      additionalProperties: false
      properties:
        cost: {$ref: '#/components/schemas/Cost'}
        costs: {type: array, items: {$ref: '#/components/schemas/Cost'}}
        attributes: {type: object, additionalProperties: {$ref: '#/components/schemas/Cost'}}
        outcome: {type: string, enum: [ok, fail]}
    Committed:
      type: object
      additionalProperties: false
      required: [committed]
      properties:
        committed: {type: boolean}
    Cancelled:
      type: object
      additionalProperties: false
      required: [cancelled]
      properties:
        cancelled: {type: boolean}
    Cancel:
      type: object
      additionalProperties: false
      properties:
        abandon: {type: boolean, description: 'Use up an unknown name, so that a reserve which arrives later is refused.'}
    Renew:
      type: object
      additionalProperties: false
      required: [ttl]
      properties:
        ttl: {$ref: '#/components/schemas/Duration'}
    Renewed:
      type: object
      additionalProperties: false
      required: [renewed]
      properties:
        renewed: {type: boolean}
    Policies:
      type: object
      additionalProperties: false
      required: [policies]
      properties:
        policies: {type: array, items: {type: string}}
    Document:
      type: object
      additionalProperties: false
      required: [version, document]
      properties:
        version: {type: integer, format: int64, description: "0 if there is none."}
        document: {type: string}
    History:
      type: object
      additionalProperties: false
      required: [versions]
      properties:
        versions: {type: array, items: {$ref: '#/components/schemas/StoredVersion'}}
    Explain:
      type: object
      additionalProperties: false
      properties:
        attributes: {$ref: '#/components/schemas/Attributes'}
        key: {$ref: '#/components/schemas/PrintedKey'}
        cost: {$ref: '#/components/schemas/Cost'}
    Explanation:
      type: object
      additionalProperties: false
      required: [rules]
      properties:
        rules: {type: array, items: {$ref: '#/components/schemas/RuleState'}}
    Overrides:
      type: object
      additionalProperties: false
      required: [overrides, cursor]
      properties:
        overrides: {type: array, items: {$ref: '#/components/schemas/Override'}}
        cursor: {type: string, description: "0 after the last page."}
    NewOverride:
      type: object
      additionalProperties: false
      required: [rule, limits, ttl]
      properties:
        rule: {type: string}
        attributes: {$ref: '#/components/schemas/Attributes'}
        key: {$ref: '#/components/schemas/PrintedKey'}
        limits: {type: array, items: {type: string}, description: "Limits, or only unlimited."}
        ttl: {$ref: '#/components/schemas/Lifetime'}
        note: {$ref: '#/components/schemas/Note'}
    PrintedKey:
      type: string
      description: Instead of attributes, a key as limitd prints it.
      example: ip.net=192.0.2.0/24
    OverrideSet:
      type: object
      additionalProperties: false
      properties:
        warning: {type: string, description: "Why the override has no effect at present, or which limits it drops."}
    Deleted:
      type: object
      additionalProperties: false
      required: [deleted]
      properties:
        deleted: {type: integer, format: int64}
    Signal:
      type: object
      additionalProperties: false
      properties:
        p99_ms: {type: number, minimum: 0}
        errors: {type: number, minimum: 0}
        load: {type: number, minimum: 0}
    Top:
      type: object
      additionalProperties: false
      required: [keys, unreachable]
      properties:
        keys: {type: array, items: {$ref: '#/components/schemas/DeniedKey'}}
        unreachable: {type: array, items: {type: string}}
    Budgets:
      type: object
      additionalProperties: false
      required: [budgets]
      properties:
        budgets: {type: array, items: {$ref: '#/components/schemas/Budget'}}
    Cluster:
      type: object
      additionalProperties: false
      required: [id, role, leader, cluster_id, term, voters, ready, nodes]
      properties:
        id: {type: string}
        role: {type: string}
        leader: {type: string}
        cluster_id: {type: string}
        term: {type: integer, format: int64}
        voters: {type: integer, format: int64}
        ready: {type: boolean}
        nodes: {type: array, items: {$ref: '#/components/schemas/Node'}}
    Note: {type: string, maxLength: 256, description: "Recorded in the event. At most 256 bytes."}
    Lifetime: {type: string, example: 30d, description: "A duration, or forever, which is the default for bans and credits."}
    Cursor: {type: string, description: "0 before the first page and after the last."}
    Who:
      type: object
      additionalProperties: false
      properties:
        attributes: {$ref: '#/components/schemas/Attributes'}
        key: {$ref: '#/components/schemas/PrintedKey'}
    NewBan:
      type: object
      additionalProperties: false
      required: [policy]
      properties:
        policy: {type: string, description: "A name, or * for all policies."}
        attributes: {$ref: '#/components/schemas/Attributes'}
        key: {$ref: '#/components/schemas/PrintedKey'}
        ttl: {$ref: '#/components/schemas/Lifetime'}
        note: {$ref: '#/components/schemas/Note'}
    Unban:
      type: object
      additionalProperties: false
      required: [policy]
      properties:
        policy: {type: string, description: "A name, or * for all policies."}
        attributes: {$ref: '#/components/schemas/Attributes'}
        key: {$ref: '#/components/schemas/PrintedKey'}
        note: {$ref: '#/components/schemas/Note'}
    Ban:
      type: object
      additionalProperties: false
      required: [policy, key, expires_in_ms, time, user, note]
      properties:
        policy: {type: string, description: "A name, or * for all policies."}
        key: {type: string}
        expires_in_ms: {type: integer, format: int64, description: "-1 if it never expires."}
        time: {type: string, format: date-time}
        user: {type: string}
        note: {type: string}
    Banned:
      type: object
      additionalProperties: false
      required: [bans]
      properties:
        warning: {type: string, description: "How the value was read, if it looks like a pattern or a hash."}
        bans: {type: array, items: {$ref: '#/components/schemas/Ban'}}
    Bans:
      type: object
      additionalProperties: false
      required: [bans, cursor]
      properties:
        bans: {type: array, items: {$ref: '#/components/schemas/Ban'}}
        cursor: {$ref: '#/components/schemas/Cursor'}
    NewCredit:
      type: object
      additionalProperties: false
      required: [rule, units]
      properties:
        rule: {type: string}
        attributes: {$ref: '#/components/schemas/Attributes'}
        key: {$ref: '#/components/schemas/PrintedKey'}
        units: {type: integer, format: int64, minimum: 1}
        ttl: {$ref: '#/components/schemas/Lifetime'}
        id: {$ref: '#/components/schemas/Token'}
        note: {$ref: '#/components/schemas/Note'}
    Credit:
      type: object
      additionalProperties: false
      required: [id, key, units, remaining, expires_in_ms, time, user, note]
      properties:
        id: {type: string}
        key: {type: string}
        units: {type: integer, format: int64}
        remaining: {type: integer, format: int64}
        expires_in_ms: {type: integer, format: int64, description: "-1 if it never expires."}
        time: {type: string, format: date-time}
        user: {type: string}
        note: {type: string}
    Grant:
      type: object
      additionalProperties: false
      required: [id, key, units, remaining, expires_in_ms, time, user, note, granted, warning]
      properties:
        id: {type: string}
        key: {type: string}
        units: {type: integer, format: int64}
        remaining: {type: integer, format: int64}
        expires_in_ms: {type: integer, format: int64, description: "-1 if it never expires."}
        time: {type: string, format: date-time}
        user: {type: string}
        note: {type: string}
        granted: {type: boolean, description: "False if the ID has granted them before."}
        warning: {type: string, description: "Why they may have no effect, or that the grant was revoked."}
    CreditQuery:
      type: object
      additionalProperties: false
      required: [rule]
      properties:
        rule: {type: string}
        attributes: {$ref: '#/components/schemas/Attributes'}
        key: {$ref: '#/components/schemas/PrintedKey'}
    Credits:
      type: object
      additionalProperties: false
      required: [credits]
      properties:
        credits: {type: array, items: {$ref: '#/components/schemas/Credit'}}
    ByID:
      type: object
      additionalProperties: false
      required: [rule, id]
      properties:
        rule: {type: string}
        attributes: {$ref: '#/components/schemas/Attributes'}
        key: {$ref: '#/components/schemas/PrintedKey'}
        id: {type: string}
        note: {$ref: '#/components/schemas/Note'}
    Revoked:
      type: object
      additionalProperties: false
      required: [revoked]
      properties:
        revoked: {type: integer, format: int64, description: "Units."}
    UsageQuery:
      type: object
      additionalProperties: false
      properties:
        rule: {type: string}
        attributes: {$ref: '#/components/schemas/Attributes'}
        key: {$ref: '#/components/schemas/PrintedKey'}
        state: {type: string, enum: [all, blocked, exhausted, credited]}
        over: {type: integer, minimum: 0, maximum: 1000, description: "The least share of the limit, in percent."}
        period: {type: string, description: "current, previous, or a date like 2027-01-31."}
        ended: {type: boolean, description: "Without period, ended_from and ended_before: lists every kept total whose period has ended."}
        ended_from: {type: string, format: date, description: "With ended_before and without period: lists the totals whose period ended on this day or later, in UTC."}
        ended_before: {type: string, format: date, description: "The first day after that range. It must have begun in UTC."}
        cursor: {$ref: '#/components/schemas/Cursor'}
        count: {type: integer, minimum: 1, maximum: 10000, default: 1000, description: "About how many keys to look at."}
    UsageRow:
      type: object
      additionalProperties: false
      required: [policy, rule, key, limit, capacity, used, held, credits, credits_used, period_start, period_end, blocked_until, state]
      properties:
        policy: {type: string}
        rule: {type: string}
        key: {type: string}
        limit: {type: string}
        capacity: {type: integer, format: int64, description: "Without credits; -1 if unlimited."}
        used: {type: integer, format: int64, description: "Including what credits paid for."}
        held: {type: integer, format: int64}
        credits: {type: integer, format: int64, description: "Left."}
        credits_used: {type: integer, format: int64}
        period_start: {type: string, format: date-time, nullable: true}
        period_end: {type: string, format: date-time, nullable: true}
        blocked_until: {type: string, format: date-time, nullable: true}
        state: {type: string, enum: [ok, exhausted, blocked]}
    UsagePage:
      type: object
      additionalProperties: false
      required: [usage, cursor]
      properties:
        usage: {type: array, items: {$ref: '#/components/schemas/UsageRow'}}
        cursor: {$ref: '#/components/schemas/Cursor'}
    CheckRefunded:
      type: object
      additionalProperties: false
      required: [refunded, units, warning]
      properties:
        refunded: {type: boolean, description: "False if the check was refunded before."}
        units: {type: integer, format: int64, description: "The most that one rule got back."}
        warning: {type: string, description: "Why nothing came back."}
    Adjust:
      type: object
      description: No field or attribute may be empty or null, except the note. The key of missing = "shared" is "name=".
      additionalProperties: false
      required: [rule, units]
      properties:
        rule: {type: string}
        attributes: {$ref: '#/components/schemas/Attributes'}
        key: {$ref: '#/components/schemas/PrintedKey'}
        units: {type: integer, format: int64, description: "Negative to take units off."}
        id: {$ref: '#/components/schemas/Token'}
        period: {type: string, format: date, description: "The day of the wrong charge. The default is now."}
        note: {$ref: '#/components/schemas/Note'}
    Adjusted:
      type: object
      additionalProperties: false
      required: [adjusted, id, key, units, totals]
      properties:
        adjusted: {type: boolean, description: "False if the ID has adjusted before."}
        id: {type: string}
        key: {type: string}
        units: {type: integer, format: int64}
        totals: {type: array, items: {$ref: '#/components/schemas/UsageRow'}}
    Purge:
      type: object
      description: No field or attribute may be empty or null, except the note. The key of missing = "shared" is "name=".
      additionalProperties: false
      properties:
        rule: {type: string}
        attributes: {$ref: '#/components/schemas/Attributes'}
        key: {$ref: '#/components/schemas/PrintedKey'}
        before: {type: string, format: date, description: "Only the totals of periods that had ended when this day began, in UTC."}
        confirm: {type: boolean, description: "Without it, nothing is removed."}
        cursor: {$ref: '#/components/schemas/Cursor'}
        note: {$ref: '#/components/schemas/Note'}
    Purged:
      type: object
      description: One step. Repeat the request with its cursor until that is 0, and add up the counts.
      additionalProperties: false
      required: [cursor, removed, counters, totals, grants, credits, overrides, events, budgets, warning]
      properties:
        cursor: {$ref: '#/components/schemas/Cursor'}
        removed: {type: boolean, description: "False if the request was not confirmed."}
        counters: {type: integer, format: int64, description: "Keys with counters."}
        totals: {type: integer, format: int64}
        grants: {type: integer, format: int64}
        credits: {type: integer, format: int64, description: "The unspent units of those grants."}
        overrides: {type: integer, format: int64}
        events: {type: integer, format: int64, description: "Events that lose their key and note."}
        budgets: {type: array, items: {type: string}}
        warning: {type: string, description: "Says that the policy, the rule or an attribute is not in the current document."}
    RuleHoldQuery:
      type: object
      additionalProperties: false
      required: [rule]
      properties:
        rule: {type: string}
        attributes: {$ref: '#/components/schemas/Attributes'}
        key: {$ref: '#/components/schemas/PrintedKey'}
        cursor: {$ref: '#/components/schemas/Cursor'}
    KeyHoldQuery:
      type: object
      additionalProperties: false
      required: [key]
      properties:
        key: {type: string}
        db: {$ref: '#/components/schemas/Database'}
        cursor: {$ref: '#/components/schemas/Cursor'}
    KeyHold:
      type: object
      additionalProperties: false
      required: [key, id]
      properties:
        key: {type: string}
        db: {$ref: '#/components/schemas/Database'}
        id: {type: string}
        note: {$ref: '#/components/schemas/Note'}
    LiveHold:
      type: object
      additionalProperties: false
      required: [id, name, user, units, expires_in_ms]
      properties:
        id: {type: string}
        name: {type: string}
        user: {type: string}
        units: {type: integer, format: int64}
        expires_in_ms: {type: integer, format: int64}
    Holds:
      type: object
      additionalProperties: false
      required: [holds, cursor]
      properties:
        holds: {type: array, items: {$ref: '#/components/schemas/LiveHold'}}
        cursor: {$ref: '#/components/schemas/Cursor'}
    CallerRule:
      type: object
      additionalProperties: false
      required: [policy, rule, key, limits, takes_credits]
      properties:
        policy: {type: string}
        rule: {type: string}
        key: {type: string}
        limits: {type: array, items: {type: string}}
        takes_credits: {type: boolean}
    Lookup:
      type: object
      additionalProperties: false
      required: [bans, overrides, usage, rules]
      properties:
        bans: {type: array, items: {$ref: '#/components/schemas/Ban'}}
        overrides: {type: array, items: {$ref: '#/components/schemas/Override'}}
        usage: {type: array, items: {$ref: '#/components/schemas/UsageRow'}}
        rules: {type: array, items: {$ref: '#/components/schemas/CallerRule'}}
    EventQuery:
      type: object
      additionalProperties: false
      properties:
        policy: {type: string}
        attributes: {$ref: '#/components/schemas/Attributes'}
        key: {$ref: '#/components/schemas/PrintedKey'}
        after: {type: integer, format: int64, description: "The last ID that the reader has."}
        since: {$ref: '#/components/schemas/Duration'}
        count: {type: integer, minimum: 1, maximum: 1000, default: 100}
        last: {type: boolean, description: "Return the newest events, not the oldest."}
        wait: {$ref: '#/components/schemas/Duration'}
    Event:
      type: object
      additionalProperties: false
      required: [id, time, type, policy, rule, key, value, detail, user, note]
      properties:
        id: {type: integer, format: int64}
        time: {type: string, format: date-time}
        type: {type: string}
        policy: {type: string}
        rule: {type: string}
        key: {type: string}
        value: {type: integer, format: int64}
        detail: {type: string}
        user: {type: string}
        note: {type: string}
    Events:
      type: object
      additionalProperties: false
      required: [events, next, more, missed]
      properties:
        events: {type: array, items: {$ref: '#/components/schemas/Event'}}
        next: {type: integer, format: int64, description: "The ID to continue after."}
        more: {type: boolean}
        missed: {type: array, items: {type: string}, description: "The classes that have dropped events since the reader's ID."}
