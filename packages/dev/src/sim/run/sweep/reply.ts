/**
 * The responses to the requests of a flow, and what they say about the outcome.
 */
import { isObject } from '../../../map/index.ts'
import { normalize } from '../../checks/data/compare.ts'
import { toWords } from '../../checks/data/names.ts'
import type { RawResponse } from '../../cluster/workload.ts'

/** A response, or the lack of one. */
export interface Reply {
  /** `'refused'` is a client error, and `'failed'` is a server error or no response. */
  readonly kind: 'ok' | 'refused' | 'failed'
  /** 0 if there was no response. */
  readonly status: number
  readonly body: unknown
  /** The last path segment and the query parameters of the Location header. */
  readonly location?: Readonly<Record<string, string>>
}

interface Exchange {
  readonly request: { readonly isWebhook?: boolean }
  readonly replies: readonly Reply[]
}

/** The reply to a request that timed out or lost its connection. */
export const NO_REPLY: Reply = { kind: 'failed', status: 0, body: undefined }

/** Returns the reply to the last attempt of a request. */
export function lastReply({ replies }: Exchange): Reply {
  return replies.at(-1) ?? NO_REPLY
}

/** True for a webhook that has got a 2xx status. After any other, its sender repeats it. */
export function isAcceptedWebhook(sent: Exchange): boolean {
  const { status } = lastReply(sent)
  return sent.request.isWebhook === true && status >= 200 && status < 300
}

/** Parses a response. */
export function toReply({ status, headers, text }: Omit<RawResponse, 'json'>): Reply {
  const url =
    headers['location'] === undefined ? null : URL.parse(headers['location'], 'http://host')
  const id = url?.pathname.split('/').at(-1) ?? ''
  // OAuth 2.0 and many sign-in libraries report a failure in a redirect.
  const isRefused = status >= 400 || url?.searchParams.has('error') === true
  return {
    kind: status >= 500 ? 'failed' : isRefused ? 'refused' : 'ok',
    status,
    body: parseBody(text),
    ...(url && { location: { id, ...Object.fromEntries(url.searchParams) } }),
  }
}

/** Converts `name=value` pairs to an object. */
export function parseCookies(pairs: readonly string[]): Readonly<Record<string, string>> {
  const matches = pairs.map((pair) => /^([^=]+)=(.*)$/.exec(pair.trim()))
  return Object.fromEntries(matches.filter((each) => each !== null).map((each) => each.slice(1)))
}

/** Returns the value of a JSON text, or else the text. */
export function parseBody(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return text === '' ? undefined : text
  }
}

/**
 * Returns what a client would conclude from a reply. Lists and counts in the body are left out,
 * because under READ COMMITTED they may rightly miss a concurrent write.
 */
export function outcomeOf({ kind, body }: Reply): string {
  if (kind !== 'ok' || !isObject(body)) return kind
  const verdicts = Object.entries(body).filter(
    ([name, value]) =>
      typeof value === 'boolean' ||
      (typeof value === 'string' && /^(?:status|state|outcome|result)$/.test(toWords(name))),
  )
  return `${kind} ${JSON.stringify(normalize(Object.fromEntries(verdicts)))}`
}

/** Returns the status, with the name of a Holdfast error, as in `422 soldOut`. */
export function formatStatus(reply: Reply): string {
  if (reply.status === 0) return 'no response'
  return [reply.status, findErrorName(reply) ?? []].flat().join(' ')
}

/** Returns the business error or the error code, if the reply is an error from a Holdfast service. */
function findErrorName({ body }: Reply): string | undefined {
  return isObject(body) ? /^urn:holdfast:.*:(\w+)$/.exec(String(body['type']))?.[1] : undefined
}
