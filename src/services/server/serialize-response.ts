/**
 * Validates a handler's result against the contract and serializes it as the response body.
 *
 * Invariants:
 *   only-refuse-creates-business-errors: A result is a business error only if this run's `refuse` created it. Data that
 *     merely resembles one is ordinary output.
 *   stored-response-holds-both-forms: Holdfast callers receive the schema's input and parse it. Clients of the public
 *     route receive the parsed result. A stored response holds both forms if they differ, because either kind of client
 *     may request a replay.
 *   http-metadata-stays-public: The status and headers of the public route are stored with the body, and internal
 *     callers never receive them.
 *   cookies-need-their-own-commit: A cookie with a value may be a session. It is never stored, and a command sends it
 *     only in the response to the request whose writes have committed.
 */
import { assert } from '../../core/base/errors/assert.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { describeIssues, type Schema } from '../../core/model/schema.ts'
import type { Refusal } from '../../calls/model/refusal.ts'
import {
  jsonOf,
  parsedAsData,
  type Rejection,
  serialize,
  type Serialized,
} from '../../core/model/serialization/serialize.ts'
import { andThen } from '../../core/model/serialization/validate.ts'
import { RESPONSE_BYTES_MAX } from '../../calls/client/send.ts'
import { serializeRefusal, REFUSED_STATUS } from '../../core/http/problem-details.ts'
import { type ResponseHead, ResponseHeadBuilder } from './http/response-head.ts'
import type { CallableOperation } from './router.ts'

/** A serialized response. */
export interface EncodedResult {
  readonly status: number
  readonly body: string
  readonly isRefused: boolean
  /** The result of a handler with a streamed output. `body` then has only the head, and what a command stores. */
  readonly streamed?: unknown
  /** The cookies to send, in place of those in `body` (cookies-need-their-own-commit). */
  readonly cookies?: readonly string[] | undefined
}

type Refuse = Readonly<Record<string, (data: unknown) => Refusal>>

const NO_REFUSALS: Refuse = {}

/** Provides `refuse` for one run of a handler, and encodes the result of that run. */
export class ResultEncoder {
  readonly refuse: Refuse
  readonly response: ResponseHeadBuilder = new ResponseHeadBuilder()
  readonly #operation: CallableOperation
  readonly #isPublic: boolean
  readonly #traceId: string
  /**
   * The business errors that `refuse` has created. It is `undefined` for the many operations that
   * declare none.
   */
  readonly #created: Set<unknown> | undefined

  /** `isPublic` is true if the request used the contract's `http.route`. */
  constructor(operation: CallableOperation, isPublic: boolean, traceId: string) {
    this.#isPublic = isPublic
    this.#traceId = traceId
    this.#operation = operation
    this.#created = isEmpty(operation.refuses) ? undefined : new Set()
    this.refuse = this.#created === undefined ? NO_REFUSALS : createRefuse(operation, this.#created)
  }

  /**
   * Validates and serializes the handler's result.
   *
   * @throws HF_HANDLER_FAILED (effect none) if the result violates the contract, or if the handler
   *   created a business error but returned a success.
   */
  encode(result: unknown): EncodedResult | Promise<EncodedResult> {
    const operation = this.#operation
    const code = this.isRefusal(result) ? result['~refusal'] : undefined
    if (code === undefined && (this.#created?.size ?? 0) > 0) throw unreturnedRefusalError()
    if (code === undefined && operation.streaming !== undefined) {
      const stored = operation.kind === 'command' ? String(result) : ''
      const body = ['', stored, JSON.stringify(this.response.build(200))].join(SEPARATOR)
      return {
        status: 200,
        body,
        isRefused: false,
        streamed: result,
        cookies: this.response.cookies,
      }
    }
    const serialized = this.isRefusal(result)
      ? serialize(refusalSchema(operation, result), result.data, 'business error')
      : serialize(operation.output, result, 'output')
    return andThen(serialized, (value) => {
      if (value.issues !== undefined) throw contractViolationError(operation, code, value)
      const status = internalStatus(operation, code)
      const head = this.#buildHead(status, publicStatus(operation, code))
      const body = buildStoredBody(operation, code, value, {
        isPublic: this.#isPublic,
        head,
        traceId: this.#traceId,
      })
      const isRefused = code !== undefined
      const isRolledBack = isRefused && operation.kind === 'command'
      return { status, body, isRefused, cookies: isRolledBack ? undefined : this.response.cookies }
    })
  }

  /** Returns `undefined` if the public response needs nothing that the internal one lacks. */
  #buildHead(internal: number, status: number): ResponseHead | undefined {
    const { http } = this.#operation
    if (http === undefined || (this.response.isEmpty && status === internal)) return undefined
    return this.response.build(status)
  }

  isRefusal(result: unknown): result is Refusal {
    return this.#created !== undefined && this.#created.has(result)
  }
}

function publicStatus({ http }: CallableOperation, code: string | undefined): number {
  if (code === undefined) return http?.status ?? 200
  const status = http?.errorStatus?.[code]
  return typeof status === 'number' ? status : REFUSED_STATUS
}

/** An internal caller needs the body, and does not follow redirects. */
function internalStatus(operation: CallableOperation, code: string | undefined): number {
  if (code !== undefined) return REFUSED_STATUS
  const status = publicStatus(operation, code)
  return status < 204 ? status : 200
}

function createRefuse(operation: CallableOperation, created: Set<unknown>): Refuse {
  return Object.fromEntries(
    Object.keys(operation.refuses).map((code) => [
      code,
      (data: unknown): Refusal => {
        const refusal = { '~refusal': code, data }
        created.add(refusal)
        return refusal
      },
    ]),
  )
}

function unreturnedRefusalError(): HoldfastError {
  return new HoldfastError('HF_HANDLER_FAILED', {
    detail: 'the handler called `refuse` but did not return the result',
    fix: 'Write `return refuse.name(data)`. It does not throw.',
  })
}

function isEmpty(record: object): boolean {
  for (const _ in record) return false
  return true
}

function refusalSchema(operation: CallableOperation, refusal: Refusal): Schema {
  const schema = operation.refuses[refusal['~refusal']]
  assert(schema !== undefined, 'only declared business errors can be created')
  return schema
}

/** Separates the internal body, the public body and the public head. JSON has no line breaks. */
const SEPARATOR = '\n'

/**
 * Returns the response body for one client, from the `body` of an `EncodedResult` (stored-response-holds-both-forms).
 */
export function bodyFor(reply: string, isPublic: boolean): string {
  const at = reply.indexOf(SEPARATOR)
  if (at === -1) return reply
  return isPublic ? (reply.split(SEPARATOR, 2)[1] ?? '') : reply.slice(0, at)
}

/** Returns the head of the public response from the `body` of an `EncodedResult`, if it has one. */
export function headOf(reply: string): ResponseHead | undefined {
  const [, , head] = reply.split(SEPARATOR, 3)
  // `buildStoredBody` wrote it.
  return head === undefined ? undefined : (JSON.parse(head) as ResponseHead)
}

/** Returns the `body` of an `EncodedResult` with these receipts in its head. */
export function storeReceipts(
  { status, body }: EncodedResult,
  receipts: readonly string[],
): string {
  if (receipts.length === 0) return body
  const head: ResponseHead = { status, ...headOf(body), receipts }
  return [bodyFor(body, false), bodyFor(body, true), JSON.stringify(head)].join(SEPARATOR)
}

/** `code` names the business error, and is `undefined` for an output. */
function buildStoredBody(
  operation: CallableOperation,
  code: string | undefined,
  value: Serialized,
  {
    isPublic,
    head,
    traceId,
  }: {
    readonly isPublic: boolean
    readonly head: ResponseHead | undefined
    readonly traceId: string
  },
): string {
  const needsBoth = operation.kind === 'command' && operation.keyed && operation.http !== undefined
  if (!needsBoth && !isPublic) return internalBody(operation, code, value)
  const internal = needsBoth ? internalBody(operation, code, value) : ''
  const parsed = publicBody(operation, code, value, traceId)
  if (head !== undefined) return [internal, parsed, JSON.stringify(head)].join(SEPARATOR)
  return parsed === internal || !needsBoth ? parsed : `${internal}${SEPARATOR}${parsed}`
}

function internalBody(
  operation: CallableOperation,
  code: string | undefined,
  value: Serialized,
): string {
  // An operation without an output responds with `null`, so that every response is JSON.
  const body =
    code === undefined ? (value.text ?? 'null') : errorBody(operation, code, jsonOf(value))
  // A UTF-16 unit takes at most three bytes in UTF-8.
  const bytes = 3 * body.length <= RESPONSE_BYTES_MAX ? 0 : Buffer.byteLength(body)
  if (bytes <= RESPONSE_BYTES_MAX) return body
  const message = `it has ${bytes} bytes, and callers read at most ${RESPONSE_BYTES_MAX}. Return less, or one page at a time`
  throw contractViolationError(operation, code, { issues: [{ message }] })
}

function publicBody(
  operation: CallableOperation,
  code: string | undefined,
  value: Serialized,
  traceId: string,
): string {
  const data = parsedAsData(value)
  if (data.issues !== undefined) throw contractViolationError(operation, code, data)
  return code === undefined
    ? JSON.stringify(data.json ?? null)
    : errorBody(operation, code, data.json, { status: publicStatus(operation, code), traceId })
}

function errorBody(
  operation: CallableOperation,
  code: string,
  data: unknown,
  route?: Parameters<typeof serializeRefusal>[3],
): string {
  return serializeRefusal(`${operation.contract}.${operation.name}`, code, data, route)
}

function contractViolationError(
  operation: CallableOperation,
  code: string | undefined,
  rejection: Rejection,
): HoldfastError {
  const subject = code === undefined ? 'the response' : `refusal '${code}'`
  return new HoldfastError('HF_HANDLER_FAILED', {
    detail: `${subject} of ${operation.contract}.${operation.name} violates the contract: ${describeIssues(rejection.issues)}`,
    fix: 'Return a value that matches the contract. The transaction was rolled back.',
    cause: rejection.cause,
  })
}
