/**
 * Gives the errors of public routes the body that the system declares.
 *
 * It converts finished problem details, so the inbox, telemetry and calls between services know only
 * one format, and the application's function cannot see what is hidden from the client (ADR 0091).
 *
 * Invariants:
 *   error-format-keeps-status: A response keeps its status, headers and cookies.
 *   problem-details-stay-available: A client whose `Accept` starts with problem details receives them, with the API's
 *     own body in the member `body`. Generated clients derive their outcomes from them.
 *   prebuilt-rejections-convert-once: A prebuilt rejection is converted once, so shedding load stays cheap.
 */
import { HoldfastError } from '../../../core/base/errors/error.ts'
import type { IncomingRequest, WireResponse } from '../../../core/base/world/network.ts'
import { utf8 } from '../../../core/base/world/node.ts'
import { describeIssues } from '../../../core/model/schema.ts'
import type { ErrorBody, PublicError } from '../../model/error-body.ts'
import type { HttpApi } from '../../model/http-api.ts'
import { header } from '../../../core/http/headers.ts'
import { PROBLEM } from '../../../core/http/problem-details.ts'
import { addToList } from './response-head.ts'

/** Converts an error response, and returns any other unchanged. Never rejects. */
export type ErrorFormatter = (
  request: Pick<IncomingRequest, 'headers'>,
  response: WireResponse,
) => WireResponse | Promise<WireResponse>

/** The problem details that Holdfast writes for a public route. */
interface ProblemDocument extends Partial<Omit<PublicError, 'kind'>> {
  readonly title: string
  readonly code: string
  readonly effect: PublicError['effect']
  readonly refusal?: string
}

interface Bodies {
  readonly problem: Uint8Array
  readonly own: Uint8Array
}

const PREFERS_PROBLEM = /^application\/problem\+json\s*(?:,|$)/i

/** Returns `undefined` if the system uses problem details. `report` logs a failure of `errorBody`. */
export function createErrorFormatter(
  { errorBody }: HttpApi,
  report?: (error: HoldfastError) => void,
): ErrorFormatter | undefined {
  if (errorBody === undefined) return undefined
  const convert = async ({ status, body }: WireResponse): Promise<Bodies | undefined> => {
    const document: ProblemDocument = JSON.parse(Buffer.from(body).toString())
    try {
      const own = await buildBody(errorBody, toPublicError(document, status))
      return { own: encode(own), problem: encode({ ...document, body: own }) }
    } catch (cause) {
      const detail = `http.errorBody failed for ${document.code}, so problem details were sent`
      const fix = 'Make its function return a value of its schema for every error.'
      report?.(new HoldfastError('HF_HANDLER_FAILED', { detail, fix, cause }))
      return undefined
    }
  }
  const byBody = new WeakMap<Uint8Array, Promise<Bodies | undefined>>()
  return async (request, response) => {
    if (response.status < 400 || response.headers[header.contentType] !== PROBLEM) return response
    if (!byBody.has(response.body)) byBody.set(response.body, convert(response))
    const bodies = await byBody.get(response.body)
    if (bodies === undefined) return response
    const wantsProblem = PREFERS_PROBLEM.test(request.headers['accept'] ?? '')
    const headers = {
      ...response.headers,
      [header.contentType]: wantsProblem ? PROBLEM : 'application/json',
      vary: addToList(response.headers['vary'], ['accept']),
    }
    return { ...response, headers, body: wantsProblem ? bodies.problem : bodies.own }
  }
}

function toPublicError(document: ProblemDocument, status: number): PublicError {
  // It is a copy, so that the application's function cannot change the problem details.
  const {
    title,
    detail = title,
    code,
    effect,
    data,
    issues = [],
    traceId,
  } = structuredClone(document)
  const kind = document.refusal === undefined ? 'failure' : 'refusal'
  return { kind, code, status, detail, effect, data, issues, traceId }
}

async function buildBody({ schema, format }: ErrorBody, error: PublicError): Promise<unknown> {
  const result = await schema['~standard'].validate(await format(error))
  if (result.issues === undefined) return result.value ?? null
  throw new TypeError(`the body violates its schema: ${describeIssues(result.issues)}`)
}

function encode(value: unknown): Uint8Array {
  return utf8(JSON.stringify(value))
}
