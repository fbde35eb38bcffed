/**
 * Several workers in virtual time, whose jobs and steps call one provider.
 */

import type { Job, Workflow } from 'holdfast'
import { service } from 'holdfast/services'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import type { HostOptions } from '../../../src/services/host/host-options.ts'
import { startHost } from '../../conformance/work-queue/rig.ts'
import { VirtualTime } from '../../conformance/work-queue/virtual-time.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { holdfast } from '../../support/holdfast.ts'
import { database, media } from '../jobs/rig.ts'

/** Opens a database. `call` records a request to the provider. */
export async function openQuotaRig() {
  const pool = connectPostgres({ url: await freshPostgresUrl('virtual workflows'), poolSize: 8 })
  const time = new VirtualTime(pool)
  await time.install()
  const own = time.createProcess()
  const db = openDatabase(own.connections, own.world)
  const calls: { readonly label: string; readonly atMs: number }[] = []
  return {
    time,
    db,
    calls,
    ...holdfast.in(db),
    call: (label: string): void => void calls.push({ label, atMs: time.nowMs }),
    labels: (): string[] => calls.map(({ label }) => label),
    /** Returns the most calls with a label that starts with `prefix` in any period of this length. */
    peak(periodMs: number, prefix = ''): number {
      const times = calls.filter(({ label }) => label.startsWith(prefix)).map(({ atMs }) => atMs)
      const counts = times.map((from) => times.filter((ms) => ms >= from && ms < from + periodMs))
      return Math.max(0, ...counts.map(({ length }) => length))
    },
    async addWorker(
      work: { readonly jobs?: Job[]; readonly workflows?: Workflow[] },
      worker?: HostOptions['worker'],
    ) {
      const process = time.createProcess()
      const declared = service(media, database, { ...work, handlers: {} })
      await startHost(declared, process, [], worker && { worker })
      await time.settle()
      return process
    },
    [Symbol.asyncDispose]: () => pool.close(),
  }
}
