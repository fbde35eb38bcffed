/**
 * Builds the requests that a Holdfast service would send, and judges responses.
 */
import {
  type AnyPrincipal,
  catalog,
  type Code,
  describeIssues,
  encodePrincipal,
  escapeText,
  EVENT_MEDIA_TYPE,
  EVENTS_PATH,
  formatTimestamp,
  header,
  isJson,
  listPermissions,
  type Operation,
  randomHex,
  readProblem,
  type Schema,
  serialize,
  uuid,
  validate,
  type WireResponse,
  writeEnvelope,
  writeKey,
} from 'holdfast/internal'
import { nameOf } from './probe.ts'
import { NotObserved, type ProbeRequest, type Target, Violation } from './target.ts'

const DEADLINE_MS = 10_000

/** Returns a new UUID. */
export function createId({ world }: Target): string {
  return uuid(world.random, world.clock.wallMs())
}

/** Returns the callers that may send the operation to the target. */
export function callersOf({ system, service }: Target, operation: Operation): readonly string[] {
  if (operation.kind === 'event') return [operation.contract]
  return listPermissions(system)
    .filter((each) => each.kind === 'call' && each.service === service)
    .filter((each) => `${service}.${each.operation}` === nameOf(operation))
    .map(({ caller }) => caller)
}

/** Returns the command that undoes an operation of the target, if there is one. */
export function compensationOf(target: Target, { kind, name }: Operation): Operation | undefined {
  if (kind !== 'command') return undefined
  return operationsOf(target).find((each) => each.kind === 'command' && each.compensates === name)
}

/** Lists the operations of the target's contract. */
export function operationsOf({ system, service }: Target): readonly Operation[] {
  return [...system.services, ...system.external]
    .filter(({ name }) => name === service)
    .flatMap(({ contract }) => Object.values(contract['~contract'].operations))
}

/** Returns the schema of an input or a payload. */
export function inputSchemaOf(operation: Operation): Schema {
  return operation.kind === 'event' ? operation.payload : operation.input
}

/** Builds a call or a delivery. `id` is the event's ID, or the key if the caller chooses it. */
export async function buildRequest(
  target: Target,
  operation: Operation,
  { input, id, principal }: { input: unknown; id: string; principal: AnyPrincipal | undefined },
): Promise<ProbeRequest> {
  const { random, clock } = target.world
  const callers = callersOf(target, operation)
  // A compensation must come from the caller of its call.
  const compensators = callersOf(target, compensationOf(target, operation) ?? operation)
  const identity = callers.find((each) => compensators.includes(each)) ?? callers[0]
  if (identity === undefined)
    throw new NotObserved(`no edge allows ${nameOf(operation)}. Declare a \`client\` that uses it`)
  const value = await serialize(inputSchemaOf(operation), input, 'input')
  if (value.issues !== undefined)
    throw new NotObserved(`the probe's input is invalid: ${describeIssues(value.issues)}`)
  const body = value.text ?? 'null'
  // The key functions take the output of this schema.
  const parsed = value.parsed as never
  const user = principal && encodePrincipal(principal)
  const traceparent = `00-${randomHex(random, 16)}-${randomHex(random, 8)}-01`
  const headers: Record<string, string> = {
    [header.contentType]: operation.kind === 'event' ? EVENT_MEDIA_TYPE : 'application/json',
    [header.caller]: identity,
    [header.deadline]: String(DEADLINE_MS),
    traceparent,
  }
  if (operation.kind === 'event') {
    const message = {
      id,
      edge: `${identity}>${target.service}`,
      event: nameOf(operation),
      key: operation.orderingKey?.(parsed) ?? '',
      payload: JSON.parse(body),
      time: formatTimestamp(clock.wallMs()),
      traceparent,
      attempt: 1,
      ...(operation.version > 1 && { version: operation.version }),
      ...(user && { principal: user }),
    }
    return { path: EVENTS_PATH, headers, body: toText(writeEnvelope(message, identity)), identity }
  }
  const rule = operation.kind === 'command' ? operation.idempotencyKey : undefined
  if (rule !== undefined) headers[header.key] = writeKey(rule === 'from-caller' ? id : rule(parsed))
  if (user !== undefined) headers[header.principal] = user
  return { path: `/${target.service}/${operation.name}`, headers, body, identity }
}

/** Returns a copy of a request with one header changed. */
export function withHeader(request: ProbeRequest, name: string, value: string): ProbeRequest {
  return { ...request, headers: { ...request.headers, [name]: value } }
}

/** Returns true for a 2xx status. */
export function isSuccess({ status }: WireResponse): boolean {
  return status >= 200 && status <= 299
}

/** Returns the parsed output of a response. @throws Violation unless it is a valid success. */
export async function expectSuccess(
  operation: Operation,
  response: WireResponse,
  what: string,
): Promise<unknown> {
  if (!isSuccess(response)) throw unexpected(what, response, 'a success')
  if (operation.kind === 'event') return undefined
  const output = await validate(operation.output, parseBody(response, what))
  if (output.issues === undefined) return output.value
  throw new Violation(
    `the response to ${what} violates the contract: ${describeIssues(output.issues)}`,
  )
}

function parseBody(response: WireResponse, what: string): unknown {
  if (response.body.length === 0) return undefined
  if (!isJson(response.headers[header.contentType]))
    throw unexpected(what, response, 'the content type application/json')
  try {
    return JSON.parse(toText(response.body))
  } catch {
    throw unexpected(what, response, 'JSON')
  }
}

/** Returns the events that a failure reports as done. @throws Violation if it has malformed `results`. */
export function readDoneIds(
  response: WireResponse,
  sentIds: readonly string[],
  what: string,
): ReadonlySet<string> {
  const { results = [] } = readProblem(response) ? JSON.parse(toText(response.body)) : {}
  const unanswered = new Set(sentIds)
  const isValid = (each: unknown): boolean =>
    unanswered.delete(Object(each).id) && ['done', 'failed', 'later'].includes(Object(each).result)
  if (Array.isArray(results) && results.every(isValid))
    return new Set(results.filter(({ result }) => result === 'done').map(({ id }) => id))
  throw new Violation(
    `the \`results\` of ${what} are malformed. Expected an array with at most one member for each event, with its \`id\` and a \`result\` of done, failed or later`,
  )
}

/** @throws Violation unless the response is a failure with this code. */
export function expectFailure(code: Code, response: WireResponse, what: string): void {
  const { status } = catalog[code]
  const problem = readProblem(response)
  if (response.status !== status || problem?.code !== code)
    throw unexpected(what, response, `${status} with the code ${code}`)
  if (status < 500 && problem.effect !== 'none') throw unexpected(what, response, '"effect":"none"')
}

/** Creates the violation for a wrong response. */
export function unexpected(what: string, response: WireResponse, expected: string): Violation {
  return new Violation(`${what} received ${describeResponse(response)}. Expected ${expected}`)
}

/** Returns the status and a short, printable form of the body. */
export function describeResponse(response: WireResponse): string {
  const problem = readProblem(response)
  const text = problem?.code
    ? `${problem.code} (${problem.detail})`
    : escapeText(toText(response.body.subarray(0, 200)))
  return `${response.status} ${text}`.trim()
}

function toText(bytes: Uint8Array): string {
  return new TextDecoder().decode(bytes)
}
