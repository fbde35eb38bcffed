openapi: 3.1.0
info: { title: payouts, version: '1' }
paths:
  /payouts:
    post:
      requestBody:
        content:
          application/json:
            schema:
              type: object
              required: [id, account]
              properties:
                id: { type: string }
                account: { type: string }
