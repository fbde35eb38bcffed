/**
 * Gives the errors of public routes the body and the validation status that the system declares.
 *
 * It converts finished problem details, so the inbox, telemetry and calls between services know only
 * one format, and the application's function cannot see what is hidden from the client (ADR 0091).
 *
 * Invariants:
 *   F1. A response keeps its headers and cookies, and its status unless that is the validation status.
 *   F2. A client whose `Accept` starts with problem details receives them, with the API's own body
 *       in the member `body`. Generated clients derive their outcomes from them.
 *   F3. A prebuilt rejection is converted once, so shedding load stays cheap.
 */
import { HoldfastError } from '../../../base/errors/index.ts'
import { type IncomingRequest, utf8, type WireResponse } from '../../../base/world/index.ts'
import {
  describeIssues,
  type ErrorBody,
  type HttpApi,
  type PublicError,
} from '../../../model/index.ts'
import { header } from '../../protocol/headers.ts'
import { PROBLEM } from '../../protocol/problem-details.ts'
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

interface Converted {
  readonly status: number
  readonly problem: Uint8Array
  readonly own: Uint8Array | undefined
}

const PREFERS_PROBLEM = /^application\/problem\+json\s*(?:,|$)/i

/** Returns `undefined` if the system uses the defaults. `report` logs a failure of `errorBody`. */
export function createErrorFormatter(
  { errorBody, validationStatus }: HttpApi,
  report?: (error: HoldfastError) => void,
): ErrorFormatter | undefined {
  if (errorBody === undefined && validationStatus === undefined) return undefined
  const convert = async (response: WireResponse): Promise<Converted> => {
    const document: ProblemDocument = JSON.parse(Buffer.from(response.body).toString())
    const isInvalid = document.code === 'HF_INPUT_INVALID'
    const status = (isInvalid ? validationStatus : undefined) ?? response.status
    try {
      const body = errorBody && (await buildBody(errorBody, toPublicError(document, status)))
      const own = body === undefined ? undefined : encode(body)
      return { status, problem: encode({ ...document, status, body }), own }
    } catch (cause) {
      const detail = `http.errorBody failed for ${document.code}, so problem details were sent`
      const fix = 'Make its function return a value of its schema for every error.'
      report?.(new HoldfastError('HF_HANDLER_FAILED', { detail, fix, cause }))
      return { status, problem: encode({ ...document, status }), own: undefined }
    }
  }
  const byBody = new WeakMap<Uint8Array, Promise<Converted>>()
  return (request, response) => {
    if (response.status < 400 || response.headers[header.contentType] !== PROBLEM) return response
    const converted = byBody.get(response.body) ?? convert(response)
    byBody.set(response.body, converted)
    return converted.then(({ status, problem, own }) => {
      if (own === undefined) return { ...response, status, body: problem }
      const wantsProblem = PREFERS_PROBLEM.test(request.headers['accept'] ?? '')
      const headers = {
        ...response.headers,
        [header.contentType]: wantsProblem ? PROBLEM : 'application/json',
        vary: addToList(response.headers['vary'], ['accept']),
      }
      return { ...response, status, headers, body: wantsProblem ? problem : own }
    })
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
