/**
 * Validates the JSON parameters of an admin request.
 */
import { HoldfastError } from '../base/errors/error.ts'
import { parseTimeArgument } from '../base/time/arguments.ts'

const TEXT_CHARS_MAX = 4_096

/** Reads the parameters of one request. Each method throws HF_USAGE if a value is invalid. */
export class Parameters {
  readonly #values: Map<string, unknown>

  /** Rejects names other than `known`, because an ignored filter would widen a change. */
  constructor(json: unknown, known: readonly string[]) {
    if (typeof json !== 'object' || json === null || Array.isArray(json))
      throw invalid('the parameters must be a JSON object')
    this.#values = new Map(Object.entries(json))
    const unknown = [...this.#values.keys()].find((name) => !known.includes(name))
    if (unknown !== undefined) throw invalid(`unknown parameter '${unknown.slice(0, 60)}'`)
  }

  /** Returns a value that the caller validates. */
  raw(name: string): unknown {
    return this.#values.get(name)
  }

  /** Returns all values, to forward them to an operation that validates them. */
  all(): Record<string, unknown> {
    return Object.fromEntries(this.#values)
  }

  text(name: string): string {
    const value = this.optionalText(name)
    if (value === undefined) throw invalid(`the parameter '${name}' is missing`)
    return value
  }

  optionalText(name: string): string | undefined {
    const value = this.raw(name)
    if (value === undefined) return undefined
    const isText = typeof value === 'string' && value.isWellFormed() && !value.includes('\0')
    if (isText && value.length <= TEXT_CHARS_MAX) return value
    throw invalid(`the parameter '${name}' must be text of at most ${TEXT_CHARS_MAX} characters`)
  }

  /** Reads a time with an offset or a zone, and returns it in milliseconds since the Unix epoch. */
  time(name: string): number {
    return parseTimeArgument(`the parameter '${name}'`, this.text(name))
  }

  flag(name: string): boolean | undefined {
    const value = this.raw(name)
    if (value === undefined || typeof value === 'boolean') return value
    throw invalid(`the parameter '${name}' must be true or false`)
  }

  oneOf<const Choice extends string>(name: string, choices: readonly Choice[]): Choice | undefined {
    const value = this.raw(name)
    const found = choices.find((each) => each === value)
    if (found !== undefined || value === undefined) return found
    throw invalid(`the parameter '${name}' must be one of ${choices.join(', ')}`)
  }

  /** Accepts a number or, as in a query string, its text. */
  number(name: string, min = 0, max: number = Number.MAX_SAFE_INTEGER): number | undefined {
    const raw = this.raw(name)
    if (raw === undefined) return undefined
    const value = typeof raw === 'string' && raw.trim() !== '' ? Number(raw) : raw
    if (typeof value === 'number' && value >= min && value <= max) return value
    throw invalid(`the parameter '${name}' must be a number from ${min} to ${max}`)
  }
}

function invalid(detail: string): HoldfastError {
  return new HoldfastError('HF_USAGE', { detail })
}
