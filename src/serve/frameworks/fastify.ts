/**
 * `holdfast/fastify` serves the public routes of a mounted system in a Fastify application
 * (docs/services/mounting.md).
 */
import type { FastifyPluginAsync, FastifyReply, FastifyRequest } from 'fastify'
import { publicRoutes } from '../../services/host/gateway.ts'
import { assertKnownOptions } from '../../core/model/options.ts'
import { methodsOf } from '../../calls/model/route.ts'
import type { WireResponse } from '../../core/base/world/network.ts'
import { discardRest, NodeRequest, withinLimit } from '../../core/http/node/mount.ts'
import { toReadable } from '../../core/http/node/streamed-bodies.ts'
import {
  assertAcceptsUser,
  assertValidPrefix,
  encodeUser,
  forward,
  type UserOf,
} from './forward.ts'
import type { MountedSystem } from './mount-system.ts'

/** Options for `fastifyPlugin`. */
export interface FastifyOptions {
  /** Returns the application's user, for `applicationUser`. @defaultValue no user */
  readonly user?: UserOf<FastifyRequest> | undefined
}

/**
 * Creates a plugin that registers the system's routes, below the `prefix` with which it is
 * registered. The application's hooks and `bodyLimit` apply to them. Its body parsers do not, so
 * `request.body` is a `Buffer` on these routes. An upload is not buffered, and has its own limit.
 *
 * @throws HF_CONFIG_INVALID (effect none) if `user` is set but no service lists `applicationUser`.
 *   Registering the plugin throws it if the prefix has a parameter.
 * @example
 * await fastifyApp.register(fastifyPlugin(mounted), { prefix: '/api' })
 */
export function fastifyPlugin(
  mounted: MountedSystem,
  options: FastifyOptions = {},
): FastifyPluginAsync {
  assertKnownOptions('fastifyPlugin', options, ['user'])
  assertAcceptsUser(mounted.system, options.user)
  return async (app) => {
    // A plugin has its own parsers, so the application's routes keep theirs.
    app.removeAllContentTypeParsers()
    // A hook may replace `request.body`, which must not turn it into an empty body.
    const bodies = new WeakMap<FastifyRequest, Buffer | 'unread'>()
    app.addContentTypeParser<Buffer>('*', { parseAs: 'buffer' }, (request, body, done) => {
      bodies.set(request, body)
      done(null, body)
    })
    const prefix = app.prefix.replace(/\/$/, '')
    assertValidPrefix(prefix)
    const handler = async (request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> => {
      const path = request.url.slice(prefix.length)
      if (!request.url.startsWith(prefix) || !mounted.hasRoute(request.method, path)) {
        reply.callNotFound()
        return reply
      }
      const body = bodies.get(request) ?? new Uint8Array()
      const incoming = forward(new NodeRequest(request.raw, reply.raw), {
        path,
        readBody: body === 'unread' ? undefined : (bytesMax) => withinLimit(body, bytesMax),
        user: encodeUser(await options.user?.(request)),
      })
      const response = await mounted.handlePublic(incoming)
      if (body === 'unread') discardRest(request.raw)
      return send(reply, response)
    }
    const uploads = new Set(
      publicRoutes(mounted.system, ({ upload }) => upload !== undefined).map(toWildcard),
    )
    await app.register(async (unparsed) => {
      unparsed.removeAllContentTypeParsers()
      unparsed.addContentTypeParser('*', (request, _payload, done) => {
        bodies.set(request, 'unread')
        done(null)
      })
      for (const route of listRoutes(mounted)) {
        const [, url = ''] = route.split(' ')
        const scope = uploads.has(route) ? unparsed : app
        scope.route({ method: [...methodsOf(route, false)], url, handler })
      }
    })
  }
}

/**
 * Lists the routes, with a wildcard from the first parameter on. Fastify would reject a parameter
 * of more than 100 characters, which the contract may allow.
 */
function listRoutes({ system: { services, http }, services: local }: MountedSystem): Set<string> {
  const served = services.filter(({ name }) => local.some((each) => each.name === name))
  const routes = publicRoutes({ services: served, http }).map(toWildcard)
  const preflights = http.cors === undefined ? [] : routes
  return new Set([...routes, ...preflights.map((each) => each.replace(/^\w+/, 'OPTIONS'))])
}

function toWildcard(route: string): string {
  return route.replace(/\/:.*/, '/*')
}

function send(reply: FastifyReply, response: WireResponse): FastifyReply {
  const { status, headers, cookies = [], body, stream } = response
  const vary = [reply.getHeader('vary') ?? [], headers['vary'] ?? []].flat().join(', ')
  reply.code(status).headers(vary === '' ? headers : { ...headers, vary })
  // Fastify appends this header instead of replacing it.
  for (const cookie of cookies) reply.header('set-cookie', cookie)
  if (stream !== undefined) return reply.send(toReadable(stream))
  return reply.send(body.length === 0 ? undefined : Buffer.from(body))
}
