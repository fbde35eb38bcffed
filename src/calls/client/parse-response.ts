/**
 * Converts the response of a Holdfast service to one of the four outcomes. An invalid response is a
 * failure.
 *
 * Invariants:
 *   parsed-responses-match-the-contract: The caller never receives a value that the contract does not describe.
 *   status-implies-only-assigned-effect: A status code alone implies only the effect that `protocol/status.ts` assigns
 *     to it.
 */
import { assert } from '../../core/base/errors/assert.ts'
import { isHoldfastError } from '../../core/base/errors/error.ts'
import { describeIssues } from '../../core/model/schema.ts'
import type { WireResponse } from '../../core/base/world/network.ts'
import { externalResponseStage } from './external/response.ts'
import {
  type EdgeRuntime,
  type CallResult,
  createFailure,
  classifyTimeout,
  type CallContext,
  type Interceptor,
} from './types.ts'
import { readDegraded } from '../protocol/degraded.ts'
import { classifyResponse } from '../../core/http/retry-hints.ts'
import { readInputFault } from '../protocol/input-fault.ts'
import { parseJson } from '../../core/model/serialization/json.ts'
import { validate, type ValidationResult } from '../../core/model/serialization/validate.ts'
import { type Problem, readProblem } from '../../core/http/problem-details.ts'
import { classifyStatus, failureForErrorClass } from '../../core/http/status.ts'
import { header, isJson } from '../../core/http/headers.ts'

/** Parses and validates the response. As the last stage, it always returns a result. */
export function responseValidationStage(runtime: EdgeRuntime): Interceptor {
  if (runtime.caller.isExternal(runtime.reference.target)) return externalResponseStage(runtime)
  return {
    onRequest: (call) => {
      const { response } = call
      assert(response !== undefined, 'a response must arrive before it is parsed')
      if (response.status >= 200 && response.status <= 299)
        return parseSuccess(runtime, call, response)
      const problem = readProblem(response)
      if (problem?.refusal !== undefined) {
        return parseRefusal(runtime, call, problem.refusal, problem.data)
      }
      return parseFailure(runtime, call, response, problem)
    },
  }
}

function parseSuccess(
  runtime: EdgeRuntime,
  call: CallContext,
  response: WireResponse,
): CallResult | Promise<CallResult> {
  const parsed = parseBody(response)
  if ('issue' in parsed) return invalidResponse(runtime, call, parsed.issue)
  const validation = validate(runtime.reference.operation.output, parsed.value)
  if (validation instanceof Promise)
    return validation.then((resolved) => resultFromValidation(runtime, call, resolved))
  return resultFromValidation(runtime, call, validation)
}

/** Converts the result of validating an output to the result of the call. */
export function resultFromValidation(
  runtime: EdgeRuntime,
  call: CallContext,
  validation: ValidationResult<unknown>,
): CallResult {
  if (validation.issues !== undefined)
    return invalidResponse(runtime, call, describeIssues(validation.issues), validation.cause)
  const degraded = call.response === undefined ? undefined : readDegraded(call.response.headers)
  const result = { kind: 'ok', value: validation.value, degraded, attempts: call.attempt } as const
  const undone = call.response?.headers[header.undone]
  return undone === undefined ? result : { ...result, undone: undone === 'true' }
}

type ParsedBody = { readonly value: unknown } | { readonly issue: string }

function parseBody({ headers, body }: WireResponse): ParsedBody {
  if (body.length === 0) return { value: undefined }
  const contentType = headers[header.contentType]
  if (!isJson(contentType)) {
    return {
      issue: `the content type is '${(contentType ?? '').slice(0, 80)}', not application/json`,
    }
  }
  try {
    return { value: parseJson(body) }
  } catch (error) {
    if (isHoldfastError(error)) return { issue: error.detail }
    throw error
  }
}

/** Validates a business error against the contract and returns the result of the call. */
export async function parseRefusal(
  runtime: EdgeRuntime,
  call: CallContext,
  code: string,
  data: unknown,
): Promise<CallResult> {
  const { refuses } = runtime.reference.operation
  const schema = Object.hasOwn(refuses, code) ? refuses[code] : undefined
  if (schema === undefined) {
    return invalidResponse(
      runtime,
      call,
      `the contract does not declare the business error '${code.slice(0, 80)}'`,
    )
  }
  const validation = await validate(schema, data)
  if (validation.issues !== undefined) {
    const detail = `refusal '${code}': ${describeIssues(validation.issues)}`
    return invalidResponse(runtime, call, detail, validation.cause)
  }
  const degraded = call.response && readDegraded(call.response.headers)
  const refusal = { code, data: validation.value }
  return { kind: 'refused', refusal, attempts: call.attempt, ...(degraded && { degraded }) }
}

function invalidResponse(
  runtime: EdgeRuntime,
  call: CallContext,
  detail: string,
  cause?: unknown,
): CallResult {
  return createFailure(runtime, call, 'HF_RESPONSE_INVALID', { detail, cause })
}

function parseFailure(
  runtime: EdgeRuntime,
  call: CallContext,
  { status, headers }: WireResponse,
  problem: Problem | undefined,
): CallResult {
  const { kind, retryHint, retryAfterMs } = classifyResponse(status, headers)
  const options = {
    retryHint,
    detail: `${runtime.reference.target} responded with status ${status}: ${problem?.detail ?? 'no problem document'}`,
    data: problem?.issues ?? readInputFault(headers),
    ...(problem?.fix === undefined ? {} : { fix: problem.fix }),
    ...(retryAfterMs === undefined ? {} : { retryAfterMs }),
  }
  if (problem?.code !== undefined) {
    const result = createFailure(runtime, call, problem.code, {
      ...options,
      effect: problem.effect,
    })
    return problem.code === 'HF_DEADLINE_EXPIRED' ? classifyTimeout(runtime, call, result) : result
  }
  if (classifyStatus(status) === undefined)
    return invalidResponse(runtime, call, `the status ${status} is neither a success nor a failure`)
  const { code, ...meaning } = failureForErrorClass(kind, runtime.reference.operation)
  return createFailure(runtime, call, code, { ...options, ...meaning })
}
