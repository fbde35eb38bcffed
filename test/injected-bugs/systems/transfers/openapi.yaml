openapi: 3.1.0
info: { title: transfers, version: '1' }
paths:
  /transfers:
    post:
      requestBody:
        content:
          application/json:
            schema:
              type: object
              required: [from, to]
              properties:
                from: { type: string }
                to: { type: string }
