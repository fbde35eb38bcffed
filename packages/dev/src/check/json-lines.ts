/**
 * Parses histories in JSON Lines format, with one operation per line:
 *
 *     {"process":"a","call":0,"return":3,"input":{"f":"write","key":"x","value":1}}
 *     {"process":"b","call":1,"return":5,"input":{"f":"read","key":"x"},"output":1}
 *     {"process":"c","call":2,"input":{"f":"cas","key":"x","expected":1,"value":2}}
 *
 * `call` and `return` are times from the same clock. If `return` is missing or `null`, the outcome
 * is unknown. `key` may be omitted if there is only one object. The operations determine the model:
 *   - `read`, `write`, `cas`: a register that holds a string, number, boolean or null, initially
 *     null. The `output` of `read` is the value, and that of `cas` is true or false.
 *   - `get`, `put`, `append`: a store of strings, initially ''. `key` is required.
 * Omit operations that definitely had no effect. Lines may be in any order.
 */
import type { KvInput, KvOutput } from './kv.ts'
import {
  type History,
  invalidHistoryError,
  isExact,
  splitLines,
  type Operation,
} from './history.ts'
import type { RegisterInput, RegisterOutput, Scalar } from './register.ts'

/** A history together with the name of its model. */
export type ModelledHistory =
  | { readonly model: 'register'; readonly history: History<RegisterInput, RegisterOutput> }
  | { readonly model: 'kv'; readonly history: History<KvInput, KvOutput> }

type Fields = Readonly<Record<string, unknown>>

/** Parses a JSON Lines history. @throws HF_HISTORY_INVALID (effect none) with the line number. */
export function readJsonLines(text: string): ModelledHistory {
  const registers: Operation<RegisterInput, RegisterOutput>[] = []
  const stores: Operation<KvInput, KvOutput>[] = []
  for (const [index, line] of splitLines(text).entries()) {
    if (line.trim() === '') continue
    const reader = new LineReader(line, index + 1)
    const { model, operation } = reader.read()
    if (model === 'kv') stores.push(operation)
    else registers.push(operation)
    if (registers.length > 0 && stores.length > 0)
      throw reader.createError('a history cannot mix read, write and cas with get, put and append')
  }
  return stores.length > 0
    ? { model: 'kv', history: stores }
    : { model: 'register', history: registers }
}

type ModelledOperation =
  | { readonly model: 'register'; readonly operation: Operation<RegisterInput, RegisterOutput> }
  | { readonly model: 'kv'; readonly operation: Operation<KvInput, KvOutput> }

/** Parses and validates the fields of one line. */
class LineReader {
  readonly #number: number
  readonly #fields: Fields
  readonly #input: Fields

  constructor(line: string, number: number) {
    this.#number = number
    this.#fields = this.#object(tryParseJson(line), 'the line')
    this.#input = this.#object(this.#fields['input'], 'input')
  }

  createError(problem: string): Error {
    return invalidHistoryError(`line ${this.#number}: ${problem}`)
  }

  read(): ModelledOperation {
    const invocation = { process: this.#process(), invokedAt: this.#time('call') }
    switch (this.#input['f']) {
      case 'read':
      case 'write':
      case 'cas': {
        const input = this.#registerInput(this.#input['f'])
        const output = this.#scalar(this.#fields, 'output')
        return {
          model: 'register',
          operation: { ...invocation, input, ...this.#completion(output) },
        }
      }
      case 'get':
      case 'put':
      case 'append': {
        const input = this.#kvInput(this.#input['f'])
        const isCompletedGet = input.f === 'get' && this.#isCompleted
        const output = isCompletedGet ? this.#string(this.#fields, 'output') : null
        return { model: 'kv', operation: { ...invocation, input, ...this.#completion(output) } }
      }
      default:
        throw this.createError('input.f must be one of read, write, cas, get, put, append')
    }
  }

  #registerInput(f: RegisterInput['f']): RegisterInput {
    const key = this.#input['key'] === undefined ? {} : { key: this.#string(this.#input, 'key') }
    if (f === 'read') {
      if (this.#isCompleted && this.#fields['output'] === undefined)
        throw this.createError(
          'a completed read must have an output; use null for an empty register',
        )
      return { f, ...key }
    }
    const value = this.#requiredInput('value')
    if (f === 'write') return { f, ...key, value }
    if (this.#isCompleted && typeof this.#fields['output'] !== 'boolean')
      throw this.createError('the output of a cas must be true or false')
    return { f, ...key, expected: this.#requiredInput('expected'), value }
  }

  /** Reads an input field that must be present, although it may be null. */
  #requiredInput(name: string): Scalar {
    if (this.#input[name] === undefined) throw this.createError(`input.${name} is required`)
    return this.#scalar(this.#input, name)
  }

  #kvInput(f: KvInput['f']): KvInput {
    const key = this.#string(this.#input, 'key')
    return f === 'get' ? { f, key } : { f, key, value: this.#string(this.#input, 'value') }
  }

  get #isCompleted(): boolean {
    return (this.#fields['return'] ?? null) !== null
  }

  #completion<Output>(output: Output): { readonly completion?: { at: number; output: Output } } {
    if (!this.#isCompleted && (this.#fields['output'] ?? null) !== null)
      throw this.createError('output is set, but return is missing')
    if (!this.#isCompleted) return {}
    const [call, at] = [this.#time('call'), this.#time('return')]
    if (at < call) throw this.createError(`return (${at}) must not be earlier than call (${call})`)
    return { completion: { at, output } }
  }

  #process(): string {
    const process = this.#fields['process']
    if (typeof process === 'string' || typeof process === 'number') return String(process)
    throw this.createError('process must be a string or a number')
  }

  #time(name: 'call' | 'return'): number {
    const value = this.#fields[name]
    if (typeof value !== 'number') throw this.createError(`${name} must be a number`)
    if (isExact(value)) return value
    throw this.createError(
      `${name} exceeds 2^53 and would lose precision; use times relative to the first operation`,
    )
  }

  #string(fields: Fields, name: string): string {
    const value = fields[name]
    if (typeof value === 'string') return value
    throw this.createError(`${name} must be a string`)
  }

  #scalar(fields: Fields, name: string): Scalar {
    const value = fields[name] ?? null
    if (value === null) return null
    if (typeof value === 'number' && !isExact(value))
      throw this.createError(`${name} exceeds 2^53 and would lose precision; write it as a string`)
    if (typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean')
      return value
    throw this.createError(`${name} must be a string, number, boolean or null`)
  }

  #object(value: unknown, name: string): Fields {
    if (isFields(value)) return value
    throw this.createError(`${name} must be a JSON object`)
  }
}

/** Returns true for a JSON object. Its values need no check, because `Fields` allows any value. */
function isFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

function tryParseJson(line: string): unknown {
  try {
    return JSON.parse(line)
  } catch {
    return undefined
  }
}
