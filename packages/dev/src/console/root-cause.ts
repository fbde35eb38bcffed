/**
 * Finds the root cause in the fields of a log line. The instance has already redacted those fields,
 * and nothing else is read.
 */
import { findUserLocation } from 'holdfast/internal'

/** An error as the logger writes it. */
interface LoggedError {
  readonly type: string
  readonly message: string
  readonly code?: unknown
  readonly stack?: unknown
  readonly cause?: unknown
}

const CHAIN_MAX = 10
const MESSAGE_CHARS_MAX = 500

/** Returns text such as `TypeError: x is not a function (orders/app.ts:34)`, if there is an error. */
export function describeRootCause(fields: Readonly<Record<string, unknown>>): string | null {
  const chain: LoggedError[] = []
  let next: unknown = [fields['error'], ...Object.values(fields)].find(isLoggedError)
  for (; isLoggedError(next) && chain.length < CHAIN_MAX; next = next.cause) chain.push(next)
  // Holdfast's own errors say more than the driver errors that they wrap.
  const root =
    chain.find(({ type, code }) => type === 'HoldfastError' && code !== 'HF_HANDLER_FAILED') ??
    chain.findLast(({ message }) => !message.startsWith('[withheld')) ??
    chain[0]
  if (root === undefined) return null
  const name =
    root.type === 'HoldfastError' && typeof root.code === 'string' ? root.code : root.type
  const location = [root, ...chain.toReversed()].map(locate).find((each) => each !== undefined)
  const message = root.message.slice(0, MESSAGE_CHARS_MAX)
  return `${name}: ${message}${location === undefined ? '' : ` (${location})`}`
}

function isLoggedError(value: unknown): value is LoggedError {
  const isText = (name: string): boolean => typeof Reflect.get(Object(value), name) === 'string'
  return isText('type') && isText('message') && isText('stack')
}

/** On another machine, Holdfast is in another folder, so all installed packages are left out. */
function locate({ stack }: LoggedError): string | undefined {
  const frames = String(stack).split('\n')
  return findUserLocation(frames.filter((line) => !line.includes('/node_modules/')).join('\n'))
}
