/**
 * Validates the application's values that background work stores, and reads them back.
 */
import { hash } from 'node:crypto'
import { toServerEncoding } from '../../db/server-encoding.ts'
import type { Code } from '../../base/errors/code.ts'
import { escapeText } from '../../base/errors/escape.ts'
import { HoldfastError, type HoldfastErrorOptions } from '../../base/errors/error.ts'
import { isError } from '../../base/errors/is-error.ts'
import { describeIssues, type Schema } from '../../model/schema.ts'
import type { Principal } from '../../model/principal.ts'
import type { Upcasters } from '../../model/versions.ts'
import { mayHaveMarks } from '../../model/serialization/stored-json.ts'
import {
  readStored,
  type Rejection,
  serialize,
  type Serialized,
  type SerializedWork,
  serializeWork,
} from '../../model/serialization/serialize.ts'
import { unstorable } from '../../model/serialization/encoder.ts'
import { andThen, validate } from '../../model/serialization/validate.ts'
import { describeSqlError } from '../../telemetry/sql-errors.ts'
import { listCombinedErrors, redactMessage, redactText } from '../../telemetry/redact.ts'
import { parsePrincipal } from '../principal.ts'

const ID_CHARS_MAX = 255
const KEY_PREFIX_CHARS = 200
const MESSAGE_CHARS_MAX = 500
const ERROR_DEPTH_MAX = 3

/** The conversions of one feature. They throw its error, in which `what` names the value. */
export class StoredValues {
  readonly #code: Code
  readonly #bytesMax: number

  constructor(code: Code, bytesMax: number) {
    this.#code = code
    this.#bytesMax = bytesMax
  }

  readonly invalidValue = (
    detail: string,
    options: Pick<HoldfastErrorOptions, 'cause' | 'fix'> = {},
  ): HoldfastError =>
    new HoldfastError(this.#code, { detail, cause: options.cause, fix: options.fix })

  /** Validates a value, and returns the text to store, which includes its defaults. */
  readonly serializeBounded = async (
    schema: Schema,
    value: unknown,
    what: string,
  ): Promise<SerializedWork> => this.serializeNow(schema, value, what)

  /** Like `serializeBounded`, but returns a promise only if the schema does. */
  readonly serializeNow = (
    schema: Schema,
    value: unknown,
    what: string,
  ): SerializedWork | Promise<SerializedWork> => {
    if (typeof value === 'function')
      throw this.invalidValue(`${what} is a function. Pass the data that it returns`)
    return andThen(serializeWork(schema, value, 'stored'), (result) =>
      this.#checkSerialized(result, what),
    )
  }

  /** Validates the input of a call, whose defaults the callee applies. */
  readonly serializeCallInput = async (
    schema: Schema,
    value: unknown,
    what: string,
  ): Promise<Serialized> => this.#checkSerialized(await serialize(schema, value, 'input'), what)

  #checkSerialized<Result extends Serialized>(result: Result | Rejection, what: string): Result {
    if (result.issues !== undefined && result.isTooLarge === true) throw this.tooLarge(what)
    if (result.issues !== undefined)
      throw this.invalidValue(`${what} is invalid: ${describeIssues(result.issues)}`, {
        cause: result.cause,
        fix: 'Correct the fields that the message names, or the schema if it is too strict.',
      })
    const bytes = Buffer.byteLength(result.text ?? '')
    if (bytes <= this.#bytesMax) return result
    throw this.tooLarge(what)
  }

  /** Returns the error for a value that exceeds the limit. Its detail has the remedy, because only that is stored. */
  readonly tooLarge = (what: string): HoldfastError =>
    this.invalidValue(
      `${what} has more than ${this.#bytesMax} bytes, which is the limit. Save it elsewhere, and use its ID`,
      {
        fix: 'Store the data elsewhere, such as in a table or an object store. The limit applies to its JSON in UTF-8.',
      },
    )

  /** Upcasts a stored value to the current version and parses it. */
  readonly parseStored = async (
    schema: Schema,
    current: { readonly version: number; readonly upcast: Upcasters },
    text: string | null,
    version: number,
    what: string,
  ): Promise<unknown> => {
    const read = (): unknown => this.upcastStored(schema, current, text, version, what)
    const verdict = validate(schema, read())
    const result = verdict instanceof Promise ? await verdict : verdict
    if (result.issues === undefined) return result.value
    if (text !== null && mayHaveMarks(text)) {
      // The value may predate its schema, which then converts a `Date` as it would for a new value.
      const converted = await serialize(schema, read(), 'stored')
      if (converted.issues === undefined) return converted.parsed
    }
    throw this.invalidValue(`${what} does not match its schema: ${describeIssues(result.issues)}`, {
      fix:
        'Let the schema accept what is stored, for example with a default. ' +
        'For an input or an event, you can instead increase `version` and add an `upcast` function.',
    })
  }

  /** Returns the data of stored text in the current version. */
  readonly upcastStored = (
    schema: Schema,
    current: { readonly version: number; readonly upcast: Upcasters },
    text: string | null,
    version: number,
    what: string,
  ): unknown => {
    if (version !== current.version && current.upcast[version] === undefined)
      throw this.invalidValue(`${what} has version ${version}, which this release cannot read`, {
        fix: `Deploy code that has version ${version}, or an \`upcast\` function for it.`,
      })
    let value = text === null ? undefined : readStored(schema, text)
    try {
      for (let from = version; from < current.version; from += 1)
        value = current.upcast[from]?.(value)
    } catch (cause) {
      throw this.invalidValue(`an upcaster of ${what} threw ${describeError(cause)}`, {
        cause,
        fix: 'Correct the `upcast` function, and deploy it.',
      })
    }
    return value
  }

  /** Checks a key, which can have any characters, and returns the result of `toStoredKey`. */
  readonly checkKey = (value: unknown, what: string): string =>
    toStoredKey(this.#checkLength(value, what))

  /** Like `checkKey`, but for any length, because only a hash of a unique key is stored. */
  readonly checkUniqueKey = (value: unknown): string => {
    if (typeof value === 'string' && value !== '') return toStoredKey(value)
    throw this.invalidValue('`uniqueKey` must be a string that is not empty')
  }

  /** Checks an ID, which is stored as it is, because the application reads it back. */
  readonly checkIdentifier = (value: unknown, what: string): string => {
    const id = this.#checkLength(value, what)
    const problem = unstorable(id)
    if (problem !== undefined) throw this.invalidValue(`${what} ${problem}`)
    return id
  }

  #checkLength(value: unknown, what: string): string {
    if (typeof value === 'string' && value.length > 0 && value.length <= ID_CHARS_MAX) return value
    throw this.invalidValue(`${what} must be a string of 1 to ${ID_CHARS_MAX} characters`)
  }

  /** Parses a principal that code outside a handler has supplied. */
  readonly checkPrincipal = async (
    { name, principal }: { name: string; principal: Schema | undefined },
    value: object,
  ): Promise<Principal> => {
    const parsed =
      principal === undefined
        ? { problem: 'its declaration has no schema for a principal' }
        : await parsePrincipal(principal, Object(value))
    if ('principal' in parsed) return parsed.principal
    throw this.invalidValue(`the principal for '${name}' is invalid: ${parsed.problem}`)
  }
}

/** Describes any thrown value in one bounded line that PostgreSQL can store and a log can show. It never throws. */
export function describeError(error: unknown): string {
  return toStoredText(summarizeError(error, 0))
}

function summarizeError(error: unknown, depth: number): string {
  try {
    if (error instanceof HoldfastError) return `${error.code}: ${error.message}`
    if (!isError(error)) {
      const message: unknown = describeSqlError(error) ?? Object(error).message ?? error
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
  return toServerEncoding(escapeText(text.slice(0, MESSAGE_CHARS_MAX).toWellFormed()))
}

/** Makes diagnostic text storable, without shortening it or joining its lines. */
export function toStorableLines(text: string): string {
  return toServerEncoding(replaceUnstorable(text))
}

/** Replaces NUL and lone surrogates, which PostgreSQL cannot store as text, with U+FFFD. */
function replaceUnstorable(text: string): string {
  return text.toWellFormed().replaceAll('\0', '\uFFFD')
}

/**
 * Returns a key as text that PostgreSQL can store, which is usually the key itself. Otherwise it is
 * a readable prefix and a hash. A key that looks like such a result is hashed too, so distinct keys stay distinct.
 */
export function toStoredKey(key: string): string {
  if (unstorable(key) === undefined && !/\uFFFD#[\w-]{43}$/.test(key)) return key
  const digest = hash('sha256', JSON.stringify(key), 'base64url')
  return `${replaceUnstorable(key.slice(0, KEY_PREFIX_CHARS))}\uFFFD#${digest}`
}
