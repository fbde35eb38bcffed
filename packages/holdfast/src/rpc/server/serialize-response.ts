/**
 * From what a handler returned to the bytes of its answer, checked against the contract.
 *
 * Invariants:
 *   R1. A refusal is one only if this run's own `refuse` made it: data that looks like one is data.
 *   R2. Holdfast callers receive the schema's input and parse it. Clients of the public route receive the
 *       parsed result. A stored response holds both forms if they differ, because either may ask for a replay.
 */
import { assert, HoldfastError } from '../../errors/index.ts'
import { describeIssues, type Refusal, type Schema } from '../../model/index.ts'
import {
  jsonOf,
  parsedAsData,
  type Rejection,
  type Serialized,
  serialize,
  andThen,
} from '../../serialization/index.ts'
import { ANSWER_BYTES_MAX } from '../client/send.ts'
import { refusalText, REFUSED_STATUS } from '../protocol/problem-details.ts'
import type { Asked } from './router.ts'

/** An answer, serialised. */
export interface Answering {
  readonly status: number
  readonly reply: string
  readonly isRefused: boolean
}

type Refuse = Readonly<Record<string, (data: unknown) => Refusal>>

const NOTHING_TO_REFUSE: Refuse = {}

/** The `refuse` of one run of a handler, and the way from the run's result to its answer. */
export class Refuser {
  readonly refuse: Refuse
  readonly #asked: Asked
  readonly #isPublic: boolean
  /** Only `refuse` puts anything into the set; most operations can refuse nothing. */
  readonly #made: Set<unknown> | undefined

  /** `isPublic`: the request came by the contract's `http.route`. */
  constructor(asked: Asked, isPublic: boolean) {
    this.#isPublic = isPublic
    this.#asked = asked
    this.#made = isEmpty(asked.refuses) ? undefined : new Set()
    this.refuse = this.#made === undefined ? NOTHING_TO_REFUSE : refuseInto(asked, this.#made)
  }

  /** @throws HF_HANDLER_FAILED (effect none) if the result breaks the contract. */
  answer(result: unknown): Answering | Promise<Answering> {
    const asked = this.#asked
    const code = this.#isRefusal(result) ? result['~refusal'] : undefined
    const serialized = this.#isRefusal(result)
      ? serialize(refusalSchema(asked, result), result.data, 'business error')
      : serialize(asked.output, result, 'output')
    return andThen(serialized, (value) => {
      if (value.issues !== undefined) throw invalid(asked, code, value)
      return {
        status: code === undefined ? (asked.http?.status ?? 200) : REFUSED_STATUS,
        reply: replyOf(asked, code, value, this.#isPublic),
        isRefused: code !== undefined,
      }
    })
  }

  #isRefusal(result: unknown): result is Refusal {
    return this.#made !== undefined && this.#made.has(result)
  }
}

function refuseInto(asked: Asked, made: Set<unknown>): Refuse {
  return Object.fromEntries(
    Object.keys(asked.refuses).map((code) => [
      code,
      (data: unknown): Refusal => {
        const refusal = { '~refusal': code, data }
        made.add(refusal)
        return refusal
      },
    ]),
  )
}

function isEmpty(record: object): boolean {
  for (const _ in record) return false
  return true
}

function refusalSchema(asked: Asked, refusal: Refusal): Schema {
  const schema = asked.refuses[refusal['~refusal']]
  assert(schema !== undefined, 'only declared refusals can be made')
  return schema
}

/** Separates the two forms of a stored response. `JSON.stringify` never writes a line break. */
const SEPARATOR = '\n'

/** The response body for one client, from the `reply` of an `Answering` (R2). */
export function bodyFor(reply: string, isPublic: boolean): string {
  const at = reply.indexOf(SEPARATOR)
  if (at === -1) return reply
  return isPublic ? reply.slice(at + 1) : reply.slice(0, at)
}

/** `code` names the business error, and is `undefined` for an output. */
function replyOf(
  asked: Asked,
  code: string | undefined,
  value: Serialized,
  isPublic: boolean,
): string {
  const needsBoth = asked.kind === 'command' && asked.keyed && asked.http !== undefined
  if (!needsBoth) return (isPublic ? publicBody : internalBody)(asked, code, value)
  const internal = internalBody(asked, code, value)
  const parsed = publicBody(asked, code, value)
  return parsed === internal ? internal : `${internal}${SEPARATOR}${parsed}`
}

function internalBody(asked: Asked, code: string | undefined, value: Serialized): string {
  // An operation without an output responds with `null`, so that every response is JSON.
  const body = code === undefined ? (value.text ?? 'null') : errorBody(asked, code, jsonOf(value))
  // A UTF-16 unit takes at most three bytes in UTF-8.
  const bytes = 3 * body.length <= ANSWER_BYTES_MAX ? 0 : Buffer.byteLength(body)
  if (bytes <= ANSWER_BYTES_MAX) return body
  const message = `it has ${bytes} bytes, and callers read at most ${ANSWER_BYTES_MAX}. Return less, or one page at a time`
  throw invalid(asked, code, { issues: [{ message }] })
}

function publicBody(asked: Asked, code: string | undefined, value: Serialized): string {
  const data = parsedAsData(value)
  if (data.issues !== undefined) throw invalid(asked, code, data)
  return code === undefined ? JSON.stringify(data.json ?? null) : errorBody(asked, code, data.json)
}

function errorBody(asked: Asked, code: string, data: unknown): string {
  return refusalText(`${asked.contract}.${asked.name}`, code, data)
}

function invalid(asked: Asked, code: string | undefined, rejection: Rejection): HoldfastError {
  const what = code === undefined ? 'the answer' : `refusal '${code}'`
  return new HoldfastError('HF_HANDLER_FAILED', {
    detail: `${what} of ${asked.contract}.${asked.name} breaks the contract: ${describeIssues(rejection.issues)}`,
    fix: 'Return what the contract declares; the transaction was rolled back.',
    cause: rejection.cause,
  })
}
