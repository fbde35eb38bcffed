/**
 * The rules for operations that stream their request or their response.
 */
import type { Contract, Operation } from '../contract.ts'
import { findUploadProblem } from './upload.ts'

/** Returns true if the operation can be used only through its public route. */
export function isStreamed(operation: Operation): boolean {
  return bodyStyleOf(operation) !== 'json'
}

/** Says what an operation streams, if anything. */
export function bodyStyleOf(operation: Operation): 'json' | 'upload' | 'download' | 'events' {
  if (operation.kind === 'query') return operation.streaming?.kind ?? 'json'
  return operation.kind === 'command' && operation.http?.upload !== undefined ? 'upload' : 'json'
}

/** Lists what is wrong with the streamed operations of a service. */
export function findStreamingProblems(
  { '~contract': { operations } }: Contract,
  handlers: Readonly<Record<string, object>>,
): readonly string[] {
  return Object.values(operations).flatMap((operation) => {
    const problem =
      findOutputProblem(operation) ??
      findRequestProblem(operation, operations, handlers[operation.name] ?? {})
    return problem === undefined ? [] : `${operation.name}: ${problem}`
  })
}

function findOutputProblem(operation: Operation): string | undefined {
  if (operation.kind === 'command' && '~streaming' in operation.output)
    return 'only a query can stream its output. Return an ID with which the client calls one'
  if (operation.kind !== 'query' || operation.streaming === undefined) return undefined
  const { http, streaming } = operation
  if (http === undefined || (http.status ?? 200) !== 200)
    return 'a streamed output needs an http.route with status 200'
  return streaming.kind === 'events' && !http.route.startsWith('GET ')
    ? 'server-sent events need a GET route'
    : undefined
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
  if (
    Object.values(operations).some((each) => each.kind === 'command' && each.compensates === name)
  )
    return 'an upload cannot have a compensation'
  if (!('readsFiles' in handler)) return 'the handler of an upload must be withUpload(prepare, run)'
  const problem = findUploadProblem(http.upload)
  return problem && `http.upload: ${problem}`
}
