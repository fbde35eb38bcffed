/**
 * A system with one target of each kind. Its event, job and workflow all call `middle`, which calls `back`.
 * They give up at their first failure, so any override that counted as one would lose an effect.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { event, type HandlerExecutor, job, workflow, subscribe } from 'holdfast'
import { command, contract, edge, query, service, sql, system } from 'holdfast/services'
import { z } from 'zod'

/** One execution of some work. */
export interface Run {
  readonly kind: string
  readonly id: number
  readonly startMs: number
  endMs: number
}

/** What has run. A test empties it first. */
export const runs: Run[] = []

async function work(kind: string, id: number, ms = 50): Promise<void> {
  const run = { kind, id, startMs: Date.now(), endMs: Infinity }
  runs.push(run)
  await sleep(ms)
  run.endMs = Date.now()
}

const principal = z.object({ id: z.string() })
const Item = z.object({ id: z.int() })
const database = sql({ migrations: new URL('./migrations/', import.meta.url) })
const record = (tx: HandlerExecutor, kind: string, id: number): void =>
  tx.defer('insert into done values ($1, $2)', [kind, id])

export const front = contract(
  'front',
  {
    submit: command({
      input: Item,
      idempotencyScope: 'principal',
      idempotencyKey: ({ id }) => `${id}`,
    }),
    flood: command({ input: Item }),
    submitted: event({ payload: Item, orderingKey: ({ id }) => `${id < 1_000 ? id % 4 : id}` }),
    viewed: event({ payload: Item, backlog: { overflow: 'drop' } }),
  },
  { principal },
)
const middle = contract(
  'middle',
  { check: query({ input: Item, output: z.boolean() }), poke: command({ input: Item }) },
  { principal },
)
const back = contract('back', { check: query({ input: Item, output: z.boolean() }) }, { principal })
const toMiddle = edge(middle, { deadline: '5s', only: 'all' })
const toBack = edge(back, { deadline: '3s', only: 'all' })

const print = job(front, database, {
  name: 'print',
  input: Item,
  retry: { maxAttempts: 2, maxDuration: '5s' },
  async run({ input, call, complete }) {
    await work('job', input.id)
    await call(toMiddle.check, input)
    return complete(({ tx }) => record(tx, 'job', input.id))
  },
})

const ship = workflow(front, database, {
  name: 'ship',
  input: Item,
  id: ({ id }) => `${id}`,
  retry: { maxAttempts: 1 },
  async run(w, item) {
    await w.transaction('pack', () => work('workflow', item.id))
    await w.call('check', toMiddle.check, item)
    await w.transaction('record', ({ tx }) => record(tx, 'workflow', item.id))
  },
})

export const depot = system('depot', {
  services: [
    service(front, database, {
      uses: [toMiddle],
      jobs: [print],
      workflows: [ship],
      handlers: {
        flood({ input, emit }) {
          for (let index = 0; index < 100; index += 1) emit.submitted({ id: input.id + index })
        },
        async submit({ input, emit, jobs, workflows }) {
          emit.submitted(input)
          await jobs.enqueue(print, input)
          await workflows.start(ship, input)
        },
      },
    }),
    service(middle, database, {
      uses: [toBack],
      subscriptions: [
        subscribe(front.viewed, () => {}),
        subscribe(front.submitted, {
          async prepare({ event: item, call }) {
            await work('event', item.id)
            await call(toBack.check, item)
          },
          run: ({ tx, event: { id } }) => record(tx, 'event', id),
        }),
      ],
      handlers: {
        poke: () => {},
        check: { prepare: ({ input, call }) => call(toBack.check, input), run: () => true },
      },
    }),
    service(back, database, {
      handlers: { check: { prepare: ({ input }) => work('request', input.id), run: () => true } },
    }),
  ],
})
