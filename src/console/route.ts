/**
 * The type of a route's handler, and what several routes share.
 */
import type { WorkResults } from '../core/worker/operations.ts'
import type { Parameters } from '../core/operate/parameters.ts'
import type { Gathered } from './api/conventions.ts'
import type { RouteContext } from './context.ts'
import type { FieldMasks, Mask } from './redaction.ts'
import { RequestError } from './request-error.ts'

/** Handles one route, with any response. */
export interface AnyHandler<Context = RouteContext> {
  readonly permission: 'view' | 'readPayloads' | 'change'
  /** A request with a parameter that neither list has is rejected. */
  readonly parameters: readonly string[]
  /** The parameters that select by a payload. Only a user who may read payloads can pass them. */
  readonly payloadParameters?: readonly string[]
  /** What a user who may not read payloads receives. @defaultValue nothing */
  readonly withoutPayloads?: unknown
  readonly run: (context: Context, given: Parameters) => unknown
}

/** A handler for each route of a group. A POST needs the permission `change`. */
export type Handlers<Group extends Record<keyof Group, { readonly response: unknown }>> = {
  readonly [Name in keyof Group]: Handler<
    Group[Name]['response'],
    Name extends `GET ${string}` ? 'view' | 'readPayloads' : 'change'
  >
}

interface Handler<Response, Permission extends AnyHandler['permission']> extends AnyHandler {
  readonly permission: Permission
  readonly withoutPayloads: Mask<Response>
  readonly run: (context: RouteContext, given: Parameters) => Response | Promise<Response>
}

/** The mask of `Gathered`. The context has already worded those errors for the user. */
export const GATHERED: FieldMasks<Gathered> = { unavailable: { service: 'show', error: 'show' } }

/** The parameters that select a page of a list. */
export const PAGING: readonly string[] = ['cursor', 'limit']

/** Reads the parameters in `PAGING`. */
export function readPaging(given: Parameters): { cursor: string | undefined; limit: number } {
  return {
    cursor: given.optionalText('cursor'),
    limit: Math.floor(given.number('limit', 1, 200) ?? 50),
  }
}

/** Forwards a request to the operation, which validates its parameters. */
export async function change<Name extends keyof WorkResults>(
  context: RouteContext,
  given: Parameters,
  operation: Name,
): Promise<WorkResults[Name]> {
  return context.change(given.text('service'), operation, given.all())
}

/** Rejects a change that can run work again, unless it names the state that the user has seen (ADR 0128). */
export function assertRevision(given: Parameters): void {
  if (given.flag('dryRun') !== true && !given.optionalText('revision'))
    throw new RequestError(
      400,
      "This change needs the 'revision' of its job or its preview. Reload the page.",
    )
}

/** Returns `undefined` if the text is not JSON. */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}
