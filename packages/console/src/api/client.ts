/**
 * Sends typed requests to the console server.
 */
import { token, usesToken } from './token.ts'
import type { ApiError, Routes } from './types.ts'

const TIMEOUT_MS = 60_000

/** The name of a route, such as `GET /api/map`. */
export type RouteName = keyof Routes

/** The parameters of a route. Those that are `undefined` are left out of the request. */
export type ParametersOf<Name extends RouteName> = {
  [Key in keyof Routes[Name]['parameters']]: Routes[Name]['parameters'][Key] | undefined
}

/** The body of a route's successful response. */
export type ResponseOf<Name extends RouteName> = Routes[Name]['response']

/** A request either has data or an error. The status is 0 if there was no response. */
export type Result<Data> =
  | { readonly data: Data; readonly error?: undefined; readonly status?: undefined }
  | { readonly data?: undefined; readonly error: string; readonly status: number }

/** Sends one request. It never rejects. */
export async function request<Name extends RouteName>(
  name: Name,
  parameters: ParametersOf<Name>,
): Promise<Result<ResponseOf<Name>>> {
  const [method = '', path = ''] = name.split(' ')
  const isGet = method === 'GET'
  try {
    const query = toQueryString({ api: path.slice('/api/'.length), ...(isGet && parameters) })
    // A relative URL would inherit a password in the page's address, which `fetch` rejects.
    const response = await fetch(location.origin + location.pathname + query, {
      method,
      redirect: 'manual',
      headers: {
        ...(usesToken && { authorization: `Bearer ${encodeURI(token.get())}` }),
        ...(isGet ? {} : { 'content-type': 'application/json' }),
      },
      body: isGet ? null : JSON.stringify(parameters),
      signal: AbortSignal.timeout(TIMEOUT_MS),
    })
    // An application redirects to its login when the session has expired.
    if (response.type === 'opaqueredirect') return { status: 401, error: 'You are signed out.' }
    if (response.ok) return { data: JSON.parse(await response.text(), keepDigits) }
    const { error }: Partial<ApiError> = await response.json().catch(() => ({}))
    const { status } = response
    return { status, error: error ?? `The console server responded with status ${status}.` }
  } catch {
    const advice = isGet ? '' : ' The change may have been made. Check before you repeat it.'
    return { status: 0, error: `The console server did not respond.${advice}` }
  }
}

/** Keeps a 64-bit integer in a payload from being rounded, in the browsers that have `JSON.rawJSON`. */
export function keepDigits(
  _key: string,
  value: unknown,
  { source = '' }: { source?: string } = {},
) {
  const { rawJSON }: { rawJSON?: (text: string) => unknown } = Object(JSON)
  const isRounded = /^-?\d+$/.test(source) && !Number.isSafeInteger(value)
  return isRounded && rawJSON !== undefined ? rawJSON(source) : value
}

/** Such as `?a=1`, or an empty string if no parameter has a value. */
export function toQueryString(parameters: object): string {
  const entries = Object.entries(parameters).filter(([, value]) => value !== undefined)
  return entries.length === 0 ? '' : `?${new URLSearchParams(entries).toString()}`
}
