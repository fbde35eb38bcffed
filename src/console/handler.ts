/**
 * Handles the HTTP requests of the console's pages (ADR 0128).
 *
 * The console has one URL, and ignores its path. The query selects a file (`?file=main.js`) or a route (`?api=jobs`
 * for `/api/jobs`). It therefore works wherever it is mounted, and behind a proxy that rewrites paths.
 *
 * Invariants:
 *   routes-need-permission: No route runs, and no database is read, without a user who may view and has the route's
 *     permission.
 *   other-origins-call-nothing: A page of another origin can call no route, even if the application allows it with
 *     CORS.
 *   payloads-need-permission: A user who may not read payloads receives only what the route's mask shows, and cannot
 *     select by a payload.
 *   console-responses-are-locked-down: No response can be framed or cached, or can run an inline script.
 */
import { hash } from 'node:crypto'
import { loadConsoleFiles } from './console-files.ts'
import { isHoldfastError } from '../core/base/errors/error.ts'
import type { IncomingRequest, WireResponse } from '../core/base/world/network.ts'
import { Parameters } from '../core/operate/parameters.ts'
import type { ConsoleUser, Viewer } from './context.ts'
import { redact } from './redaction.ts'
import { describeFailure, RequestError } from './request-error.ts'
import { type AnyHandler, parseJson } from './route.ts'

/** The part of a request that the console reads. */
export type ConsoleRequest = Pick<IncomingRequest, 'method' | 'path' | 'headers' | 'readBody'>

/** The routes of a console, and where their data comes from. */
export interface ConsoleBackend<Context> {
  readonly routes: Readonly<Record<string, AnyHandler<Context>>>
  readonly openContext: (user: Viewer, isChange: boolean) => Context | Promise<Context>
}

/** Who has sent a request. */
export interface Session {
  readonly user: ConsoleUser | null | undefined
  /** With `token`, the page itself signs in, so the files need no user. */
  readonly signIn: 'application' | 'token'
}

const BODY_BYTES_MAX = 1_048_576

const POLICY =
  "default-src 'none'; script-src 'self'; style-src 'self'; font-src 'self'; img-src 'self' data:; " +
  "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

const REFUSAL_STYLE = `
  html { color-scheme: light dark; font: 15px/1.5 system-ui, sans-serif }
  main { max-width: 28em; margin: 30vh auto 0; padding: 0 1em; text-align: center }
  h1 { font-size: 20px }`

const HEADERS = {
  'content-security-policy': POLICY,
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
  'x-frame-options': 'DENY',
  'cache-control': 'no-store',
}

const MEDIA_TYPES: Readonly<Record<string, string>> = {
  html: 'text/html; charset=utf-8',
  js: 'text/javascript; charset=utf-8',
  css: 'text/css; charset=utf-8',
  txt: 'text/plain; charset=utf-8',
  svg: 'image/svg+xml',
  woff2: 'font/woff2',
}

/** Returns the response to a request. It never rejects. */
export async function handleRequest<Context>(
  backend: ConsoleBackend<Context>,
  request: ConsoleRequest,
  session: Session,
): Promise<WireResponse> {
  try {
    const query = new URLSearchParams(request.path.replace(/^[^?]*/, ''))
    if (query.has('api') || !['GET', 'HEAD'].includes(request.method))
      return json(200, await runRoute(backend, request, query, session))
    if (session.signIn === 'application') {
      // A person who opens the console gets a page, and not the JSON that a script expects.
      if (!query.has('file')) return await servePage(session)
      admit(session)
    }
    return await serveFile(query.get('file') ?? 'index.html', session)
  } catch (error) {
    if (error instanceof RequestError) return json(error.status, { error: error.message })
    if (isHoldfastError(error, 'HF_USAGE') || isHoldfastError(error, 'HF_BODY_TOO_LARGE'))
      return json(400, { error: error.detail })
    return json(500, { error: describeFailure(error, session.user?.canReadPayloads === true) })
  }
}

async function runRoute<Context>(
  { routes, openContext }: ConsoleBackend<Context>,
  request: ConsoleRequest,
  query: URLSearchParams,
  session: Session,
): Promise<unknown> {
  assertSameOrigin(request)
  const user = admit(session)
  const handler = routes[`${request.method} /api/${query.get('api') ?? ''}`]
  if (handler === undefined) throw new RequestError(404, 'No such route.')
  const { permission, parameters, payloadParameters = [] } = handler
  if (permission === 'change' && !user.canChange)
    throw new RequestError(403, 'The console is read-only for you.')
  if (permission === 'readPayloads' && !user.canReadPayloads)
    throw new RequestError(403, 'You may not read payloads.')
  const given = new Parameters(await readValues(request, query), [
    ...parameters,
    ...payloadParameters,
  ])
  const filter = payloadParameters.find((name) => given.raw(name) !== undefined)
  if (filter !== undefined && !user.canReadPayloads)
    throw new RequestError(403, `You may not read payloads, so you cannot select by '${filter}'.`)
  const response = await handler.run(await openContext(user, permission === 'change'), given)
  return user.canReadPayloads ? response : redact(response, handler.withoutPayloads ?? 'hide')
}

function admit({ user, signIn }: Session): Viewer {
  if (!user && signIn === 'token')
    throw new RequestError(
      401,
      'The token is missing or wrong. Open the URL that the command printed.',
    )
  if (!user) throw new RequestError(401, 'Sign in to the application, and then reload this page.')
  // The application's function may be untyped, and a value such as 'false' must grant nothing.
  const { name, canView, canReadPayloads, canChange }: { [Key in keyof ConsoleUser]: unknown } =
    user
  if (canView !== true)
    throw new RequestError(
      403,
      'You may not view the console. That needs the permission `canView`.',
    )
  if (typeof name !== 'string' || name.trim() === '')
    throw new RequestError(
      500,
      "The console's `user` function must return a `name` for the audit log.",
    )
  return { name, canReadPayloads: canReadPayloads === true, canChange: canChange === true }
}

/**
 * A browser states the relation of the two origins in `Sec-Fetch-Site`, which stays true if a proxy changes `Host`.
 * It leaves that header out over plain HTTP, except to localhost. `Origin` is then compared with the host.
 */
function assertSameOrigin({ headers }: ConsoleRequest): void {
  const { origin, host = '', 'sec-fetch-site': site, 'x-forwarded-host': forwarded = '' } = headers
  if (site === 'same-origin' || site === 'none') return
  const refusal = 'The console does not accept requests from other origins.'
  if (site !== undefined) throw new RequestError(403, refusal)
  const sender = URL.parse(origin ?? '')?.host
  const hosts = [host, ...forwarded.split(',', 1)].map((each) => each.trim().toLowerCase())
  if (origin === undefined || (sender && hosts.includes(sender))) return
  throw new RequestError(
    403,
    `${refusal} Without HTTPS, a proxy must keep Host or set X-Forwarded-Host.`,
  )
}

async function readValues(request: ConsoleRequest, query: URLSearchParams): Promise<unknown> {
  // An empty form field is not a filter.
  const fields = [...query].filter(([name, value]) => name !== 'api' && value !== '')
  if (request.method === 'GET') return Object.fromEntries(fields)
  if (fields.length > 0)
    throw new RequestError(400, 'The parameters of a change belong in its body.')
  // A form cannot send this type, so it fails even if a proxy has removed the headers that name its origin.
  if (!/^application\/json\s*(?:;|$)/i.test(request.headers['content-type'] ?? ''))
    throw new RequestError(415, 'The content type must be application/json.')
  return parseJson(new TextDecoder().decode(await request.readBody(BODY_BYTES_MAX)))
}

async function servePage(session: Session): Promise<WireResponse> {
  try {
    admit(session)
  } catch (error) {
    if (error instanceof RequestError) return refusalPage(error)
    throw error
  }
  return serveFile('index.html', session)
}

/** It has its own style, because the console's files need a user. The messages of `admit` contain no input. */
function refusalPage({ status, message }: RequestError): WireResponse {
  const title = status === 401 ? 'You are not signed in' : 'You cannot open the console'
  const page = `<!doctype html>
<html lang="en">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${title} · Holdfast</title>
<style>${REFUSAL_STYLE}</style>
<main><h1>${title}</h1><p>${message.replaceAll(/`(.+?)`/g, '<code>$1</code>')}</p></main>
</html>`
  const styleHash = hash('sha256', REFUSAL_STYLE, 'base64')
  const headers = {
    ...HEADERS,
    'content-security-policy': POLICY.replace(
      "style-src 'self'",
      `style-src 'sha256-${styleHash}'`,
    ),
    'content-type': 'text/html; charset=utf-8',
  }
  return { status, headers, body: Buffer.from(page) }
}

async function serveFile(name: string, { signIn }: Session): Promise<WireResponse> {
  const contents = (await loadConsoleFiles()).get(name)
  const type = MEDIA_TYPES[name.replace(/^.*\./, '')]
  if (contents === undefined || type === undefined) throw new RequestError(404, 'No such file.')
  const text =
    name === 'index.html' ? contents.replace('<html', `<html data-sign-in="${signIn}"`) : contents
  const body = Buffer.from(text, name.endsWith('.woff2') ? 'base64' : 'utf8')
  return { status: 200, headers: { ...HEADERS, 'content-type': type }, body }
}

/** Returns a JSON response with the console's security headers. */
export function json(status: number, value: unknown): WireResponse {
  const body = Buffer.from(JSON.stringify(value))
  return { status, headers: { ...HEADERS, 'content-type': 'application/json' }, body }
}
