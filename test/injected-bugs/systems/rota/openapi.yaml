openapi: 3.1.0
info: { title: rota, version: '1' }
paths:
  /doctors/{name}/leave:
    post:
      parameters:
        - { name: name, in: path, required: true, schema: { type: string } }
  /doctors/{name}/return:
    post:
      parameters:
        - { name: name, in: path, required: true, schema: { type: string } }
