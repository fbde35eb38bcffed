/**
 * The `streams` and `projections` of a handler whose service declares no streams. They report the
 * missing declaration.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { ServiceContext, ServiceHooks } from '../../services/context/service-context.ts'
import { invalidDeclaration } from '../../core/model/options.ts'
import type { StreamFeed, StreamWriter } from './declarations/stream-client.ts'

const reject = (): Promise<never> =>
  Promise.reject(
    new HoldfastError('HF_STREAM_INVALID', {
      detail: 'this service has no streams',
      fix: "List the stream in the service's `streams`.",
    }),
  )

const NO_STREAMS: Record<keyof (StreamWriter & StreamFeed), typeof reject> = {
  feed: reject,
  read: reject,
  history: reject,
  load: reject,
  append: reject,
  erase: reject,
}

/** Returns the hooks that add both members. */
export function noStreamHooks({ service }: ServiceContext): ServiceHooks {
  const version = (name: string): Promise<never> => {
    const where = `service '${service.name}'`
    const result = Promise.reject(invalidDeclaration(where, `there is no projection '${name}'`))
    // A handler that does not await the result must not crash the process.
    result.catch(() => undefined)
    return result
  }
  const members = { streams: NO_STREAMS, projections: { version } }
  return { openWriteScope: () => ({ members }), openReadScope: () => members }
}
