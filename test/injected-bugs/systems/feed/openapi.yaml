openapi: 3.1.0
info: { title: feed, version: '1' }
paths:
  /entries:
    post:
      requestBody:
        content:
          application/json:
            schema:
              type: object
              required: [id]
              properties:
                id: { type: string }
