/**
 * Adds `sagas` to the contexts of handlers, and passes delivered events to the sagas that wait for them.
 */
import type { ServiceHooks } from '../../execution/context/index.ts'
import type { SagaWaiter, SagaWriter } from '../../model/index.ts'
import { captureContext } from '../../telemetry/index.ts'
import type { SagaRuntime } from './runtime.ts'

/** The functions of `sagas` act for the current operation, wherever they are called. */
export function sagaHooks(
  runtime: Pick<SagaRuntime, 'inTransaction' | 'outsideTransaction' | 'signal'>,
): ServiceHooks {
  return {
    openWriteScope: (context, { tx, bind, track }) => {
      const writer = runtime.inTransaction(context, tx)
      const sagas: SagaWriter = {
        get: bind((saga, id) => track(writer.get(saga, id))),
        list: bind((saga, options) => track(writer.list(saga, options))),
        start: bind((saga, state) => track(writer.start(saga, state))),
        cancel: bind((saga, id) => track(writer.cancel(saga, id))),
      }
      return { members: { sagas } }
    },
    openReadScope: (context, tx, onIndirectRead) => {
      const get: SagaWriter['get'] = (saga, id) =>
        runtime.inTransaction(context, tx).get(saga, id).finally(onIndirectRead)
      const list: SagaWriter['list'] = (saga, options) =>
        runtime.inTransaction(context, tx).list(saga, options).finally(onIndirectRead)
      const bind = captureContext()
      return { sagas: { get: bind(get), list: bind(list) } }
    },
    openPrepareScope: ({ database }, { abort, onIndirectRead }) => {
      const bind = captureContext()
      const waiter = runtime.outsideTransaction(abort, database)
      const sagas: SagaWaiter = {
        get: bind((saga, id) => waiter.get(saga, id).finally(onIndirectRead)),
        list: bind((saga, options) => waiter.list(saga, options).finally(onIndirectRead)),
        wait: bind((saga, id, options) => waiter.wait(saga, id, options).finally(onIndirectRead)),
      }
      return { sagas }
    },
    afterEvents: async (_, tx, events) => {
      for (const each of events)
        if (each.subscription.isAwaitedBySaga === true) await runtime.signal(tx, each)
    },
  }
}
