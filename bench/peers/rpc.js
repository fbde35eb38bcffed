/**
 * The RPC libraries of the `call` benchmark: oRPC, tRPC and Connect over HTTP/1.1, gRPC over HTTP/2, and NestJS over
 * TCP. oRPC and tRPC validate the request with zod, Connect and gRPC decode it with Protocol Buffers, and NestJS does
 * not validate it.
 */
import { Agent, createServer } from 'node:http'

const KEEP_ALIVE_MS = 60_000
const CONNECTIONS_MAX = 256

/** Each function starts a server that handles requests with `respond`, and returns its port. */
export const rpcServers = (respond) => ({
  async orpc() {
    const { os } = await import('@orpc/server')
    const { RPCHandler } = await import('@orpc/server/node')
    const input = await requestSchema()
    // oRPC's client reserves the procedure name `call`.
    const echo = os.input(input).handler(({ input: payload }) => respond(payload))
    const handler = new RPCHandler({ echo })
    return listen(async (request, response) => {
      const { matched } = await handler.handle(request, response, { prefix: '/rpc', context: {} })
      if (!matched) response.writeHead(404).end()
    })
  },

  async trpc() {
    const { initTRPC } = await import('@trpc/server')
    const { createHTTPHandler } = await import('@trpc/server/adapters/standalone')
    const t = initTRPC.create()
    const input = await requestSchema()
    // tRPC reserves the procedure name `call`.
    const echo = t.procedure.input(input).mutation(({ input: payload }) => respond(payload))
    return listen(createHTTPHandler({ router: t.router({ echo }) }))
  },

  async connect() {
    const { connectNodeAdapter } = await import('@connectrpc/connect-node')
    const echo = await echoDescriptor()
    return listen(
      connectNodeAdapter({ routes: (router) => router.service(echo, { call: respond }) }),
    )
  },

  async 'grpc-js'() {
    const { Server, ServerCredentials } = await import('@grpc/grpc-js')
    const server = new Server()
    server.addService(await echoMethods(), {
      call: ({ request }, callback) => callback(null, respond(request)),
    })
    return new Promise((resolve, reject) => {
      server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, port) =>
        error ? reject(error) : resolve(port),
      )
    })
  },

  async 'nestjs (TCP)'(port) {
    await import('reflect-metadata')
    const { Controller, Module } = await import('@nestjs/common')
    const { NestFactory } = await import('@nestjs/core')
    const { MessagePattern, Payload, Transport } = await import('@nestjs/microservices')
    class Echo {
      call(payload) {
        return respond(payload)
      }
    }
    // oxlint-disable-next-line typescript/no-extraneous-class -- NestJS modules are empty classes.
    class Root {}
    // Node does not support decorator syntax, so the decorators are applied by hand.
    const descriptor = Object.getOwnPropertyDescriptor(Echo.prototype, 'call')
    MessagePattern('call')(Echo.prototype, 'call', descriptor)
    Payload()(Echo.prototype, 'call', 0)
    Controller()(Echo)
    Module({ controllers: [Echo] })(Root)
    const options = { host: '127.0.0.1', port }
    const app = await NestFactory.createMicroservice(Root, {
      transport: Transport.TCP,
      options,
      logger: false,
    })
    await app.listen()
    return port
  },
})

/** Each function connects to a port and returns a function that makes one call. */
export const rpcClients = {
  async orpc(port, payload) {
    const { createORPCClient } = await import('@orpc/client')
    const { RPCLink } = await import('@orpc/client/fetch')
    const link = new RPCLink({ origin: `http://127.0.0.1:${port}`, url: '/rpc' })
    const client = createORPCClient(link)
    return () => client.echo(payload)
  },

  async trpc(port, payload) {
    const { createTRPCClient, httpLink } = await import('@trpc/client')
    const client = createTRPCClient({ links: [httpLink({ url: `http://127.0.0.1:${port}` })] })
    return () => client.echo.mutate(payload)
  },

  async connect(port, payload) {
    const { createClient } = await import('@connectrpc/connect')
    const { createConnectTransport } = await import('@connectrpc/connect-node')
    const agent = new Agent({ keepAlive: true, maxSockets: CONNECTIONS_MAX })
    const transport = createConnectTransport({
      baseUrl: `http://127.0.0.1:${port}`,
      httpVersion: '1.1',
      nodeOptions: { agent },
    })
    const client = createClient(await echoDescriptor(), transport)
    return () => client.call(payload)
  },

  async 'grpc-js'(port, payload) {
    const { credentials, makeGenericClientConstructor } = await import('@grpc/grpc-js')
    const Echo = makeGenericClientConstructor(await echoMethods(), 'Echo')
    const client = new Echo(`127.0.0.1:${port}`, credentials.createInsecure())
    return () =>
      new Promise((resolve, reject) => {
        client.call(payload, (error, response) => (error ? reject(error) : resolve(response)))
      })
  },

  async 'nestjs (TCP)'(port, payload) {
    const { ClientProxyFactory, Transport } = await import('@nestjs/microservices')
    const { firstValueFrom } = await import('rxjs')
    const options = { host: '127.0.0.1', port }
    const client = ClientProxyFactory.create({ transport: Transport.TCP, options })
    await client.connect()
    return () => firstValueFrom(client.send('call', payload))
  },
}

async function requestSchema() {
  const { z } = await import('zod')
  return z.object({ id: z.string(), n: z.int(), items: z.array(z.string()), note: z.string() })
}

/** Builds the service descriptor that the code generator would produce from a `.proto` file. */
async function echoDescriptor() {
  const { create, createFileRegistry } = await import('@bufbuild/protobuf')
  const { FieldDescriptorProto_Label, FieldDescriptorProto_Type, FileDescriptorProtoSchema } =
    await import('@bufbuild/protobuf/wkt')
  const { BOOL, INT32, STRING } = FieldDescriptorProto_Type
  const { OPTIONAL, REPEATED } = FieldDescriptorProto_Label
  const field = (name, number, type, label = OPTIONAL) => ({
    name,
    number,
    type,
    label,
    jsonName: name,
  })
  const file = create(FileDescriptorProtoSchema, {
    name: 'echo.proto',
    package: 'bench',
    syntax: 'proto3',
    messageType: [
      {
        name: 'EchoRequest',
        field: [
          field('id', 1, STRING),
          field('n', 2, INT32),
          field('items', 3, STRING, REPEATED),
          field('note', 4, STRING),
        ],
      },
      {
        name: 'EchoResponse',
        field: [
          field('ok', 1, BOOL),
          field('id', 2, STRING),
          field('n', 3, INT32),
          field('count', 4, INT32),
        ],
      },
    ],
    service: [
      {
        name: 'Echo',
        method: [
          { name: 'Call', inputType: '.bench.EchoRequest', outputType: '.bench.EchoResponse' },
        ],
      },
    ],
  })
  return createFileRegistry(file, () => undefined).getService('bench.Echo')
}

const field = (id, type, rule) => ({ id, type, ...(rule ? { rule } : {}) })

/** Builds the same service definition for grpc-js. */
async function echoMethods() {
  const { fromJSON } = await import('@grpc/proto-loader')
  const EchoRequest = {
    fields: {
      id: field(1, 'string'),
      n: field(2, 'int32'),
      items: field(3, 'string', 'repeated'),
      note: field(4, 'string'),
    },
  }
  const EchoResponse = {
    fields: {
      ok: field(1, 'bool'),
      id: field(2, 'string'),
      n: field(3, 'int32'),
      count: field(4, 'int32'),
    },
  }
  const Echo = { methods: { call: { requestType: 'EchoRequest', responseType: 'EchoResponse' } } }
  const descriptor = { nested: { bench: { nested: { EchoRequest, EchoResponse, Echo } } } }
  return fromJSON(descriptor, { defaults: true })['bench.Echo']
}

async function listen(onRequest) {
  const server = createServer({ keepAliveTimeout: KEEP_ALIVE_MS }, onRequest)
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve))
  return server.address().port
}
