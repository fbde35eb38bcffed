/** The work of the library worker. Each item is named after the state in which the vendor's outage leaves it. */
import { job, workflow } from 'holdfast'
import { z } from 'zod'
import { everySlot, isVendorUp, PATIENT, send, write, writeSlot } from '../effects.ts'

export { delivery, limited, spending } from './backlog.ts'

const Task = z.object({ order: z.string(), what: z.string(), fault: z.string().optional() })

export const task = job({
  name: 'task',
  input: Task,
  retry: PATIENT,
  async run({ input: { order, what, fault }, idempotencyKey, complete, fail }) {
    if (what === 'failed' && !(await isVendorUp(order))) return fail('The vendor is down.')
    await send(order, what, idempotencyKey, fault)
    return complete(({ tx }) => write(tx, order, what))
  },
})

/** The first of an order hangs after its checkpoint, and leaves two more waiting for its slot and its unique key. */
export const serial = job({
  name: 'serial',
  input: Task,
  checkpoint: z.boolean(),
  key: ({ order, what }) => (what === 'blocked' ? what : order),
  concurrency: { maxPerKey: 1 },
  async run({ input: { order, what }, checkpoint, idempotencyKey, transaction, complete }) {
    if (what === 'running' && checkpoint === undefined) {
      await transaction(async ({ tx, jobs, saveCheckpoint }) => {
        await write(tx, order, 'checkpoint')
        await jobs.enqueue(serial, { order, what: 'ready' })
        await jobs.enqueue(serial, { order, what: 'blocked' }, { uniqueKey: order })
        await saveCheckpoint(true)
      })
    }
    await send(order, what, idempotencyKey, 'hang')
    return complete(({ tx }) => write(tx, order, what))
  },
})

export const parked = job({
  name: 'parked',
  input: Task,
  async run({ input: { order, what }, idempotencyKey, fail }) {
    await send(order, what, idempotencyKey)
    return fail('The address is invalid.')
  },
  async onFailed({ tx, input: { order, what } }) {
    await write(tx, order, what)
    if (!(await isVendorUp(order))) throw new Error('The vendor is down.')
  },
})

export const declared = everySlot('worker')

export const digest = job({
  name: 'digest',
  input: z.string(),
  run: ({ input, scheduledAt, complete }) =>
    complete(({ tx }) => writeSlot(tx, input, scheduledAt)),
})

/** Declares a workflow that has a finished step before `run`, and writes the result of `run` after it. */
function flow(name, run) {
  return workflow({
    name,
    input: z.object({ order: z.string() }),
    id: ({ order }) => order,
    events: { noted: z.string(), approved: z.string() },
    retry: PATIENT,
    async run(w, { order }) {
      const request = (what, fault) => (step) => send(order, what, step.idempotencyKey, fault)
      await w.step('begin', request(name))
      const result = await run(w, order, request)
      await w.transaction('end', ({ tx }) => write(tx, order, `${name}: ${result}`))
      return result
    },
    onCompensated: ({ tx, id }) => write(tx, id, `${name}: compensated`),
  })
}

const reject = () => Promise.reject(new Error('The vendor is down.'))

export const sleeping = flow('sleeping', async (w, order) => {
  const saved = await w.step('values', () => ({ at: new Date(0), cents: 5n }))
  for (let n = 0; !(await w.step(`poll:${n}`, () => isVendorUp(order))); n += 1)
    await w.sleep(`sleep:${n}`, '10s')
  return `${saved.at.getUTCFullYear()} ${saved.cents + 1n}`
})

/** Also holds an event that it has not taken yet. */
export const waiting = flow('waiting', async (w) => {
  const approval = await w.wait('approval', 'approved', { timeout: '30d' })
  const note = await w.wait('note', 'noted', { timeout: '30d' })
  return `${approval.payload} ${note.payload}`
})

/** Has caught the failure of one step, and hangs in its pivot. */
export const stepping = flow('stepping', async (w, order, request) => {
  let outcome = 'succeeded'
  try {
    await w.step('quote', reject, {
      retry: ['1ms'],
      compensate: request('undo quote'),
    })
  } catch {
    outcome = 'caught'
  }
  await w.step('pay', request('pay', 'hang'), { pivot: true, timeout: '10m' })
  return outcome
})

export const child = flow('child', async (w, order, request) => {
  await Promise.all([w.step('left', request('left')), w.step('right', request('right', 'error'))])
  return 'done'
})

/** Fails with nothing to undo. */
export const declined = flow('declined', (w) =>
  w.step('ask', ({ fail }) => fail('The vendor is down.')),
)

export const parent = flow('parent', async (w, order) => {
  try {
    return await w.child('declined', declined, { order })
  } catch {
    return w.child('child', child, { order })
  }
})

/** Retries the step of its second cycle, whose key must differ from that of the first. */
export const billing = workflow({
  name: 'billing',
  input: z.object({ order: z.string(), cycle: z.int().default(1) }),
  id: ({ order }) => order,
  retry: PATIENT,
  async run(w, { order, cycle }) {
    const fault = cycle === 2 ? 'error' : 'none'
    await w.step('bill', (step) => send(order, `cycle ${cycle}`, step.idempotencyKey, fault))
    if (cycle < 3) return w.again({ order, cycle: cycle + 1 })
  },
})

export const batch = flow('batch', async (w, order) => {
  const items = [
    { order, what: 'finished item' },
    { order, what: 'running item', fault: 'hang' },
  ]
  return `${(await w.fanOut('items', task, { items })).failed} failed`
})

export const flight = flow('flight', async (w, order, request) => {
  await w.step('seat', request('seat'), { compensate: request('undo seat') })
  return 'done'
})

/** Has released the car, fails to release the hotel, and has yet to compensate its completed child. */
export const compensating = flow('compensating', async (w, order, request) => {
  await w.child('flight', flight, { order })
  await w.step('hotel', request('hotel'), { compensate: request('undo hotel', 'error') })
  await w.step('car', request('car'), { compensate: request('undo car') })
  w.abort('declined')
})
