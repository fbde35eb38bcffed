/** One cell of the guide on its queue: applies the cell's code, and records what the handler sees. */
import { once } from 'node:events'
import type { TestContext } from 'node:test'
import { eventually } from '../../support/eventually.ts'
import { evaluate, type QueueName } from './guide.ts'
import { type Data, DRIVERS, type Options, type Servers } from './queues.ts'

export type Trial = Awaited<ReturnType<typeof startTrial>>

let trials = 0

/** A job whose label is `throws` throws, one whose label is `hangs` waits for its signal, and others succeed. */
export async function startTrial(
  t: TestContext,
  servers: Servers,
  queueName: QueueName,
  code: string,
) {
  const name = `queue${(trials += 1)}`
  const isCall = /^\w+\.\w/.test(code)
  const variablesFor = (data: Data) => {
    const { key } = data
    const times = { now: new Date(), inOneHour: new Date(Date.now() + 3_600_000) }
    return { name, data, input: data, key, id: key, singletonKey: key, jobKey: key, ...times }
  }
  const dataFor = (label: string, key = 'key'): Data => ({ label, key: `${name}-${key}` })
  const optionsFor = (data: Data, text = code): Options =>
    /^[a-z]\w*(:|,|$)/.test(text) ? evaluate(`{ ${text} }`, variablesFor(data)) : {}

  const seen = { started: new Array<string>(), running: 0, runningMax: 0, timeouts: 0 }
  let gate: PromiseWithResolvers<void> | undefined
  const cleanups: (() => Promise<unknown>)[] = []
  t.after(async () => {
    gate?.resolve()
    for (const cleanup of cleanups.toReversed()) await cleanup()
  })
  const queue = await DRIVERS[queueName](servers, {
    name,
    options: optionsFor(dataFor('')),
    defer: (cleanup) => cleanups.push(cleanup),
    async handle({ label }, signal) {
      seen.started.push(label)
      seen.runningMax = Math.max(seen.runningMax, (seen.running += 1))
      await gate?.promise
      seen.running -= 1
      if (label === 'hangs' && signal !== undefined && seen.timeouts === 0) {
        if (!signal.aborted) await once(signal, 'abort')
        seen.timeouts += 1
      }
      if (label === 'throws') throw new Error('The handler has failed.')
    },
  })

  return {
    ...queue,
    queueName,
    code,
    isCall,
    seen,
    /** Enqueues a job with the cell's options, or with those in `options`. */
    add(label: string, { key = 'key', options = code, extra = {} } = {}): Promise<string> {
      const data = dataFor(label, key)
      return queue.add(data, { ...optionsFor(data, options), ...extra })
    },
    /** Makes the cell's call, or another one. */
    async call({ id = '0', label = '', text = code, cron = '' } = {}): Promise<void> {
      const scope = { ...variablesFor(dataFor(label)), id, cron, ...(await queue.scope(id)) }
      await evaluate(text, scope)
    },
    /** Keeps every handler from returning until the returned function is called. */
    hold: () => (gate = Promise.withResolvers()).resolve,
    /** Skips the delays of a job until it has ended. */
    async finish(id: string): Promise<void> {
      while (!(await queue.hasEnded(id))) {
        const starts = seen.started.length
        await eventually(async () => {
          await queue.skipDelays()
          return seen.started.length > starts || queue.hasEnded(id)
        })
      }
    },
  }
}
