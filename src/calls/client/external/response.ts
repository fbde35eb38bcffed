/**
 * Interprets the response of an external service as a result, a business error or a failure.
 *
 * Invariants:
 *   only-declared-business-errors: A response is a business error only if the contract declares it and its schema
 *     accepts the body.
 *   outputless-command-ignores-the-body: For a command without an output, any 2xx that is not a business error is a
 *     success, whatever its body.
 *   external-bodies-are-not-forwarded: A failure carries the response in `error.response`. The error's `detail` and
 *     `fix` are forwarded to our own callers, so they contain no values from the body.
 */
import { assert } from '../../../core/base/errors/assert.ts'
import type { Code } from '../../../core/base/errors/code.ts'
import {
  type ExternalResponse,
  type HoldfastErrorOptions,
  isHoldfastError,
} from '../../../core/base/errors/error.ts'
import { describeIssues, type Issue, voidSchema } from '../../../core/model/schema.ts'
import {
  classifyStatus,
  failureForErrorClass,
  type OutcomeClass,
} from '../../../core/http/status.ts'
import { decompress } from '../../../core/base/world/decompress.ts'
import type { WireResponse } from '../../../core/base/world/network.ts'
import {
  type EdgeRuntime,
  type CallResult,
  type CallFailure,
  createFailure,
  classifyTimeout,
  type CallContext,
  type Interceptor,
} from '../types.ts'
import { RESPONSE_BYTES_MAX } from '../send.ts'
import { readDegraded } from '../../protocol/degraded.ts'
import { header, isJson } from '../../../core/http/headers.ts'
import { classifyResponse } from '../../../core/http/retry-hints.ts'
import { parseJson } from '../../../core/model/serialization/json.ts'
import { publicIssues, validate } from '../../../core/model/serialization/validate.ts'
import { type Problem, readProblem } from '../../../core/http/problem-details.ts'

/** How much of a body is kept on an error, in bytes. */
const MAX_ERROR_BODY_BYTES = 8_192

const INSPECT_RESPONSE =
  'Inspect `error.response`. If it is an expected business error, declare it in `refuses` and `http.errorStatus`.'

/** An attempt and its decompressed response. The body is empty if there is a `decodingError`. */
interface Received {
  readonly runtime: EdgeRuntime
  readonly call: CallContext
  readonly response: WireResponse
  readonly decodingError: string | undefined
}

/** The last stage of a call to an external service. */
export function externalResponseStage(runtime: EdgeRuntime): Interceptor {
  return {
    onRequest: async (call) => {
      assert(call.response !== undefined, 'a response must arrive before it is parsed')
      const { status, headers, body } = call.response
      const decoded = decompress(body, headers['content-encoding'], RESPONSE_BYTES_MAX)
      const decodingError = typeof decoded === 'string' ? decoded : undefined
      const bytes = typeof decoded === 'string' ? new Uint8Array() : decoded
      return interpret({ runtime, call, response: { status, headers, body: bytes }, decodingError })
    },
  }
}

async function interpret(received: Received): Promise<CallResult> {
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
  if (isSuccess) return parseSuccess(received)
  // The service may be another Holdfast system, whose problem document names the business error or
  // the error code.
  const problem = readProblem(response)
  return (
    (await businessError(received, problem?.refusal, problem?.data)) ??
    parseFailure(received, problem)
  )
}

/** The business errors that the contract maps to the response's status, in declaration order. */
function candidates({ runtime, response }: Received): readonly string[] {
  return Object.entries(runtime.reference.operation.http?.errorStatus ?? {})
    .filter(([, statuses]) => [statuses].flat().includes(response.status))
    .map(([name]) => name)
}

async function mappedBusinessError(received: Received): Promise<CallResult | undefined> {
  const names = candidates(received)
  if (names.length === 0) return undefined
  const body = parseBody(received)
  if ('issue' in body) {
    // The body could have been a business error, so a 2xx status alone does not prove success.
    const isSuccess = received.response.status <= 299
    return isSuccess ? fail(received, 'HF_RESPONSE_INVALID', { detail: body.issue }) : undefined
  }
  for (const name of names) {
    const result = await businessError(received, name, body.value)
    if (result !== undefined) return result
  }
  return undefined
}

async function businessError(
  { runtime, call }: Received,
  code: string | undefined,
  data: unknown,
): Promise<CallResult | undefined> {
  const { refuses } = runtime.reference.operation
  const schema = code !== undefined && Object.hasOwn(refuses, code) ? refuses[code] : undefined
  if (code === undefined || schema === undefined) return undefined
  const validation = await validate(schema, data)
  if (validation.issues !== undefined) return undefined
  return { kind: 'refused', refusal: { code, data: validation.value }, attempts: call.attempt }
}

async function parseSuccess(received: Received): Promise<CallResult> {
  const { runtime, call, response } = received
  const { output } = runtime.reference.operation
  const degraded = readDegraded(response.headers)
  const toResult = (value: unknown): CallResult => ({
    kind: 'ok',
    value,
    degraded,
    attempts: call.attempt,
  })
  if (output === voidSchema) return toResult(undefined)
  if (response.body.length > 0 && !isJson(response.headers[header.contentType]))
    return fail(received, 'HF_RESPONSE_INVALID', { detail: 'the content type is not JSON' })
  const body = parseBody(received)
  if ('issue' in body) return fail(received, 'HF_RESPONSE_INVALID', { detail: body.issue })
  const validation = await validate(output, body.value)
  if (validation.issues === undefined) return toResult(validation.value)
  return fail(received, 'HF_RESPONSE_INVALID', {
    detail: `the body does not match the output schema at ${describePaths(validation.issues)}`,
    // The schema's messages go in `cause` instead of `detail`, because some schema libraries quote
    // the value in them (external-bodies-are-not-forwarded).
    cause: validation.cause ?? new Error(describeIssues(validation.issues)),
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
}: Received): { readonly value: unknown } | { readonly issue: string } {
  if (decodingError !== undefined) return { issue: decodingError }
  if (body.length === 0) return { value: undefined }
  if (!isJson(headers[header.contentType])) return { value: new TextDecoder().decode(body) }
  try {
    return { value: parseJson(body) }
  } catch (error) {
    if (isHoldfastError(error)) return { issue: error.detail }
    throw error
  }
}

function parseFailure(received: Received, problem: Problem | undefined): CallResult {
  const { runtime, call, response, decodingError } = received
  const { status, headers } = response
  if (classifyStatus(status) === undefined)
    return fail(received, 'HF_RESPONSE_INVALID', { detail: 'it is neither a success nor an error' })
  const names = candidates(received).join("' or '")
  const mismatch = names && `the body does not match the schema of '${names}'`
  const options = {
    ...retryHints(response),
    detail: decodingError ?? mismatch,
    fix: INSPECT_RESPONSE,
  }
  if (problem?.code === undefined) {
    const { kind } = classifyResponse(status, headers)
    const { code, ...meaning } = failureForErrorClass(kind, runtime.reference.operation)
    return fail(received, code, { ...options, ...meaning })
  }
  const result = fail(received, problem.code, { ...options, effect: problem.effect })
  return problem.code === 'HF_DEADLINE_EXPIRED' ? classifyTimeout(runtime, call, result) : result
}

function retryHints({
  status,
  headers,
}: WireResponse): Pick<HoldfastErrorOptions, 'retryHint' | 'retryAfterMs'> {
  const { retryHint, retryAfterMs } = classifyResponse(status, headers)
  return retryAfterMs === undefined ? { retryHint } : { retryHint, retryAfterMs }
}

function fail(
  { runtime, call, response }: Received,
  code: Code,
  options: HoldfastErrorOptions & { readonly class?: OutcomeClass },
): CallFailure {
  const summary = `${runtime.reference.target} responded with status ${response.status}`
  const detail = options.detail === '' ? summary : `${summary}: ${options.detail}`
  return createFailure(runtime, call, code, { ...options, detail, response: excerpt(response) })
}

function excerpt({ status, headers, body }: WireResponse): ExternalResponse {
  const { 'set-cookie': _cookie, ...safeHeaders } = headers
  const isTruncated = body.length > MAX_ERROR_BODY_BYTES
  // In streaming mode the decoder omits a character that the limit cuts in half.
  const text = new TextDecoder().decode(body.subarray(0, MAX_ERROR_BODY_BYTES), {
    stream: isTruncated,
  })
  return { status, headers: safeHeaders, body: text, isTruncated }
}
