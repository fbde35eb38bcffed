/**
 * Saves what a framework would send besides the body, so that a handler's changes can be undone with its transaction.
 * Otherwise a sign-up whose commit has failed would still sign its visitor in.
 */
import type { OutgoingHttpHeaders } from 'node:http'
import { isDeepStrictEqual } from 'node:util'
import { hasMethods, invoke, member } from '../db/sql-clients/members.ts'

/** Undoes the changes since the save. It can be called repeatedly. */
export type Restore = () => void

/** Saves the status and the headers of a `ServerResponse`, if the value is one. */
export function saveNodeResponse(response: unknown): Restore {
  if (!hasMethods(response, 'getHeaders', 'setHeader', 'removeHeader')) return () => {}
  const { statusCode, statusMessage } = Object(response)
  const restoreHeaders = saveFields(
    () => readHeaders(response),
    (name, value) => {
      invoke(response, 'removeHeader', name)
      if (value !== undefined) invoke(response, 'setHeader', name, value)
    },
  )
  return () => {
    if (member(response, 'headersSent') === true) return
    Object.assign(Object(response), { statusCode, statusMessage })
    restoreHeaders()
  }
}

/**
 * Saves the headers that Fastify keeps apart from its `ServerResponse`. `readCookies` returns the map in which
 * `@fastify/cookie` keeps its cookies until the response is sent.
 */
export function saveFastifyReply(reply: unknown, readCookies: () => unknown): Restore {
  const listCookies = (): Map<unknown, unknown> => {
    const cookies = readCookies()
    return cookies instanceof Map ? cookies : new Map()
  }
  const cookies = [...listCookies()]
  const restoreHeaders = saveFields(
    () => readHeaders(reply),
    (name, value) => {
      invoke(reply, 'removeHeader', name)
      if (value !== undefined) invoke(reply, 'header', name, value)
    },
  )
  return () => {
    restoreHeaders()
    listCookies().clear()
    for (const [key, cookie] of cookies) listCookies().set(key, cookie)
  }
}

/** Saves the status and the headers of Hono's context. It reveals them only in a response that it has built. */
export function saveHonoContext(context: unknown): Restore {
  // Hono returns the standard class.
  const build = (): Response => invoke(context, 'newResponse', null, {}) as Response
  const { status } = build()
  const restoreHeaders = saveFields(
    () => {
      const { headers } = build()
      return { ...Object.fromEntries(headers), 'set-cookie': headers.getSetCookie() }
    },
    (name, value) => {
      invoke(context, 'header', name, undefined)
      for (const each of [value ?? []].flat())
        invoke(context, 'header', name, each, { append: true })
    },
  )
  return () => {
    invoke(context, 'status', status)
    restoreHeaders()
  }
}

/** Saves the data of `request.session`. Its middleware stores that, and sets its cookie, when the response is sent. */
export function saveSession(request: unknown): Restore {
  return saveFields(
    () => readSession(member(request, 'session')),
    (name, json) => {
      const session: object = Object(member(request, 'session'))
      const value: unknown = json === undefined ? undefined : JSON.parse(json)
      if (isSecureSession(session)) invoke(session, 'set', name, value)
      else if (value === undefined) Reflect.deleteProperty(session, name)
      else Reflect.set(session, name, value)
    },
  )
}

/** Returns the JSON of each field. A `session` of any other library may not be data, and is left alone. */
function readSession(session: unknown): Record<string, string | undefined> {
  const isCookieSession = typeof member(session, 'isPopulated') === 'boolean'
  // This is the interface of `express-session` and `@fastify/session`.
  const isStored = hasMethods(session, 'regenerate', 'save')
  const isSecure = isSecureSession(session)
  if (!isCookieSession && !isStored && !isSecure) return {}
  const fields = Object.entries(Object(isSecure ? invoke(session, 'data') : session))
  // The `cookie` of a stored session is an instance with its settings.
  const data = fields.filter(([name]) => !isStored || name !== 'cookie')
  return Object.fromEntries(data.map(([name, value]) => [name, JSON.stringify(value)]))
}

/** Recognizes `@fastify/secure-session`. */
function isSecureSession(session: unknown): boolean {
  return hasMethods(session, 'data', 'set', 'touch')
}

/** Frameworks append to the array of a header, so it is copied. */
function readHeaders(owner: unknown): OutgoingHttpHeaders {
  const headers: OutgoingHttpHeaders = Object(invoke(owner, 'getHeaders'))
  const entries = Object.entries(headers)
  return Object.fromEntries(
    entries.map(([name, value]) => [name, Array.isArray(value) ? [...value] : value]),
  )
}

/** Restoring calls `write` for each field that has changed, and with `undefined` for one that was added. */
function saveFields<Value>(
  read: () => Readonly<Record<string, Value>>,
  write: (name: string, value: Value | undefined) => void,
): Restore {
  const saved = new Map(Object.entries(read()))
  return () => {
    const current = new Map(Object.entries(read()))
    for (const name of new Set([...saved.keys(), ...current.keys()]))
      if (!isDeepStrictEqual(saved.get(name), current.get(name)))
        write(name, structuredClone(saved.get(name)))
  }
}
