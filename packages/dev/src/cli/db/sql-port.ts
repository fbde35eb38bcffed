/**
 * Accepts PostgreSQL clients on the loopback interface.
 *
 * The user name selects the embedded database. The database name cannot, because each is called
 * `postgres` in its own catalog, and graphical clients reconnect with the name that they find there.
 *
 * Invariants:
 *   password-comes-first: Nothing reaches a database before the client has sent the password.
 *   service-wait-is-bounded: One transaction keeps a service waiting for at most `TRANSACTION_MS_MAX`.
 */
import { hash, timingSafeEqual } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { nodeRandom, randomInteger, type Timers } from 'holdfast/internal'
import * as backend from '../../wire/index.ts'
import { MessageDecoder, readSettings, type StartupMessage } from '../../wire/index.ts'
import { type Borrow, ClientSession } from './client-session.ts'
import { Subscriptions } from './subscriptions.ts'

const CONNECTIONS_MAX = 50
const LOGIN_MS_MAX = 10_000
const TRANSACTION_MS_MAX = 30_000
const REPORT_AFTER_MS = 2_000

/** A client that has not read this many bytes loses its next notifications. */
const UNREAD_BYTES_MAX = 8_388_608

interface SqlPortOptions {
  /** If it is taken, any free port is used. */
  readonly preferredPort: number
  readonly password: string
  readonly databases: ReadonlyMap<string, Borrow>
  readonly timers: Timers
  /** Called when a client's transaction has kept a service waiting for a while. Omit it if no service uses the databases. */
  readonly onLongTransaction?: ((database: string) => void) | undefined
}

interface SqlPort {
  readonly port: number
  /** Disconnects the clients, and rolls back their transactions. */
  close(): Promise<void>
}

/** Starts to listen. */
export async function openSqlPort(options: SqlPortOptions): Promise<SqlPort> {
  const clients = new Set<Client>()
  const subscriptions = new Map<string, Subscriptions>()
  const server = createServer({ noDelay: true }, (socket) => {
    const client = new Client(socket, options, clients, subscriptions)
    clients.add(client)
    void client.serve().then(() => clients.delete(client))
  })
  server.maxConnections = CONNECTIONS_MAX
  const listen = (port: number): Promise<unknown> =>
    once(server.listen(port, '127.0.0.1'), 'listening')
  await listen(options.preferredPort).catch(() => listen(0))
  return {
    // A TCP server that listens has an address.
    port: (server.address() as AddressInfo).port,
    async close() {
      server.close()
      await Promise.all([...clients].map((each) => each.end('57P01', 'holdfast dev is stopping')))
    },
  }
}

class Client {
  /** The secret with which another connection can cancel this one's statement. */
  readonly #processId = randomInteger(nodeRandom, 2 ** 31)
  readonly #decoder = new MessageDecoder()
  readonly #socket: Socket
  readonly #chunks: AsyncIterator<Buffer>
  readonly #options: SqlPortOptions
  readonly #clients: ReadonlySet<Client>
  /** Those of all clients, by the name of the database. */
  readonly #subscriptions: Map<string, Subscriptions>
  #session: ClientSession | undefined

  constructor(
    socket: Socket,
    options: SqlPortOptions,
    clients: ReadonlySet<Client>,
    subscriptions: Map<string, Subscriptions>,
  ) {
    this.#subscriptions = subscriptions
    this.#socket = socket
    this.#chunks = socket[Symbol.asyncIterator]()
    this.#options = options
    this.#clients = clients
    // The next read reports the error.
    socket.on('error', () => undefined)
  }

  /** Resolves when the connection has ended. It never rejects. */
  async serve(): Promise<void> {
    try {
      const cancel = this.#options.timers.after(LOGIN_MS_MAX, () => this.#socket.destroy())
      const parameters = await this.#logIn().finally(cancel)
      if (parameters !== undefined) await this.#relay(await this.#openSession(parameters))
      this.#socket.destroy()
      await this.#session?.close()
    } catch (error) {
      const { code, message }: { code?: string; message?: string } = Object(error)
      await this.end(code?.length === 5 ? code : '08006', message ?? 'the connection failed')
    }
  }

  /** Disconnects the client with an error. */
  async end(code: string, message: string): Promise<void> {
    void this.#write(backend.errorResponse('FATAL', { code, message }))
    this.#socket.destroy()
    await this.#session?.close()
  }

  /** Returns the parameters of an authenticated client, or `undefined` after a request to cancel. */
  async #logIn(): Promise<ReadonlyMap<string, string> | undefined> {
    for (;;) {
      const message: StartupMessage = await this.#read(() => this.#decoder.nextStartup())
      if (message.kind === 'startup') {
        if (message.minorVersion > 0) await this.#write(backend.NEGOTIATE_VERSION)
        await this.#write(backend.PASSWORD_REQUEST)
        const password = await this.#read(() => this.#decoder.nextPassword())
        if (timingSafeEqual(digest(password), digest(this.#options.password)))
          return message.parameters
        throw sqlError('28P01', 'the password is wrong. `holdfast db url` prints it.')
      }
      if (message.kind === 'cancelRequest') {
        const target = [...this.#clients].find((each) => each.#processId === message.processId)
        await target?.end('57014', 'the connection is closed to cancel its statement')
        return undefined
      }
      // Declines encryption.
      await this.#write('N')
    }
  }

  async #openSession(parameters: ReadonlyMap<string, string>): Promise<ClientSession> {
    const { databases } = this.#options
    const { user = '', database = user } = Object.fromEntries(parameters)
    const borrow = databases.get(user)
    if (borrow === undefined)
      throw sqlError(
        '28000',
        `the user selects the service, and must be one of: ${[...databases.keys()].join(', ')}`,
      )
    if (database !== 'postgres' && database !== user)
      throw sqlError('3D000', 'the database must be postgres. The user selects the service.')
    this.#session = new ClientSession({
      borrow,
      onLoan: () => this.#limitTransaction(user),
      hasService: this.#options.onLongTransaction !== undefined,
      subscriptions: this.#subscriptions.getOrInsertComputed(user, () => new Subscriptions()),
      deliver: (message) => {
        if (this.#socket.writableLength < UNREAD_BYTES_MAX) void this.#write(message)
      },
    })
    const reported = await this.#session.open([...readSettings(parameters)])
    await this.#write(
      backend.AUTHENTICATION_OK +
        reported.map(([name, value]) => backend.parameterStatus(name, value)).join('') +
        backend.backendKeyData(this.#processId) +
        backend.readyForQuery('idle'),
    )
    return this.#session
  }

  async #relay(session: ClientSession): Promise<void> {
    for (;;) {
      const { message, bytes } = await this.#read(() => this.#decoder.nextWithBytes())
      if (message.kind === 'terminate') return
      // Each response is flushed anyway, and the COPY that this data is for has already failed.
      if (message.kind === 'flush' || message.kind === 'copy') continue
      await this.#write(await session.send(message, bytes))
    }
  }

  #limitTransaction(database: string): () => void {
    const { timers, onLongTransaction } = this.#options
    const reason = `the transaction was ended after ${TRANSACTION_MS_MAX / 1_000} seconds, because ${database} has to wait for it. Turn on auto-commit in your client.`
    const cancelReport = timers.after(REPORT_AFTER_MS, () => onLongTransaction?.(database))
    const cancelEnd = timers.after(TRANSACTION_MS_MAX, () => void this.end('25P04', reason))
    return () => {
      cancelReport()
      cancelEnd()
    }
  }

  async #read<T>(decode: () => T | undefined): Promise<T> {
    for (;;) {
      const message = decode()
      if (message !== undefined) return message
      const chunk = await this.#chunks.next()
      if (chunk.done === true) throw new Error('the client has disconnected')
      this.#decoder.push(chunk.value)
    }
  }

  /** Waits until the bytes are sent, so that responses do not pile up for a client that does not read. */
  #write(bytes: Buffer | string): Promise<unknown> {
    return new Promise((resolve) => this.#socket.write(bytes, 'latin1', resolve))
  }
}

function digest(text: string): Buffer {
  return hash('sha256', text, 'buffer')
}

function sqlError(code: string, message: string): Error {
  return Object.assign(new Error(message), { code })
}
