/** Runs the system in `system.ts` on PostgreSQL. */
import { setTimeout as pause } from 'node:timers/promises'
import { serve } from 'holdfast/services'
import pg from 'pg'
import type { ReconciliationStatus } from '../../../src/extensions/reconciliation/declarations/reconciliation-status.ts'
import { freshPostgresUrl } from '../databases.ts'
import { eventually } from '../eventually.ts'
import { queryOnce } from '../postgres-cluster.ts'
import { createMirror, type MirrorOptions } from './system.ts'

/** SQL that fills the two databases before the first comparison. */
export type Contents = Partial<Record<'both' | 'source' | 'copy', string>>

/** Inserts the items `k1` to `k<count>`. */
export const insertItems = (count: number): string =>
  `insert into item select 'k' || n, 'v' || n from generate_series(1, ${count}) n; analyze item`

/** Starts the system. */
export async function startMirror(contents: Contents, options: MirrorOptions = {}) {
  const urls = { source: await freshPostgresUrl('core'), copy: await freshPostgresUrl('core') }
  const environment = {
    PORT: '0',
    HOLDFAST_LOG_OUTPUT: 'none',
    DATABASE_URL_SOURCE: urls.source,
    DATABASE_URL_COPY: urls.copy,
  }
  const errors: unknown[] = []
  const start = (mirrorOptions: MirrorOptions) =>
    serve(createMirror(mirrorOptions), {
      environment,
      onTelemetry: (event) => void (event.type === 'error' && errors.push(event.error)),
    })
  // The first start only migrates.
  await (await start({ isReconciled: false })).drain()
  await Promise.all(
    (['source', 'copy'] as const).map((side) =>
      queryOnce(urls[side], `${contents.both ?? ''}; ${contents[side] ?? ''}`),
    ),
  )
  const running = await start(options)
  const observer = new pg.Pool({ connectionString: urls.copy, max: 1 })
  const inCopy = async <Row>(text: string) => (await observer.query<Row & object>(text)).rows
  // The aggregate is null both before the first comparison starts and while it runs.
  const finishedAt = async (): Promise<unknown> => {
    const text = 'select max(finished_at)::text as at from hf.reconciliation'
    return (await inCopy<{ at: string | null }>(text))[0]?.at
  }
  return {
    environment,
    errors,
    inCopy,
    /** Stores a new item in the source, which the copy receives after `delayMs`. */
    async put(id: string, delayMs: number): Promise<void> {
      const response = await fetch(`${running.origin}/items`, {
        method: 'POST',
        headers: { 'content-type': 'application/json', 'idempotency-key': id },
        body: JSON.stringify({ id, value: 'a', delayMs }),
      })
      await Promise.all([response.arrayBuffer(), pause(200)])
    },
    repairs: async () =>
      (await inCopy<{ id: string }>('select id from repair order by id')).map(({ id }) => id),
    states: async () => {
      const rows = await inCopy<Record<'key' | 'state', string>>('select * from hf.difference')
      return Object.fromEntries(rows.map(({ key, state }) => [key, state]))
    },
    /** Waits until `count` more comparisons have ended. */
    async comparisons(count: number): Promise<void> {
      for (let done = 0; done < count; done += 1) {
        const before = await finishedAt()
        await eventually(async () => (await finishedAt()) !== before, 'a comparison ends')
      }
    },
    /** Waits for a status, and returns it. */
    async status(isWanted: (status: ReconciliationStatus) => boolean) {
      let found: ReconciliationStatus | undefined
      await eventually(async () => {
        const snapshots = await running.inspect()
        found = snapshots.flatMap(({ database }) => database?.reconciliations ?? [])[0]
        return found !== undefined && isWanted(found)
      }, 'the reconciliation has the expected status')
      return found
    },
    async [Symbol.asyncDispose]() {
      try {
        await running.drain()
      } finally {
        await observer.end()
      }
    },
  }
}
