/**
 * Connects the processes of `event-rig.ts` to a broker. An adapter runs in real time, and the virtual
 * clock stands still while a stored message is on its way.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { Wakeup } from '../../../src/core/base/async/wakeup.ts'
import { nodeTimers } from '../../../src/core/base/world/node.ts'
import { sleep } from '../../../src/core/base/world/wait.ts'
import type {
  Deliver,
  PulledQueues,
  Queues,
  ReceivedMessage,
} from '../../../src/extensions/brokers/queues.ts'
import { prefixOwnerOf } from '../../../src/extensions/brokers/prefix-owner.ts'
import type { ServiceContext } from '../../../src/services/context/service-context.ts'
import { MemoryBroker } from '../../support/memory-queues.ts'
import type { VirtualTime } from './virtual-time.ts'

const ARRIVAL_MS_MAX = 60_000
const POLL_MS = 10

/** One process. `realContext` has the real clock. */
export interface Client {
  readonly context: ServiceContext
  readonly realContext: ServiceContext
  /** Aborts when the process ends. */
  readonly ended: AbortSignal
}

/** A transport. Without `createBroker`, it is HTTP. */
export interface Transport {
  readonly name: string
  readonly createBroker?: (time: VirtualTime) => (client: Client) => Queues
}

/** The transports that need no server. */
export const TRANSPORTS: readonly Transport[] = [{ name: 'HTTP' }, pulled('an in-memory broker')]

/** A broker from which messages are taken. Its adapter is asked for one when an in-memory broker has it too. */
export function pulled(
  name: string,
  create?: (real: ServiceContext, prefix: string) => PulledQueues,
): Transport {
  const createBroker: Transport['createBroker'] = (time) => {
    const prefix = crypto.randomUUID()
    const model = new MemoryBroker(time.createProcess().world)
    return ({ realContext, ended }) => {
      const queues = model.queues()
      const real = create?.(realContext, prefix)
      const taken = new Set<ReceivedMessage>()
      ended.addEventListener('abort', () => {
        for (const each of taken) each.nack(0)
        // `nack` does not say when it has reached the server.
        if (real) void time.track(sleep(nodeTimers, 20).then(() => real.close()))
      })
      return {
        guarantees: (real ?? queues).guarantees,
        open: async (edges) => real && time.track(real.open(edges, prefixOwnerOf(realContext))),
        close: async () => {},
        async put(...args) {
          if (real) await time.track(real.put(...args))
          await queues.put(...args)
        },
        async take(queue, waitMs, signal) {
          const due = await queues.take(queue, waitMs, AbortSignal.any([signal, ended]))
          if (ended.aborted) return new Promise(() => {})
          if (due === undefined) return undefined
          const stored = real && (await time.track(real.take(queue, ARRIVAL_MS_MAX, ended)))
          const message: ReceivedMessage = {
            ...(real ? (stored ?? assert.fail('the message has not arrived')) : due),
            async ack() {
              if (!taken.delete(message)) return
              if (stored) await time.track(stored.ack())
              await due.ack()
            },
            nack(delayMs) {
              if (!taken.delete(message)) return
              stored?.nack(0)
              due.nack(delayMs)
            },
          }
          taken.add(message)
          return message
        },
      }
    }
  }
  return { name, createBroker }
}

/** A broker whose adapter has its own readers. Their deliveries take turns. */
export function read(
  name: string,
  create: (real: ServiceContext, prefix: string) => Exclude<Queues, PulledQueues>,
): Transport {
  const createBroker: Transport['createBroker'] = (time) => {
    const prefix = crypto.randomUUID()
    let undelivered = 0
    return ({ context, realContext, ended }) => {
      const real = create(realContext, prefix)
      const arrivals: ((deliver: Deliver) => Promise<void>)[] = []
      const arrived = new Wakeup()
      const hasEnded = once(ended, 'abort').then(() => false)
      ended.addEventListener('abort', () => void time.track(real.close()))
      const hold: Deliver = (edge, arrival) => {
        const { promise, resolve, reject } = Promise.withResolvers<boolean>()
        arrivals.push(async (deliver) => {
          const isDelivered = await deliver(edge, arrival).catch(reject)
          if (isDelivered === true) undelivered -= arrival.messages.length
          resolve(isDelivered === true)
        })
        arrived.signal()
        return Promise.race([promise, hasEnded])
      }
      return {
        guarantees: real.guarantees,
        open: (edges) => time.track(real.open(edges, prefixOwnerOf(realContext))),
        close: async () => {},
        async put(...args) {
          await time.track(real.put(...args))
          undelivered += 1
        },
        async consume(deliver, signal) {
          if (context.service.subscriptions.length === 0) return
          void real.consume(hold, ended)
          while (!signal.aborted) {
            if (undelivered === 0) await sleep(context.world.timers, POLL_MS)
            else if (arrivals.length > 0) await arrivals.shift()?.(deliver)
            else assert.ok(await time.track(arrived.wait(nodeTimers, ARRIVAL_MS_MAX)))
          }
        },
      }
    }
  }
  return { name, createBroker }
}
