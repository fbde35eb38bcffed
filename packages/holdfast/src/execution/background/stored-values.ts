/**
 * Validates the application's values that background work stores, and reads them back.
 */
import { type Code, escapeText, HoldfastError, InvalidTokenError } from '../../base/errors/index.ts'
import {
  assertKnownOptions,
  describeIssues,
  type ListOptions,
  type Principal,
  type Schema,
  type Upcasters,
} from '../../model/index.ts'
import {
  type Serialized,
  serialize,
  unstorable,
  validate,
} from '../../model/serialization/index.ts'
import { listCombinedErrors, redactMessage, redactText } from '../../telemetry/index.ts'
import { parsePrincipal } from '../auth/index.ts'

const ID_CHARS_MAX = 255
const MESSAGE_CHARS_MAX = 500
const ERROR_DEPTH_MAX = 3
const PAGE_SIZE = { default: 100, max: 1_000 }

/** The conversions of one feature. They throw its error, in which `what` names the value. */
export class StoredValues {
  readonly #code: Code
  readonly #bytesMax: number

  constructor(code: Code, bytesMax: number) {
    this.#code = code
    this.#bytesMax = bytesMax
  }

  readonly invalidValue = (detail: string, cause?: unknown): HoldfastError =>
    new HoldfastError(this.#code, { detail, cause })

  readonly serializeBounded = async (
    schema: Schema,
    value: unknown,
    what: string,
  ): Promise<Serialized> => {
    const result = await serialize(schema, value, 'stored')
    if (result.issues !== undefined)
      throw this.invalidValue(`${what} is invalid: ${describeIssues(result.issues)}`, result.cause)
    const bytes = Buffer.byteLength(result.text ?? '')
    if (bytes <= this.#bytesMax) return result
    throw this.invalidValue(`${what} has ${bytes} bytes, but the limit is ${this.#bytesMax}`)
  }

  /** Upcasts a stored value to the current version and parses it. */
  readonly parseStored = async (
    schema: Schema,
    current: { readonly version: number; readonly upcast: Upcasters },
    json: unknown,
    version: number,
    what: string,
  ): Promise<unknown> => {
    const result = await validate(schema, this.upcastStored(current, json, version, what))
    if (result.issues === undefined) return result.value
    throw this.invalidValue(`${what} does not match its schema: ${describeIssues(result.issues)}`)
  }

  /** Returns a copy of stored JSON in the current version. */
  readonly upcastStored = (
    current: { readonly version: number; readonly upcast: Upcasters },
    json: unknown,
    version: number,
    what: string,
  ): unknown => {
    if (version !== current.version && current.upcast[version] === undefined)
      throw this.invalidValue(`${what} has version ${version}, which this release cannot read`)
    let value = structuredClone(json)
    try {
      for (let from = version; from < current.version; from += 1)
        value = current.upcast[from]?.(value)
    } catch (cause) {
      throw this.invalidValue(`an upcaster of ${what} threw ${describeError(cause)}`, cause)
    }
    return value
  }

  /** Checks an ID or a key. */
  readonly checkIdentifier = (value: unknown, what: string): string => {
    if (typeof value !== 'string' || value.length === 0 || value.length > ID_CHARS_MAX)
      throw this.invalidValue(`${what} must be a string of 1 to ${ID_CHARS_MAX} characters`)
    const problem = unstorable(value)
    if (problem !== undefined) throw this.invalidValue(`${what} ${problem}`)
    return value
  }

  /** Parses a principal that code outside a handler has supplied. */
  readonly checkPrincipal = async (
    { name, principal }: { name: string; principal: Schema | undefined },
    value: object,
  ): Promise<Principal> => {
    const parsed =
      principal === undefined
        ? { problem: 'it is not declared with a contract that has a `principal`' }
        : await parsePrincipal(principal, Object(value))
    if ('principal' in parsed) return parsed.principal
    throw this.invalidValue(`the principal for '${name}' is invalid: ${parsed.problem}`)
  }

  /** Checks the options of a list, and returns them as SQL parameters. */
  readonly checkPage = (
    options: ListOptions<string>,
    statuses: readonly string[],
  ): { status: string | null; after: string | null; limit: number } => {
    assertKnownOptions('list', options, ['status', 'after', 'limit'])
    const { status = null, after = null, limit = PAGE_SIZE.default } = options
    if (status !== null && !statuses.includes(status))
      throw this.invalidValue(`status must be one of ${statuses.join(', ')}`)
    if (!Number.isInteger(limit) || limit < 1 || limit > PAGE_SIZE.max)
      throw this.invalidValue(`limit must be an integer from 1 to ${PAGE_SIZE.max}`)
    if (after !== null && (typeof after !== 'string' || !after || unstorable(after) !== undefined))
      throw new InvalidTokenError('`after` must be an ID from the previous page')
    return { status, after, limit }
  }
}

/** Describes any thrown value in one bounded line that PostgreSQL can store and a log can show. It never throws. */
export function describeError(error: unknown): string {
  return toStoredText(summarizeError(error, 0))
}

function summarizeError(error: unknown, depth: number): string {
  try {
    if (error instanceof HoldfastError) return `${error.code}: ${error.message}`
    if (!(error instanceof Error)) {
      const message: unknown = Object(error).message ?? error
      const isText = typeof message === 'string' && message !== ''
      return isText ? redactText(message) : `a value of type ${typeof error}`
    }
    // `fetch` gives its reason, such as ECONNREFUSED, only in the cause, and a socket can give it without a message.
    const code: unknown = Object(error.message === '' ? error : error.cause).code
    const reason = typeof code === 'string' && /^[A-Z_]{1,64}$/.test(code) ? ` (${code})` : ''
    const combined = depth < ERROR_DEPTH_MAX ? listCombinedErrors(error) : []
    const list = combined.map((each) => summarizeError(each, depth + 1)).join('; ')
    return `${error.name}: ${redactMessage(error)}${reason}${list && ` [${list}]`}`
  } catch {
    return 'an error that cannot be read'
  }
}

/** Shortens and escapes text from an untrusted source. */
export function toStoredText(text: string): string {
  return escapeText(text.slice(0, MESSAGE_CHARS_MAX).toWellFormed())
}
