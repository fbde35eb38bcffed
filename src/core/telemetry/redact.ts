/**
 * Converts the fields of a log line to bounded JSON without secrets or payloads.
 *
 * Invariants:
 *   sensitive-fields-are-removed: A field is removed at any depth if its name indicates a secret or a payload. A number
 *     or a boolean can be a secret, but is not a payload.
 *   logged-errors-keep-known-fields: An error keeps only its type, code, message, stack frames and causes, and one of
 *     Holdfast's also its `fix`. If it is a SQL error or wraps one, `sql-errors.ts` decides its message, because a
 *     wrapper can quote parameters.
 *   redacted-size-is-bounded: The result has at most `VALUES_MAX` values and about `CHARS_MAX` characters, whatever the
 *     input is.
 */
import { isError } from '../base/errors/is-error.ts'
import { isHoldfastError } from '../base/errors/error.ts'
import { describeSqlError } from './sql-errors.ts'

const REDACTED = '[redacted]'
const TRUNCATED = '[truncated]'

const VALUES_MAX = 200
const CHARS_MAX = 16_000
const DEPTH_MAX = 6
const TEXT_CHARS_MAX = 2_000
const NAME_CHARS_MAX = 100
const FRAMES_MAX = 20
const COMBINED_ERRORS_MAX = 5
const CAUSES_MAX = 20
const STORED_STACK = { framesMax: 10, charsMax: 3_000 }

/** Matches a name in lowercase without separators. */
export const SECRET_NAME: RegExp =
  /passw(or)?d|passphrase|secret|authorization$|cookie|credential|(api|access|private|signing)key|cardnumber|creditcard|connectionstring|(token|jwt|signature|sessionid)$|^(pwd|pass|pin|otp|cvv|cvc|pan|ssn|iban|auth)$/

const PAYLOAD_NAME =
  /^(input|output|payload|body|rawbody|rawheaders|prepared|rows|params|parameters|principal)$/

/** These hold a payload if they are objects, and are often harmless names if they are text. */
const PAYLOAD_OBJECT_NAME = /^(event|events|state)$/

const SECRET_TEXT: readonly (readonly [RegExp, string])[] = [
  [/\b([Bb]earer|Basic) (?![a-z]+\b(?![\w+/=~-]))[\w.+/=~-]{8,}/g, `$1 ${REDACTED}`],
  [/\beyJ[\w-]{4,}\.[\w.-]*/g, REDACTED],
  // A password can contain a slash, but `http://host:80/@name` has none. The search for the `@`
  // ends at the next URL, which keeps the time linear.
  [/(?!(?<=https?):\/\/[^\s/@]*:\d+\/)(:\/\/[^\s:/]*:)(?:(?!:\/\/)\S)+@/g, `$1${REDACTED}@`],
  // A quoted value in an assignment, in JSON, in JSON within a JSON string, or in the output of `util.inspect`.
  [
    /((?:passw(?:or)?d|passphrase|secret|token|authorization|cookie|card_?number|(?:api|access|private|secret)[_-]?key)\\?["']?\s*[:=]\s*(?:\[\s*)?(\\?["']))(?:(?!\2)(?:\\.|[^\\]))*/gi,
    `$1${REDACTED}`,
  ],
  [/(password|secret|token|api[_-]?key)=[^\s&]+/gi, `$1=${REDACTED}`],
  [/(x-api-key: |[?&]key=)[^\s&]+/gi, `$1${REDACTED}`],
  // Drizzle quotes the statement and its parameters, whatever the cause of the failure is.
  [/Failed query: [^]*/, `Failed query: ${REDACTED}`],
]

/** Shortens a text, and removes tokens and the passwords in URLs and JSON. */
export function redactText(text: string): string {
  // The margin keeps a secret that crosses the limit recognizable.
  let redacted = text.slice(0, 2 * TEXT_CHARS_MAX)
  for (const [pattern, replacement] of SECRET_TEXT)
    redacted = redacted.replace(pattern, replacement)
  return redacted.length > TEXT_CHARS_MAX ? `${redacted.slice(0, TEXT_CHARS_MAX)}…` : redacted
}

/** Returns a redacted copy. An error or any other value that is not a record gets a field name. */
export function redactFields(fields: unknown): Record<string, unknown> {
  if (fields === undefined) return {}
  const budget = { values: VALUES_MAX, chars: CHARS_MAX }
  if (isError(fields)) return redactObject({ error: fields }, 0, budget)
  const isRecord =
    typeof fields === 'object' &&
    fields !== null &&
    !(Symbol.iterator in fields) &&
    !hasJson(fields)
  return redactObject(isRecord ? fields : { value: fields }, 0, budget)
}

interface Budget {
  values: number
  chars: number
}

function isSpent({ values, chars }: Budget): boolean {
  return values <= 0 || chars <= 0
}

function redactObject(object: object, depth: number, budget: Budget): Record<string, unknown> {
  const entries: [string, unknown][] = []
  for (const name of Object.keys(object)) {
    if (isSpent(budget)) {
      entries.push(['…', TRUNCATED])
      break
    }
    const value = redactProperty(object, name, depth, budget)
    if (value !== undefined) entries.push([name.slice(0, NAME_CHARS_MAX), value])
  }
  return Object.fromEntries(entries)
}

function redactProperty(object: object, name: string, depth: number, budget: Budget): unknown {
  budget.values -= 1
  budget.chars -= Math.min(name.length, NAME_CHARS_MAX)
  try {
    const value: unknown = Reflect.get(object, name)
    if (value === undefined) return undefined
    return isSensitive(name, value) ? REDACTED : redactValue(value, depth + 1, budget)
  } catch {
    return '[unreadable]'
  }
}

function isSensitive(name: string, value: unknown): boolean {
  const plain = name.toLowerCase().replaceAll(/[^a-z0-9]/g, '')
  if (PAYLOAD_OBJECT_NAME.test(plain)) return typeof value === 'object'
  if (SECRET_NAME.test(plain)) return true
  return PAYLOAD_NAME.test(plain) && typeof value !== 'number' && typeof value !== 'boolean'
}

function redactValue(value: unknown, depth: number, budget: Budget): unknown {
  if (typeof value === 'string') {
    const text = redactText(value)
    budget.chars -= text.length
    return text
  }
  if (typeof value === 'number') return Number.isFinite(value) ? value : String(value)
  if (typeof value === 'boolean' || value === null) return value
  if (typeof value === 'bigint') return String(value)
  if (typeof value !== 'object') return undefined
  if (depth > DEPTH_MAX) return TRUNCATED
  if (isError(value)) return redactObject(describeError(value), depth, budget)
  // The cause of a Prisma adapter's error is a plain object with all fields of the server's error.
  const sqlMessage = describeSqlError(value)
  if (sqlMessage !== undefined) return redactValue(sqlMessage, depth, budget)
  if (ArrayBuffer.isView(value)) return `[${value.byteLength} bytes]`
  if (value instanceof Map || value instanceof Set) return `[${value.size} entries]`
  if (hasJson(value)) return redactValue(value.toJSON(), depth + 1, budget)
  if (!Array.isArray(value)) return redactObject(value, depth, budget)
  const items: unknown[] = []
  while (items.length < value.length && !isSpent(budget))
    items.push(redactProperty(value, String(items.length), depth, budget) ?? null)
  return items.length < value.length ? [...items, TRUNCATED] : items
}

function hasJson(value: object): value is { toJSON(): unknown } {
  return 'toJSON' in value && typeof value.toJSON === 'function'
}

/** Returns the frames of an error, followed by the message and the frames of each cause, as one bounded text. */
export function redactStack(thrown: unknown): string {
  const parts: string[] = []
  // The redacted copy has a bounded depth, and no getter that could throw.
  let logged: unknown = isError(thrown) ? redactFields(thrown)['error'] : undefined
  while (typeof logged === 'object' && logged !== null) {
    const { type, message, stack, cause }: Record<string, unknown> = { ...logged }
    if (typeof stack !== 'string') break
    const frames = stack.split('\n').slice(0, STORED_STACK.framesMax).join('\n')
    parts.push(
      parts.length === 0 ? frames : `Caused by ${String(type)}: ${String(message)}\n${frames}`,
    )
    logged = cause
  }
  return parts.join('\n').slice(0, STORED_STACK.charsMax)
}

function describeError(error: Error): object {
  const { name: type, message, stack = '', cause } = error
  const code: unknown = Reflect.get(error, 'code')
  // The stack begins with the message, whose lines could look like frames.
  const frames = stack
    .replace(message, '')
    .split('\n')
    .filter((line) => line.startsWith('    at '))
    // Knex extends the message later, so the stack can have only a part of it.
    .filter(
      (line) => typeof message !== 'string' || stack.includes(message) || !message.includes(line),
    )
  const errors = listCombinedErrors(error)
  return {
    type,
    code: typeof code === 'string' ? code : undefined,
    message: redactMessage(error),
    ...(isHoldfastError(error) && { fix: error.fix }),
    stack: frames.slice(0, FRAMES_MAX).join('\n'),
    cause,
    errors: errors.length === 0 ? undefined : errors,
  }
}

/** Returns the first errors of an `AggregateError`, or both of a `SuppressedError`, in the order in which they occurred. */
export function listCombinedErrors(error: Error): readonly unknown[] {
  // Compilers that transform `using` have their own class, so `instanceof` would not find it.
  if ('suppressed' in error && 'error' in error) return [error.suppressed, error.error]
  const isAggregate = error instanceof AggregateError || error.name === 'AggregateError'
  const errors: unknown = isAggregate ? Reflect.get(error, 'errors') : undefined
  return Array.isArray(errors) ? errors.slice(0, COMBINED_ERRORS_MAX) : []
}

/** Returns the message of an error without the values that it is known to quote (logged-errors-keep-known-fields). */
export function redactMessage(error: Error): string {
  if (isHoldfastError(error)) return error.message
  // Some clients copy a response's body, or its absence, into `message`.
  if (typeof error.message !== 'string') return '[the message is not text]'
  const sqlMessage = findSqlMessage(error)
  if (sqlMessage !== undefined) return redactText(sqlMessage)
  // `JSON.parse` quotes its input.
  if (error.name === 'SyntaxError' && error.message.endsWith('is not valid JSON'))
    return 'the text is not valid JSON'
  return redactText(error.message)
}

/** Describes the first SQL error among an error, its causes and the errors that they combine. */
function findSqlMessage(error: Error): string | undefined {
  const errors: unknown[] = [error]
  // An array's iterator also visits the elements that are added along the way.
  for (const current of errors) {
    if (isHoldfastError(current) && current.code.startsWith('HF_DB_')) return current.message
    const message = describeSqlError(current)
    if (message !== undefined) return message
    if (isError(current) && errors.length < CAUSES_MAX)
      errors.push(current.cause, ...listCombinedErrors(current))
  }
  return undefined
}
