/**
 * Interprets the response of an external service as a result, a business error or a failure.
 *
 * Invariants:
 *   E1. A response is a business error only if the contract declares it and its schema accepts the body.
 *   E2. Any other 2xx is a success for a command without an output, whatever its body.
 *   E3. A failure carries the response in `error.response`. Its `detail` and `fix` are forwarded to our
 *       own callers, so they contain no values from the body.
 */
import {
  assert,
  type Code,
  type ExternalResponse,
  type Facts,
  isHoldfastError,
} from '../../../errors/index.ts'
import { describeIssues, type Issue, nothing } from '../../../model/index.ts'
import type { OutcomeClass } from '../../../policy/index.ts'
import { decompress, type WireResponse } from '../../../world/index.ts'
import {
  type Arrow,
  type Ending,
  type Failed,
  failed,
  late,
  type Outgoing,
  type Step,
} from '../types.ts'
import { ANSWER_BYTES_MAX } from '../send.ts'
import { readDegraded } from '../../protocol/degraded.ts'
import { header, isJson } from '../../protocol/headers.ts'
import { readHint } from '../../protocol/retry-hints.ts'
import { parseJson, publicIssues, validate } from '../../../serialization/index.ts'
import { type Problem, readProblem } from '../../protocol/problem-details.ts'
import { meanings, wordOfStatus } from '../../protocol/status.ts'

/** How much of a body is kept on an error, in bytes. */
const MAX_ERROR_BODY_BYTES = 8_192

const INSPECT_RESPONSE =
  'Inspect `error.response`. If it is an expected business error, declare it in `refuses` and `http.errorStatus`.'

/** An attempt and its decompressed response. The body is empty if there is a `decodingError`. */
interface Received {
  readonly arrow: Arrow
  readonly call: Outgoing
  readonly response: WireResponse
  readonly decodingError: string | undefined
}

/** The last stage of a call to an external service. */
export function externalResponse(arrow: Arrow): Step {
  return {
    out: async (call) => {
      assert(call.response !== undefined, 'a response is read after it arrived')
      const { status, headers, body } = call.response
      const decoded = decompress(body, headers['content-encoding'], ANSWER_BYTES_MAX)
      const decodingError = typeof decoded === 'string' ? decoded : undefined
      const bytes = typeof decoded === 'string' ? new Uint8Array() : decoded
      return interpret({ arrow, call, response: { status, headers, body: bytes }, decodingError })
    },
  }
}

async function interpret(received: Received): Promise<Ending> {
  const { call, response } = received
  const { mayHaveActed = false, notFollowed } = call.redirects ?? {}
  if (notFollowed !== undefined) {
    return fail(received, 'HF_CALL_REDIRECTED', {
      detail: notFollowed,
      effect: mayHaveActed ? 'unknown' : 'none',
      class: mayHaveActed ? 'failed' : 'client',
    })
  }
  const isSuccess = response.status >= 200 && response.status <= 299
  // An error from the redirect's target describes that GET request, not the command.
  if (mayHaveActed && !isSuccess) {
    return fail(received, 'HF_CALL_FAILED', {
      ...retryHints(response),
      detail: 'the result could not be fetched after a redirect, and the command may have run',
      fix: 'Inspect `error.response`. Repeat the command only with the same idempotency key.',
    })
  }
  const mapped = await mappedBusinessError(received)
  if (mapped !== undefined) return mapped
  if (isSuccess) return success(received)
  // The service may be another Holdfast system, which names its business errors and codes itself.
  const problem = readProblem(response)
  return (
    (await businessError(received, problem?.refusal, problem?.data)) ?? failure(received, problem)
  )
}

/** The business errors that the contract maps to the response's status, in declaration order. */
function candidates({ arrow, response }: Received): readonly string[] {
  return Object.entries(arrow.reference.operation.http?.errorStatus ?? {})
    .filter(([, statuses]) => [statuses].flat().includes(response.status))
    .map(([name]) => name)
}

async function mappedBusinessError(received: Received): Promise<Ending | undefined> {
  const names = candidates(received)
  if (names.length === 0) return undefined
  const body = parseBody(received)
  if ('fault' in body) {
    // The body could have been a business error, so a 2xx status alone does not prove success.
    const isSuccess = received.response.status <= 299
    return isSuccess ? fail(received, 'HF_ANSWER_INVALID', { detail: body.fault }) : undefined
  }
  for (const name of names) {
    // oxlint-disable-next-line no-await-in-loop -- the first schema that accepts the body wins.
    const ending = await businessError(received, name, body.value)
    if (ending !== undefined) return ending
  }
  return undefined
}

async function businessError(
  { arrow, call }: Received,
  code: string | undefined,
  data: unknown,
): Promise<Ending | undefined> {
  const { refuses } = arrow.reference.operation
  const schema = code !== undefined && Object.hasOwn(refuses, code) ? refuses[code] : undefined
  if (code === undefined || schema === undefined) return undefined
  const verdict = await validate(schema, data)
  if (verdict.issues !== undefined) return undefined
  return { kind: 'refused', refusal: { code, data: verdict.value }, attempts: call.attempt }
}

async function success(received: Received): Promise<Ending> {
  const { arrow, call, response } = received
  const { output } = arrow.reference.operation
  const degraded = readDegraded(response.headers)
  const done = (value: unknown): Ending => ({
    kind: 'done',
    value,
    degraded,
    attempts: call.attempt,
  })
  if (output === nothing) return done(undefined)
  if (response.body.length > 0 && !isJson(response.headers[header.contentType]))
    return fail(received, 'HF_ANSWER_INVALID', { detail: 'the content type is not JSON' })
  const body = parseBody(received)
  if ('fault' in body) return fail(received, 'HF_ANSWER_INVALID', { detail: body.fault })
  const verdict = await validate(output, body.value)
  if (verdict.issues === undefined) return done(verdict.value)
  return fail(received, 'HF_ANSWER_INVALID', {
    detail: `the body does not match the output schema at ${describePaths(verdict.issues)}`,
    // Some schema libraries quote the value in their messages (E3).
    cause: verdict.cause ?? new Error(describeIssues(verdict.issues)),
  })
}

function describePaths(issues: readonly Issue[]): string {
  const paths = publicIssues(issues.slice(0, 5)).map(({ path }) => path.slice(0, 80))
  return paths.map((path) => path || 'the top level').join(', ')
}

/** Returns parsed JSON, text for any other content type, or `undefined` for an empty body. */
function parseBody({
  response: { headers, body },
  decodingError,
}: Received): { readonly value: unknown } | { readonly fault: string } {
  if (decodingError !== undefined) return { fault: decodingError }
  if (body.length === 0) return { value: undefined }
  if (!isJson(headers[header.contentType])) return { value: new TextDecoder().decode(body) }
  try {
    return { value: parseJson(body) }
  } catch (error) {
    if (isHoldfastError(error)) return { fault: error.detail }
    throw error
  }
}

function failure(received: Received, problem: Problem | undefined): Ending {
  const { arrow, call, response, decodingError } = received
  const { status, headers } = response
  if (wordOfStatus(status) === undefined)
    return fail(received, 'HF_ANSWER_INVALID', { detail: 'it is neither a success nor an error' })
  const names = candidates(received).join("' or '")
  const mismatch = names && `the body does not match the schema of '${names}'`
  const facts = {
    ...retryHints(response),
    detail: decodingError ?? mismatch,
    fix: INSPECT_RESPONSE,
  }
  if (problem?.code === undefined) {
    const { code, ...meaning } = meanings[readHint(status, headers).means]
    return fail(received, code, { ...facts, ...meaning })
  }
  const ending = fail(received, problem.code, { ...facts, effect: problem.effect })
  return problem.code === 'HF_DEADLINE_EXHAUSTED' ? late(arrow, call, ending) : ending
}

function retryHints({ status, headers }: WireResponse): Pick<Facts, 'advice' | 'retryAfterMs'> {
  const { advice, retryAfterMs } = readHint(status, headers)
  return retryAfterMs === undefined ? { advice } : { advice, retryAfterMs }
}

function fail(
  { arrow, call, response }: Received,
  code: Code,
  facts: Facts & { readonly class?: OutcomeClass },
): Failed {
  const summary = `${arrow.reference.target} responded with status ${response.status}`
  const detail = facts.detail === '' ? summary : `${summary}: ${facts.detail}`
  return failed(arrow, call, code, { ...facts, detail, response: excerpt(response) })
}

function excerpt({ status, headers, body }: WireResponse): ExternalResponse {
  const { 'set-cookie': _cookie, ...kept } = headers
  const isTruncated = body.length > MAX_ERROR_BODY_BYTES
  // In streaming mode the decoder omits a character that the limit cuts in half.
  const text = new TextDecoder().decode(body.subarray(0, MAX_ERROR_BODY_BYTES), {
    stream: isTruncated,
  })
  return { status, headers: kept, body: text, isTruncated }
}
