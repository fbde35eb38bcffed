openapi: 3.1.0
info: { title: checkout, version: '1' }
paths:
  /orders:
    post:
      requestBody:
        content:
          application/json:
            schema:
              type: object
              required: [id, cents]
              properties:
                id: { type: string }
                cents: { type: integer, minimum: 1 }
