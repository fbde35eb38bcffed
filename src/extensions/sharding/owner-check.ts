/**
 * Compares the owners of buckets whenever a shard is on a new server, which may have been restored
 * or may have lost commits (`moves/restored-owners.ts`, ADR 0081).
 *
 * The shard's jobs and runs are not claimed until the comparison is recorded. A shard that is down does not
 * delay that, because its outage would spread. The comparison is repeated until it includes them all.
 */
import { BackgroundLoop } from '../../core/runtime/background/background-loop.ts'
import type { BackgroundWorker } from '../../core/runtime/background/background-worker.ts'
import {
  closeOutdatedCopies,
  compareOwners,
  ownerError,
  type ReadableShards,
} from './moves/restored-owners.ts'
import type { ShardLink } from './routing/shard-link.ts'
import { SERVER_SQL } from './tables.ts'

const POLL_INTERVAL_MS = 4_000

/** A comparison can wait for another shard, which must not delay a shutdown. */
const ABANDON_MS = 1_000

const SELECT_UNCHECKED = `select ${SERVER_SQL} as server from hf.shard_identity
  where checked_server is distinct from ${SERVER_SQL} and current_setting('transaction_read_only') = 'off'`

/** Returns those of the shards that respond now. The first link has the directory. */
export async function findReadable(links: readonly ShardLink[]): Promise<ReadableShards> {
  const available = links.filter(({ isAvailable }) => isAvailable)
  const probes = await Promise.allSettled(
    available.map(({ database }) => database.query('select 1')),
  )
  const shards = available.filter((_, index) => probes[index]?.status === 'fulfilled')
  const directory = shards.find((each) => each === links[0])
  return { shards, directory, isComplete: shards.length === links.length }
}

/** Watches one shard on a PostgreSQL server. */
export class OwnerCheck implements BackgroundWorker {
  readonly #link: ShardLink
  readonly #links: readonly ShardLink[]
  readonly #loop: BackgroundLoop
  /** True until a comparison includes every shard, which the one at the start may not have. */
  #isPending = true

  constructor(link: ShardLink, links: readonly ShardLink[]) {
    this.#link = link
    this.#links = links
    this.#loop = new BackgroundLoop(link.context, {
      name: 'shard owners',
      step: () => this.#check().then(() => POLL_INTERVAL_MS),
      idle: {
        dueAt: (bind) =>
          `case when ${bind(this.#isPending)}::boolean or exists (${SELECT_UNCHECKED}) then now() end`,
      },
      abandonMs: ABANDON_MS,
    })
  }

  start(): void {
    this.#loop.start()
  }

  stop(): Promise<void> {
    return this.#loop.stop()
  }

  async #check(): Promise<void> {
    const { service, database } = this.#link.context
    const [unchecked] = (await database.query<{ server: string }>(SELECT_UNCHECKED)).rows
    if (unchecked === undefined && !this.#isPending) return
    const readable = await findReadable(this.#links)
    if (!readable.shards.includes(this.#link)) return
    const findings = await compareOwners(readable)
    await closeOutdatedCopies(service, readable, findings)
    const error = ownerError(service.name, findings, { isClosed: true })
    if (error !== undefined) this.#loop.report(error)
    this.#isPending = !readable.isComplete
    if (unchecked !== undefined)
      await database.query('update hf.shard_identity set checked_server = $1', [unchecked.server])
  }
}
