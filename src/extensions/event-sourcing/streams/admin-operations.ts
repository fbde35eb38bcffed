/**
 * The operator actions that read streams. A read-only token receives no payloads or states,
 * and cannot list streams, because an ID can be an email address.
 */
import { assert } from '../../../core/base/errors/assert.ts'
import { HoldfastError } from '../../../core/base/errors/error.ts'
import {
  listStreams,
  showEvents,
  showState,
  type StreamAddress,
  type StreamEvents,
  type StreamStateView,
  type StreamSummary,
} from './operations.ts'
import type { ServiceContext } from '../../../services/context/service-context.ts'
import type { ServiceCall, ServiceOperations } from '../../../services/host/service-extension.ts'
import { list, read } from '../../../core/operate/operation.ts'
import type { Parameters } from '../../../core/operate/parameters.ts'

/** The result of each operation. */
export interface StreamResults {
  'streams.list': readonly StreamSummary[]
  'streams.events': StreamEvents
  'streams.state': StreamStateView
}

/** The operations by name. */
export const STREAM_OPERATIONS: ServiceOperations<StreamResults> = {
  'streams.list': list(['stream', 'afterTenant', 'afterId', 'limit'], async (call) => {
    const { parameters, canReadPayloads } = call
    if (!canReadPayloads) {
      const detail = 'listing streams needs an admin token that may write'
      throw new HoldfastError('HF_USAGE', { detail })
    }
    const after = {
      stream: parameters.text('stream'),
      tenant: parameters.optionalText('afterTenant') ?? '',
      id: parameters.optionalText('afterId') ?? '',
    }
    return listStreams(contextOf(call), after, readLimit(parameters))
  }),
  'streams.events': read(['stream', 'tenant', 'id', 'after', 'limit'], async (call) => {
    const { parameters, canReadPayloads } = call
    const page = { after: readVersion(parameters, 'after') ?? 0, limit: readLimit(parameters) }
    const result = await showEvents(contextOf(call), readAddress(parameters), page)
    if (!canReadPayloads) for (const event of result.events) Object.assign(event, { payload: null })
    return result
  }),
  'streams.state': read(['stream', 'tenant', 'id', 'version'], async (call) => {
    const { parameters, canReadPayloads } = call
    const version = readVersion(parameters, 'version')
    const view = await showState(contextOf(call), readAddress(parameters), version)
    return canReadPayloads ? view : { ...view, state: '[redacted]' }
  }),
}

/** Finding the shard of a stream needs the router of a running service. */
function contextOf({ serviceDatabases }: ServiceCall): ServiceContext {
  assert(serviceDatabases !== undefined, 'no command reads streams')
  return serviceDatabases.first.runtime
}

function readAddress(parameters: Parameters): StreamAddress {
  const tenant = parameters.optionalText('tenant') ?? ''
  return { stream: parameters.text('stream'), tenant, id: parameters.text('id') }
}

function readVersion(parameters: Parameters, name: string): number | undefined {
  const version = parameters.number(name, 0, 2 ** 31 - 1)
  return version === undefined ? undefined : Math.floor(version)
}

function readLimit(parameters: Parameters): number {
  return Math.floor(parameters.number('limit', 1, 1_000) ?? 50)
}
