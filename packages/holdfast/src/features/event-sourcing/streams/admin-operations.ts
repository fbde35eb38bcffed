/**
 * The methods of the admin API that read streams. A read-only token receives no payloads or states,
 * and cannot list streams, because an ID can be an email address.
 */
import { HoldfastError } from '../../../base/errors/index.ts'
import {
  listStreams,
  showEvents,
  showState,
  type StreamAddress,
  type StreamEvents,
  type StreamStateView,
  type StreamSummary,
} from './operations.ts'
import type { ServiceContext } from '../../../execution/context/index.ts'
import type { Parameters } from '../../../host/admin/index.ts'

interface Call {
  readonly context: ServiceContext
  readonly parameters: Parameters
  readonly canReadPayloads: boolean
}

/** Implements `streams.list`. */
export async function handleListStreams(call: Call): Promise<readonly StreamSummary[]> {
  const { context, parameters, canReadPayloads } = call
  if (!canReadPayloads) {
    const detail = 'listing streams needs an admin token that may write'
    throw new HoldfastError('HF_USAGE', { detail })
  }
  const after = {
    stream: parameters.text('stream'),
    tenant: parameters.optionalText('afterTenant') ?? '',
    id: parameters.optionalText('afterId') ?? '',
  }
  return listStreams(context, after, readLimit(parameters))
}

/** Implements `streams.events`. */
export async function handleStreamEvents(call: Call): Promise<StreamEvents> {
  const { context, parameters, canReadPayloads } = call
  const page = { after: readVersion(parameters, 'after') ?? 0, limit: readLimit(parameters) }
  const result = await showEvents(context, readAddress(parameters), page)
  if (!canReadPayloads) for (const event of result.events) Object.assign(event, { payload: null })
  return result
}

/** Implements `streams.state`. */
export async function handleStreamState(call: Call): Promise<StreamStateView> {
  const { context, parameters, canReadPayloads } = call
  const view = await showState(context, readAddress(parameters), readVersion(parameters, 'version'))
  return canReadPayloads ? view : { ...view, state: '[redacted]' }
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
