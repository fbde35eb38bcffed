/** Declares every kind of transaction for every client. Each one inserts an order and enqueues a job. */
import { type Job, job, type JobWriter, schedule, type Workflow, workflow } from 'holdfast'
import { z } from 'zod'
import type { OpenClient, OwnClient } from './own-client.ts'
import { isFull } from '../level.ts'

export const KINDS = [
  'complete',
  'transaction',
  'onFailed',
  'step',
  'compensation',
  'onCompensated',
  'schedule',
] as const

/** The kinds share the code that drives a client, so a push gives all of them only to the first client. */
function kindsOf(clientIndex: number): readonly (typeof KINDS)[number][] {
  if (isFull || clientIndex === 0) return KINDS
  return KINDS.filter((_, index) => index === 0 || index === 1 + (clientIndex % (KINDS.length - 1)))
}

/** One kind of transaction with one client. */
export interface Case {
  readonly client: string
  readonly kind: (typeof KINDS)[number]
  /** The name of its declaration, and the beginning of the IDs of its orders. */
  readonly name: string
  readonly own: OpenClient
  readonly job?: Job<string>
  readonly workflow?: Workflow<string>
}

/** What a test controls. `afterWrite` runs inside each transaction. */
export interface Script {
  round: string
  afterWrite(each: Case, tx: unknown): unknown
}

/** It is never due, so its rows count the commits of Holdfast's own statements. */
export const receipt = job({ name: 'receipt', input: z.string(), run: () => {} })

export async function declareWork(clients: readonly OwnClient[], url: string, script: Script) {
  const cases: Case[] = []
  const schedules = []
  const opened = await Promise.all(
    clients.map((each) => each.open(url, { poolSize: KINDS.length })),
  )
  for (const [index, own] of opened.entries())
    for (const kind of kindsOf(index)) {
      const name = `${kind}-${index}`
      const write = async ({ tx, jobs }: { tx: unknown; jobs: JobWriter }): Promise<void> => {
        await own.insert(tx, `${name} ${script.round}`)
        await jobs.enqueue(receipt, `${name} ${script.round}`, { delay: '1d' })
        await script.afterWrite(each, tx)
      }
      const shared = { name, db: own.db, input: z.string() }
      const run = { ...shared, id: (round: string) => round }
      const declare = {
        complete: () => ({ job: job({ ...shared, run: ({ complete }) => complete(write) }) }),
        transaction: () => ({
          job: job({
            ...shared,
            checkpoint: z.boolean(),
            async run({ checkpoint, transaction }) {
              if (checkpoint === true) return
              await transaction(async (context) => {
                await context.saveCheckpoint(true)
                await write(context)
              })
            },
          }),
        }),
        onFailed: () => ({
          job: job({ ...shared, run: ({ fail }) => fail('no'), onFailed: write }),
        }),
        step: () => ({ workflow: workflow({ ...run, run: (w) => w.transaction('write', write) }) }),
        compensation: () => ({
          workflow: workflow({
            ...run,
            async run(w) {
              await w.transaction('first', () => {}, { compensate: write })
              w.abort('undo')
            },
          }),
        }),
        onCompensated: () => ({
          workflow: workflow({ ...run, run: async (w) => w.abort('undo'), onCompensated: write }),
        }),
        schedule: () => ({}),
      }
      if (kind === 'schedule')
        schedules.push(schedule({ name, db: own.db, cron: '0 0 29 2 *', run: write }))
      const each: Case = { client: clients[index]?.name ?? '', kind, name, own, ...declare[kind]() }
      cases.push(each)
    }
  const jobs = [receipt, ...cases.flatMap((each) => each.job ?? [])]
  const workflows = cases.flatMap((each) => each.workflow ?? [])
  const close = () => Promise.all(opened.map((each) => each.close()))
  return { cases, lists: { jobs, workflows, schedules }, close }
}
