openapi: 3.1.0
info: { title: redeem, version: '1' }
paths:
  /redemptions:
    post:
      requestBody:
        content:
          application/json:
            schema:
              type: object
              required: [member, points]
              properties:
                member: { type: string }
                points: { type: integer, minimum: 1 }
