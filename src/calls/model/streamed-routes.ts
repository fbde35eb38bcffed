/**
 * The rules for operations that stream their request or their response.
 */
import type { Contract, Operation } from './contract.ts'
import type { Streaming } from './streamed-output.ts'
import { findUploadProblem } from './upload.ts'

/** Returns true if the operation can be used only through its public route. */
export function isStreamed(operation: Operation): boolean {
  return bodyStyleOf(operation) !== 'json'
}

/** Says what an operation streams, if anything. */
export function bodyStyleOf(operation: Operation): 'json' | 'upload' | Streaming['kind'] {
  if (operation.kind === 'event') return 'json'
  const isUpload = operation.kind === 'command' && operation.http?.upload !== undefined
  return operation.streaming?.kind ?? (isUpload ? 'upload' : 'json')
}

/** True for the result of `rawRoute`. */
export function isRawRoute(operation: Operation): boolean {
  return bodyStyleOf(operation) === 'raw'
}

/** Lists what is wrong with the streamed operations of a service. */
export function findStreamingProblems(
  { '~contract': { operations } }: Contract,
  handlers: Readonly<Record<string, object>>,
): readonly string[] {
  return Object.values(operations).flatMap((operation) => {
    const handler = handlers[operation.name] ?? {}
    const problem = isRawRoute(operation)
      ? findRawProblem(handler)
      : (findOutputProblem(operation, operations) ??
        findRequestProblem(operation, operations, handler))
    return problem === undefined ? [] : `${operation.name}: ${problem}`
  })
}

function findRawProblem(handler: object): string | undefined {
  return 'prepare' in handler ? 'the handler of a raw route must be a plain function' : undefined
}

function findOutputProblem(
  operation: Operation,
  operations: Readonly<Record<string, Operation>>,
): string | undefined {
  if (operation.kind === 'event' || operation.streaming === undefined) return undefined
  const { http, streaming } = operation
  if (http === undefined || (http.status ?? 200) !== 200)
    return 'a streamed output needs an http.route with status 200'
  if (operation.kind === 'query')
    return streaming.kind === 'events' && !http.route.startsWith('GET ')
      ? 'the server-sent events of a query need a GET route'
      : undefined
  if (streaming.kind === 'download')
    return 'only a query can be a download. Return an ID with which the client calls one'
  if (!operation.keyed || operation.isKeyOptional === true)
    return 'a command with server-sent events needs a required idempotencyKey, because a client reconnects by repeating it'
  if (http.upload !== undefined || http.form === true || http.webhook !== undefined)
    return 'server-sent events cannot be combined with http.upload, http.form or http.webhook'
  return hasCompensation(operation.name, operations)
    ? 'a command with server-sent events cannot have a compensation'
    : undefined
}

function hasCompensation(name: string, operations: Readonly<Record<string, Operation>>): boolean {
  return Object.values(operations).some(
    (each) => each.kind === 'command' && each.compensates === name,
  )
}

function findRequestProblem(
  operation: Operation,
  operations: Readonly<Record<string, Operation>>,
  handler: object,
): string | undefined {
  if (operation.kind === 'event') return undefined
  const { kind, name, http } = operation
  if (http?.upload === undefined)
    return 'readsFiles' in handler ? 'withUpload needs http.upload in the contract' : undefined
  if (kind !== 'command' || !/^(?:POST|PUT|PATCH) /.test(http.route))
    return 'http.upload needs a command with POST, PUT or PATCH'
  if (http.form === true || http.webhook !== undefined)
    return 'http.upload cannot be combined with http.form or http.webhook'
  if (hasCompensation(name, operations)) return 'an upload cannot have a compensation'
  if (!('readsFiles' in handler)) return 'the handler of an upload must be withUpload(prepare, run)'
  const problem = findUploadProblem(http.upload)
  return problem && `http.upload: ${problem}`
}
