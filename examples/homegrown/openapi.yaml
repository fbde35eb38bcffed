openapi: 3.1.0
info: { title: orders, version: '1' }
paths:
  /orders:
    post:
      parameters:
        - { name: Idempotency-Key, in: header, schema: { type: string } }
      requestBody:
        content:
          application/json:
            schema:
              type: object
              required: [customer, cents]
              properties:
                customer: { type: string }
                cents: { type: integer, minimum: 1 }
