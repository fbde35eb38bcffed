/**
 * The console that an application mounts behind its own login (ADR 0128).
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { DatabaseSource } from '../core/client/application-pool.ts'
import { fetchHandler, nodeListener, NodeRequest, withinLimit } from '../core/http/node/mount.ts'
import { HoldfastError } from '../core/base/errors/error.ts'
import type { WireResponse } from '../core/base/world/network.ts'
import { assertKnownOptions } from '../core/model/options.ts'
import type { ConsoleUser } from './context.ts'
import { DatabaseBackend } from './database-backend.ts'
import { type ConsoleRequest, handleRequest, json } from './handler.ts'
import { messageOf } from './request-error.ts'
import type { EncryptionOptions } from '../core/encryption/keys.ts'

type MaybeUser = ConsoleUser | null | undefined

/**
 * The request of a `user` function whose parameter has no annotation. The framework is known only where the handler is
 * mounted, which is too late for inference, and no narrower type accepts the requests of all frameworks.
 */
// oxlint-disable-next-line typescript/no-explicit-any
type UntypedRequest = any

/** Options for `createConsole`. `Incoming` is the request of the framework, or the context of Hono. */
export interface ConsoleOptions<Incoming> extends DatabaseSource, EncryptionOptions {
  /**
   * Returns the signed-in user with their permissions, or nothing, which results in 401. It is called for every
   * request, with the first argument of `node` or `fetch`. An error that it throws goes to the framework.
   */
  readonly user: (request: Incoming) => MaybeUser | Promise<MaybeUser>
}

/** The part of Fastify's reply that the console uses. */
interface Reply {
  readonly raw: ServerResponse
  code(status: number): unknown
  headers(values: Record<string, string>): unknown
  send(body: Uint8Array): unknown
}

/** The result of `createConsole`. Route GET and POST of one path to either handler. */
export interface HoldfastConsole<Incoming> {
  /** The handler for Express, Fastify, NestJS and `node:http`. The body may have been parsed already. */
  readonly node: (
    request: Incoming,
    response: ServerResponse | Reply,
    next?: (error: unknown) => void,
  ) => Promise<void>
  /** The handler for Hono, Next.js and other servers that are built on `Request` and `Response`. */
  readonly fetch: (
    request: Incoming & (Request | { readonly req: { readonly raw: Request } }),
  ) => Promise<Response>
  /** Closes the connections. This is optional, because they do not keep the process alive. */
  readonly close: () => Promise<void>
}

/**
 * Creates the web console for the jobs, workflows, schedules and dead letters in a PostgreSQL database. It needs no
 * declarations and no running worker. It connects at the first request, and uses up to four connections of its own
 * at a time. It refuses the database of a sharded service.
 *
 * @experimental This API can change in any minor version.
 * @throws HF_CONFIG_INVALID (effect none) without `user`.
 * @example
 * const jobsConsole = createConsole({
 *   user: ({ staff }: { staff?: { email: string; isOnCall: boolean } }) =>
 *     staff && { name: staff.email, canView: true, canChange: staff.isOnCall },
 * })
 */
export function createConsole<Incoming = UntypedRequest>(
  options: ConsoleOptions<Incoming>,
): HoldfastConsole<Incoming> {
  if (typeof Object(options).user !== 'function')
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: '`createConsole` needs the function `user`',
      fix: 'Return `{ name, canView, canReadPayloads, canChange }` from it for a user who has signed in.',
    })
  assertKnownOptions('createConsole', options, [
    'user',
    'pool',
    'environment',
    'databaseCredentials',
    'encryptionKeys',
  ])
  const backend = new DatabaseBackend(options)
  const handle = async (incoming: Incoming, request: ConsoleRequest): Promise<WireResponse> =>
    handleRequest(backend, request, { user: await options.user(incoming), signIn: 'application' })
  return {
    async node(incoming, response, next) {
      if ('raw' in response) {
        const { status, headers, body } = await handle(
          incoming,
          readNodeRequest(incoming, response.raw),
        )
        response.code(status)
        response.headers(headers)
        await response.send(body)
        return
      }
      const send = (result: WireResponse): void =>
        nodeListener(async () => result)(response.req, response)
      try {
        send(await handle(incoming, readNodeRequest(incoming, response)))
      } catch (error) {
        // Express 4 and `node:http` ignore the promise, so a rejection would end the process.
        if (next !== undefined) return next(error)
        process.emitWarning(`The console's \`user\` function failed: ${messageOf(error)}`)
        send(json(500, { error: "The user could not be identified. See the application's log." }))
      }
    },
    fetch(incoming) {
      const given: Request | { readonly req: { readonly raw: Request } } = incoming
      return fetchHandler((request) => handle(incoming, request))(
        'req' in given ? given.req.raw : given,
      )
    },
    close: () => backend.close(),
  }
}

/** If the framework has read the body, it has left the result in `body`. */
function readNodeRequest(incoming: unknown, response: ServerResponse): ConsoleRequest {
  const raw: IncomingMessage = response.req
  const request = new NodeRequest(raw, response)
  if (!raw.readableEnded) return request
  const { body = '' }: { body?: unknown } = Object(incoming)
  const bytes = Buffer.isBuffer(body)
    ? body
    : Buffer.from(typeof body === 'string' ? body : JSON.stringify(body))
  const { method, path, headers } = request
  return { method, path, headers, readBody: (bytesMax) => withinLimit(bytes, bytesMax) }
}
