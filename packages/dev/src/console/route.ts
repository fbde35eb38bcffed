/**
 * The type of a route's handler, and the parameters that several routes share.
 */
import type { Parameters } from 'holdfast/internal'
import type { DeadLetterSelection, Routes, WorkflowRef } from './api.ts'
import type { ConsoleContext } from './context.ts'
import type { Optional } from './store/filter.ts'

/** Handles one route. A request with a parameter that is not listed is rejected. */
export interface Handler<Response> {
  readonly parameters: readonly string[]
  readonly run: (context: ConsoleContext, given: Parameters) => Response | Promise<Response>
}

/** A handler for each route of the API that has the method. */
export type Handlers<Method extends string> = {
  readonly [Name in keyof Routes & `${Method} ${string}`]: Handler<Routes[Name]['response']>
}

/** The parameters that identify a run. */
export const WORKFLOW: readonly string[] = ['service', 'name', 'id']

/** The parameters that select jobs. */
export const JOBS: readonly string[] = ['service', 'name', 'id', 'status', 'tenant', 'error']

/** The parameters that select dead letters. */
export const SELECTION: readonly string[] = ['service', 'edge', 'event', 'cause', 'id']

/** Reads the parameters in `WORKFLOW`. */
export function readWorkflow(given: Parameters): WorkflowRef {
  return { service: given.text('service'), name: given.text('name'), id: given.text('id') }
}

/** Reads the parameters in `SELECTION`. */
export function readSelection(
  given: Parameters,
): Optional<DeadLetterSelection> & { service: string } {
  return {
    service: given.text('service'),
    edge: given.text('edge'),
    event: given.optionalText('event'),
    cause: given.optionalText('cause'),
    id: given.optionalText('id'),
  }
}

/** Returns true if the console was started as read-only, or has only a read-only admin token. */
export function isReadOnly(context: ConsoleContext): boolean {
  return context.isReadOnly || context.fleet.instances.some(({ canWrite }) => !canWrite)
}
