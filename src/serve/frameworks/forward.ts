/**
 * Converts a request that a framework has already processed into one for a mounted system.
 *
 * Invariants:
 *   forwarded-bodies-keep-size-limit: A body that the framework has read is subject to the same size limit as any
 *     other.
 *   signatures-need-the-original-body: A webhook's signature is never checked against a body that was serialized again.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import { isRawRoute } from '../../calls/model/streamed-routes.ts'
import type { System } from '../../services/model/system.ts'
import { type CallableOperation, createRouter } from '../../services/server/router.ts'
import type { IncomingRequest } from '../../core/base/world/network.ts'

/**
 * Returns the user that the application has authenticated, or `undefined` for an anonymous request.
 * The result must have an `id` and be plain JSON. It becomes the principal in services that list
 * `applicationUser`. An exception goes to the application's error handler.
 */
export type UserOf<Request> = (
  request: Request,
) => object | null | undefined | Promise<object | null | undefined>

/** What an adapter replaces in a request. */
interface Replacements {
  readonly path?: string
  readonly readBody?: IncomingRequest['readBody'] | undefined
  /** The result of `encodeUser`. */
  readonly user: string | undefined
}

/** Returns the request with the replacements. */
export function forward(
  request: IncomingRequest,
  { path = request.path, readBody, user }: Replacements,
): IncomingRequest {
  const { method, headers, signal, remoteAddress, httpVersion } = request
  const body =
    readBody === undefined
      ? { readBody: request.readBody, streamBody: request.streamBody?.bind(request) }
      : { readBody }
  return {
    method,
    path,
    headers,
    signal,
    remoteAddress,
    httpVersion,
    ...body,
    applicationUser: user,
  }
}

/** Converts the result of a `UserOf` to JSON. */
export function encodeUser(user: object | null | undefined): string | undefined {
  return user === undefined || user === null ? undefined : JSON.stringify(user)
}

/** @throws HF_CONFIG_INVALID (effect none) unless the prefix is empty or a literal path. */
export function assertValidPrefix(prefix: string): void {
  if (/^(?:\/[\w.~-]+)*$/.test(prefix)) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `the prefix must be a path such as '/api', without parameters or a final slash, not '${prefix}'`,
  })
}

/**
 * Returns a function that tells whether a request is for a webhook (signatures-need-the-original-body), an upload or a
 * raw route.
 */
export function rawBodyMatcher({
  services,
  http,
}: System): (method: string, path: string) => boolean {
  const routers = services.map((service) => createRouter(service, 'public', http.basePath))
  return (method, path) =>
    routers
      .map((find) => find(method, path))
      .some((route) => route.kind === 'operation' && needsRawBody(route.operation))
}

function needsRawBody(operation: CallableOperation): boolean {
  return isRawRoute(operation) || (operation.http?.webhook ?? operation.http?.upload) !== undefined
}

/** Reverses the work of a JSON parser. @throws HF_REQUEST_MALFORMED if that would change a value. */
export function serializeJson(body: unknown): string {
  try {
    return JSON.stringify(body, (_, value: unknown) => {
      // `1e999` is parsed as Infinity, which would be written as null.
      if (typeof value === 'number' && !Number.isFinite(value)) throw new RangeError('not finite')
      return value
    })
  } catch (cause) {
    const detail = 'the body is nested too deeply, or has a number that is too large'
    throw new HoldfastError('HF_REQUEST_MALFORMED', { detail, cause })
  }
}

/** Creates the error for a body whose bytes the application's middleware has not kept. */
export function consumedBodyError(fix: string): HoldfastError {
  const detail = "this route needs the raw body, but the application's middleware has consumed it"
  return new HoldfastError('HF_CONFIG_INVALID', { detail, fix })
}

/** @throws HF_CONFIG_INVALID (effect none) if no service would accept the application's user. */
export function assertAcceptsUser({ name, services }: System, user: unknown): void {
  const authenticators = services.flatMap((service) => service.authenticators)
  if (user === undefined || authenticators.some(({ kind }) => kind === 'applicationUser')) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `the option \`user\` is set, but no service of '${name}' accepts it`,
    fix: 'Add `applicationUser()` to the `authenticate` option of the services that need the user.',
  })
}
