/**
 * Imitations of the proxies in front of Supabase and Neon. They follow the source of Supavisor 2.11 and of Neon's
 * proxy in what a client can observe, except for TLS and authentication, which they leave to the server.
 */
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { installTool } from '../../tools/test/install-servers.ts'
import { startPgBouncer } from './pgbouncer.ts'

/** A running proxy. */
export interface HostedProxy extends AsyncDisposable {
  /** Returns the URL that reaches the same database through the proxy. */
  through(url: string): string
  /** If set, it receives what each client sends. The proxy responds with the error that it returns, and closes. */
  intercept: ((sent: string) => ErrorFields | undefined) | undefined
}

/** The fields of an ErrorResponse: the severity, the SQLSTATE and the message. */
export interface ErrorFields {
  readonly S: string
  readonly C: string
  readonly M: string
}

type Startup = Readonly<Record<string, string>>

interface Behavior {
  /** Returns the parameters that reach the server. */
  filterStartup(startup: Startup): Startup
  refuse(startup: Startup, otherClients: number): ErrorFields | undefined
  /** Returns what replaces an error that the server or the pooler behind the proxy has sent. */
  replaceError?(fields: Startup): ErrorFields | undefined
}

/**
 * Supavisor gives its own errors the severity FATAL and the code XX000. Of the settings of the startup, it passes on
 * only the search path, and this imitation not even that.
 * In transaction mode, a real PgBouncer shares the server connections, and prepares named statements on each.
 */
export async function startSupavisor(
  url: string,
  { mode = 'transaction', clientsMax = 200 } = {},
): Promise<HostedProxy> {
  const settings = ['default_pool_size = 100', 'max_client_conn = 1000']
  const pooler =
    mode === 'session'
      ? undefined
      : await startPgBouncer([url], 'transaction', settings, installTool('pgbouncer-trixie'))
  const M = `(EMAXCONN) max client connections reached, limit: ${clientsMax}`
  const behavior: Behavior = {
    filterStartup: (startup) => pick(startup, ['user', 'database']),
    refuse: (_, others) => (others >= clientsMax ? { S: 'FATAL', C: 'XX000', M } : undefined),
    replaceError: ({ S, R, M: reason = '' }) =>
      S === 'FATAL' && R === undefined ? { S, C: 'XX000', M: reason } : undefined,
  }
  return startProxy(pooler?.through(url) ?? url, behavior, pooler)
}

/**
 * Neon's proxy gives each client a session of its own. Of the settings, it passes on only `options`, without the words
 * that name the endpoint. Its own errors have the severity ERROR.
 */
export function startNeonProxy(url: string, { needsEndpoint = false } = {}): Promise<HostedProxy> {
  const ROUTING = /(?:^|\s)(?:endpoint=|project=|neon_\w+:)\S+/g
  return startProxy(url, {
    filterStartup: (startup) => ({
      ...pick(startup, ['user', 'database', 'application_name']),
      options: (startup['options'] ?? '').replaceAll(ROUTING, '').trim(),
    }),
    refuse: ({ options = '' }) =>
      needsEndpoint && !options.includes('endpoint=')
        ? { S: 'ERROR', C: 'XX000', M: 'Endpoint ID is not specified' }
        : undefined,
  })
}

async function startProxy(
  url: string,
  behavior: Behavior,
  behind?: AsyncDisposable,
): Promise<HostedProxy> {
  const clients = new Set<Socket>()
  const server = createServer({ noDelay: true }, (client) => void serve(client))
  async function serve(client: Socket): Promise<void> {
    client.on('error', () => undefined).on('close', () => clients.delete(client))
    const startup = await readStartup(client).catch(() => undefined)
    if (startup === undefined) return void client.destroy()
    const refusal = behavior.refuse(startup, clients.size)
    if (refusal !== undefined) return void client.end(toError(refusal))
    clients.add(client)
    const upstream = connect({ port: Number(new URL(url).port), host: '127.0.0.1', noDelay: true })
    upstream.on('error', () => undefined).on('close', () => client.end())
    client.on('close', () => upstream.destroy())
    upstream.write(toStartup(behavior.filterStartup(startup)))
    client.on('data', (chunk: Buffer) => {
      const sent = chunk.toString('latin1')
      const error = proxy.intercept?.(sent)
      // Holdfast must not recognize the PgBouncer inside the imitation by the names of its statements.
      if (error === undefined)
        return void upstream.write(sent.replace('PGBOUNCER_', 'SUPAVISOR_'), 'latin1')
      client.end(toError(error))
      upstream.destroy()
    })
    relayResponses(upstream, client, behavior)
  }
  await once(server.listen(0, '127.0.0.1'), 'listening')
  // A TCP server's address is an object.
  const port = String((server.address() as AddressInfo).port)
  const proxy: HostedProxy = {
    intercept: undefined,
    through: (direct) => Object.assign(new URL(direct), { port }).href,
    async [Symbol.asyncDispose]() {
      server.close()
      for (const client of clients) client.destroy()
      await behind?.[Symbol.asyncDispose]()
    },
  }
  return proxy
}

/** Replaces the process ID, as both proxies do. */
function relayResponses(upstream: Socket, client: Socket, behavior: Behavior): void {
  let rest = Buffer.alloc(0)
  upstream.on('data', (chunk: Buffer) => {
    rest = Buffer.concat([rest, chunk])
    const messages: Buffer[] = []
    while (rest.length >= 5 && rest.length > rest.readInt32BE(1)) {
      const message = rest.subarray(0, rest.readInt32BE(1) + 1)
      rest = rest.subarray(message.length)
      const type = message.toString('latin1', 0, 1)
      if (type === 'K') message.writeInt32BE(randomInt(2 ** 30, 2 ** 31), 5)
      const replaced = type === 'E' ? behavior.replaceError?.(readError(message)) : undefined
      messages.push(replaced === undefined ? message : toError(replaced))
    }
    if (client.writable) client.write(Buffer.concat(messages))
  })
}

/** Declines a request for TLS, which has 8 bytes. */
async function readStartup(client: Socket): Promise<Startup> {
  const [packet]: Buffer[] = await once(client, 'data')
  if (packet?.length === 8) return client.write('N') ? readStartup(client) : {}
  const pairs = packet?.toString('utf8', 8).matchAll(/([^\0]+)\0([^\0]*)\0/g) ?? []
  return Object.fromEntries(Array.from(pairs, ([, name, value]) => [name, value]))
}

function toStartup(startup: Startup): Buffer {
  const pairs = Object.entries(startup).filter(([, value]) => value !== '')
  const packet = Buffer.from(`....\0\u0003\0\0${pairs.flat().join('\0')}\0\0`)
  packet.writeInt32BE(packet.length)
  return packet
}

function readError(message: Buffer): Startup {
  const fields = message.toString('utf8', 5).split('\0')
  return Object.fromEntries(fields.map((field) => [field.slice(0, 1), field.slice(1)]))
}

function toError({ S, C, M }: ErrorFields): Buffer {
  const message = Buffer.from(`E....S${S}\0C${C}\0M${M}\0\0`)
  message.writeInt32BE(message.length - 1, 1)
  return message
}

function pick(startup: Startup, names: readonly string[]): Startup {
  return Object.fromEntries(Object.entries(startup).filter(([name]) => names.includes(name)))
}
