/**
 * The settings that all public routes of a system share: the base path, CORS and the form of errors.
 */
import { type Duration, durationMs } from '../../core/base/time/duration.ts'
import type { ErrorBody } from './error-body.ts'
import { HTTP_TOKEN } from '../../calls/model/http-route.ts'
import { assertKnownOptions, invalidDeclaration } from '../../core/model/options.ts'

/** The settings of a system's public HTTP API. See `docs/services/http-api.md`. */
export interface HttpApiOptions {
  /**
   * A prefix for every public route, such as `'/api/v1'`. `/livez` and `/readyz` do not get it.
   *
   * @defaultValue none
   */
  readonly basePath?: string
  /** Lets pages on other origins call the API. @defaultValue only the API's own origin can */
  readonly cors?: CorsOptions
  /** The body of every error, from `errorBody`. @defaultValue problem details (RFC 9457) */
  readonly errorBody?: ErrorBody
  /** The status for an input that its schema rejects (HF_INPUT_INVALID). @defaultValue 400 */
  readonly validationStatus?: 400 | 422
}

/** Cross-origin resource sharing, as defined by the Fetch standard. */
export interface CorsOptions {
  /** Exact origins, such as `'https://shop.example'`, or `'*'` for every origin. */
  readonly origins: readonly string[] | '*'
  /** Lets those origins send cookies. It cannot be combined with `'*'`. @defaultValue false */
  readonly credentials?: boolean
  /**
   * Further request headers to allow. `Authorization`, `Idempotency-Key`, API keys and the headers
   * that a route declares are always allowed. Every response header except `Set-Cookie` is exposed.
   *
   * @defaultValue none
   */
  readonly allowHeaders?: readonly string[]
  /** How long a browser may cache a preflight response. @defaultValue 10 minutes */
  readonly maxAge?: Duration
}

/** `HttpApiOptions` with the defaults applied. */
export interface HttpApi {
  /** Empty, or a path that starts with a slash and does not end with one. */
  readonly basePath: string
  readonly cors: Cors | undefined
  readonly errorBody?: ErrorBody | undefined
  readonly validationStatus?: number | undefined
}

/** `CorsOptions` with the defaults applied. */
export interface Cors extends Required<Omit<CorsOptions, 'maxAge'>> {
  readonly maxAgeMs: number
}

/** Validates the options and applies the defaults. @throws HF_DECLARATION_INVALID */
export function resolveHttpApi(where: string, options: HttpApiOptions = {}): HttpApi {
  assertKnownOptions(`${where}: http`, options, [
    'basePath',
    'cors',
    'errorBody',
    'validationStatus',
  ])
  const { basePath = '', cors, errorBody, validationStatus } = options
  if (!/^(\/[\w~-][\w.~-]*)*$/.test(basePath)) {
    const problem = `http.basePath must look like '/api/v1', without a final slash, not '${basePath}'`
    throw invalidDeclaration(where, problem)
  }
  if (errorBody !== undefined && typeof errorBody.format !== 'function')
    throw invalidDeclaration(where, 'create http.errorBody with `errorBody(schema, format)`')
  if (![undefined, 400, 422].includes(validationStatus))
    throw invalidDeclaration(
      where,
      `http.validationStatus must be 400 or 422, not ${validationStatus}`,
    )
  return {
    basePath,
    cors: cors && resolveCors(`${where}: http.cors`, cors),
    errorBody,
    validationStatus,
  }
}

function resolveCors(where: string, options: CorsOptions): Cors {
  assertKnownOptions(where, options, ['origins', 'credentials', 'allowHeaders', 'maxAge'])
  const { origins, credentials = false, allowHeaders = [], maxAge = '10m' } = options
  if (origins === '*' && credentials)
    throw invalidDeclaration(where, "credentials cannot be combined with '*'. List the origins")
  if (origins !== '*' && !Array.isArray(origins))
    throw invalidDeclaration(where, "origins must be an array or '*'")
  for (const origin of origins === '*' ? [] : options.origins) {
    if (isOrigin(origin)) continue
    const problem = `'${origin}' is not an origin. Write it like 'https://shop.example', without a path or wildcard`
    throw invalidDeclaration(where, problem)
  }
  const invalid = allowHeaders.find((name) => name === '*' || !HTTP_TOKEN.test(name))
  if (invalid !== undefined) throw invalidDeclaration(where, `'${invalid}' is not a header name`)
  return { origins, credentials, allowHeaders, maxAgeMs: durationMs(maxAge) }
}

/** `URL.origin` is not used, because it is `'null'` for the custom schemes of mobile apps. */
function isOrigin(text: string): boolean {
  const url = URL.parse(text)
  return (
    url !== null &&
    url.host !== '' &&
    !text.includes('*') &&
    text === `${url.protocol}//${url.host}`
  )
}

/** Inserts the base path into a route: `GET /orders` becomes `GET /api/orders`. */
export function withBasePath(route: string, basePath: string): string {
  return route.replace(' /', ` ${basePath}/`)
}
