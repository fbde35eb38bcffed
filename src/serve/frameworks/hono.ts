/**
 * `holdfast/hono` serves the public routes of a mounted system in a Hono application on
 * `@hono/node-server` (docs/services/mounting.md).
 */
import type { IncomingMessage } from 'node:http'
import type { Context, Env, MiddlewareHandler } from 'hono'
import type { IncomingRequest } from '../../core/base/world/network.ts'
import { assertKnownOptions } from '../../core/model/options.ts'
import { fetchHandler, withinLimit } from '../../core/http/node/mount.ts'
import {
  assertAcceptsUser,
  assertValidPrefix,
  consumedBodyError,
  encodeUser,
  forward,
  rawBodyMatcher,
  serializeJson,
  type UserOf,
} from './forward.ts'
import type { MountedSystem } from './mount-system.ts'

/** Options for `honoMiddleware`. */
export interface HonoOptions<E extends Env = Env> {
  /** The path below which the routes are served, such as `'/api'`. @defaultValue none */
  readonly prefix?: string | undefined
  /** Returns the application's user, for `applicationUser`. @defaultValue no user */
  readonly user?: UserOf<Context<E>> | undefined
}

const RAW_BODY_FIX =
  'In earlier middleware, read the body with `c.req.json()`, `text()`, `arrayBuffer()` or `parseBody()`, and not with `c.req.formData()` or `c.req.raw`. If it already does, upgrade Hono: older versions discard the bytes.'

/**
 * Creates middleware that handles the system's routes and passes all other requests on. Earlier
 * middleware may read the body through `c.req`.
 *
 * @throws HF_CONFIG_INVALID (effect none) if `prefix` is invalid, or if `user` is set but no service
 *   lists `applicationUser`.
 * @example
 * type Env = { Variables: { user: object } }
 * honoApp.use(honoMiddleware<Env>(mounted, { prefix: '/api', user: (c) => c.get('user') }))
 */
export function honoMiddleware<E extends Env = Env>(
  mounted: MountedSystem,
  options: HonoOptions<E> = {},
): MiddlewareHandler<E> {
  assertKnownOptions('honoMiddleware', options, ['prefix', 'user'])
  const { prefix = '' } = options
  assertValidPrefix(prefix)
  assertAcceptsUser(mounted.system, options.user)
  const needsRawBody = rawBodyMatcher(mounted.system)
  return async (c, next) => {
    const { pathname, search } = new URL(c.req.url)
    const path = pathname.slice(prefix.length) + search
    if (!pathname.startsWith(`${prefix}/`) || !mounted.hasRoute(c.req.method, path)) return next()
    const readCached = async (bytesMax: number): Promise<Uint8Array> => {
      // Hono derives every other form of the body from the one that it has cached first.
      const [first] = Object.keys(c.req.bodyCache)
      if (first === 'text' || first === 'arrayBuffer' || first === 'blob')
        return withinLimit(new Uint8Array(await c.req.arrayBuffer()), bytesMax)
      // Older versions keep only the parsed value.
      if (first !== 'json' || needsRawBody(c.req.method, path))
        throw consumedBodyError(RAW_BODY_FIX)
      return withinLimit(Buffer.from(serializeJson(await c.req.json())), bytesMax)
    }
    const user = encodeUser(await options.user?.(c))
    const replacements = { path, user, readBody: c.req.raw.bodyUsed ? readCached : undefined }
    const handle = fetchHandler(async (each) => mounted.handlePublic(forward(each, replacements)))
    const response = await handle(c.req.raw, connectionOf(c.env))
    // Keep the headers of earlier middleware.
    for (const [name, value] of response.headers)
      c.header(name, value, { append: name === 'set-cookie' || name === 'vary' })
    const { headers } = c.newResponse(null)
    return new Response(response.body, { status: response.status, headers })
  }
}

/** `@hono/node-server` passes the request of `node:http` in the bindings. */
function connectionOf(bindings: unknown): Pick<IncomingRequest, 'remoteAddress' | 'httpVersion'> {
  const incoming: IncomingMessage | undefined = Reflect.get(Object(bindings), 'incoming')
  return { remoteAddress: incoming?.socket.remoteAddress, httpVersion: incoming?.httpVersion }
}
