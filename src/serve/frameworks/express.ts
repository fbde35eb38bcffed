/**
 * `holdfast/express` serves the public routes of a mounted system in an Express application
 * (docs/services/mounting.md).
 */
import type { IncomingMessage } from 'node:http'
import type { Request, RequestHandler } from 'express'
import { assertKnownOptions } from '../../core/model/options.ts'
import { isPlainObject } from '../../core/model/serialization/shape.ts'
import type { WireHandler } from '../../core/base/world/network.ts'
import { nodeListener, withinLimit } from '../../core/http/node/mount.ts'
import {
  assertAcceptsUser,
  consumedBodyError,
  encodeUser,
  forward,
  rawBodyMatcher,
  serializeJson,
  type UserOf,
} from './forward.ts'
import type { MountedSystem } from './mount-system.ts'

/** Options for `expressMiddleware`. */
export interface ExpressOptions {
  /** Returns the application's user, for `applicationUser`. @defaultValue no user */
  readonly user?: UserOf<Request> | undefined
}

const RAW_BODY_FIX =
  "Mount Holdfast before the body parser, or pass `{ verify: keepRawBody }` from 'holdfast/express' to the parser. In NestJS, pass `{ rawBody: true }` to `NestFactory.create`."

/**
 * Creates middleware that handles the system's routes, below the path at which it is mounted, and
 * passes all other requests on. It works before or after `express.json()` and
 * `express.urlencoded()`. After them, webhooks and nested forms need `keepRawBody`.
 *
 * @throws HF_CONFIG_INVALID (effect none) if `user` is set but no service lists `applicationUser`.
 * @example
 * expressApp.use('/api', expressMiddleware(mounted, { user: (request) => userOf(request) }))
 */
export function expressMiddleware(
  mounted: MountedSystem,
  options: ExpressOptions = {},
): RequestHandler {
  assertKnownOptions('expressMiddleware', options, ['user'])
  assertAcceptsUser(mounted.system, options.user)
  const needsRawBody = rawBodyMatcher(mounted.system)
  const createHandler = async (request: Request): Promise<WireHandler> => {
    const user = await options.user?.(request)
    const readParsed = (bytesMax: number): Uint8Array => {
      if (!request.readableEnded) throw consumedBodyError(RAW_BODY_FIX)
      const raw = [Reflect.get(request, 'rawBody'), request.body].find((each) =>
        Buffer.isBuffer(each),
      )
      if (raw !== undefined) return withinLimit(raw, bytesMax)
      if (needsRawBody(request.method, request.url)) throw consumedBodyError(RAW_BODY_FIX)
      return withinLimit(Buffer.from(serializeBody(request)), bytesMax)
    }
    const readBody = request.readableEnded || request.readableDidRead ? readParsed : undefined
    // Serialize the user now, so that a failure reaches the application's error handler.
    const replacements = { readBody, user: encodeUser(user) }
    return async (incoming) => mounted.handlePublic(forward(incoming, replacements))
  }
  return (request, response, next) => {
    if (!mounted.hasRoute(request.method, request.url) || isAmbiguous(request)) return next()
    // Express 4 ignores a rejected promise.
    return void createHandler(request).then(
      (handle) => nodeListener(handle)(request, response),
      next,
    )
  }
}

/**
 * Keeps the bytes of a body in `request.rawBody`, where `expressMiddleware` finds them.
 *
 * @example
 * expressApp.use(express.json({ verify: keepRawBody }))
 */
export function keepRawBody(request: IncomingMessage, _response: unknown, body: Buffer): void {
  Object.assign(request, { rawBody: body })
}

/**
 * Returns true if middleware for the route's path may not have run. The router sees only what
 * follows the mount path, and Express 4 removes a doubled slash together with that path.
 */
function isAmbiguous({ originalUrl }: Request): boolean {
  return /#|^[^?]*\/\//.test(originalUrl)
}

/** Reverses the work of a body parser, if that loses nothing. */
function serializeBody(request: Request): string {
  const body: unknown = request.body
  // The JSON parser turns an empty body into `{}`.
  if (request.headers['content-length'] === '0' || request.is('*/*') === null) return ''
  if (isPlaceholder(request)) throw consumedBodyError(RAW_BODY_FIX)
  if (typeof body === 'object' && request.is(['json', '+json']) !== false)
    return serializeJson(body)
  if (request.is('urlencoded') === false || !isPlainObject(body))
    throw consumedBodyError(RAW_BODY_FIX)
  const form = new URLSearchParams()
  for (const [name, values] of Object.entries(body)) {
    for (const value of [values].flat()) {
      if (typeof value !== 'string') throw consumedBodyError(RAW_BODY_FIX)
      form.append(name, value)
    }
  }
  return form.toString()
}

/**
 * Returns true if the body is `{}` although the request is long enough to have a field. The parsers
 * of Express 4 set that value even if they leave the request to other middleware.
 */
function isPlaceholder(request: Request): boolean {
  const body: unknown = request.body
  const shortestField = request.is('urlencoded') === false ? '{"":0}' : 'a'
  const isEmpty = isPlainObject(body) && Object.keys(body).length === 0
  // A chunked body has no length. Only Express 4 has `param`, and its parsers set `_body` once they have parsed.
  const isUnparsed = 'param' in request && !('_body' in request)
  const length = request.headers['content-length']
  return isEmpty && (length === undefined ? isUnparsed : Number(length) >= shortestField.length)
}
