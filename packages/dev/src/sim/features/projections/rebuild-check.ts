/**
 * Checks that a projection does not depend on the order across streams, or on how events are batched.
 *
 * The projection is rebuilt twice, as an operator would: once as usual, and once with the streams of
 * each batch in reverse and one event per call. The rows from before the rebuilds are not compared,
 * because they can rightly include a stream that has been erased since.
 */
import {
  openDatabase,
  type Projection,
  projectionLabel,
  rebuildProjection,
  type System,
} from 'holdfast/internal'
import { compareData, formatDifferences } from '../../checks/data/compare.ts'
import { type Snapshot, SnapshotReader } from '../../checks/data/snapshot.ts'
import type { CheckedDatabase } from '../../checks/invariants/invariants.ts'
import { type Allow, formatAllowLine } from '../../checks/verdict/allow.ts'
import type { Violation } from '../../checks/violation.ts'
import type { ServiceParts } from '../../cluster/cluster-feature.ts'
import type { Cluster } from '../../cluster/cluster.ts'
import type { EngineLimits } from '../../database/engine-limit.ts'
import { createConnectionPool } from '../../database/server.ts'
import { messageOf } from '../../database/statement.ts'
import { runAs } from '../../kernel/current-process.ts'
import type { SimulatedFeature } from '../simulated-feature.ts'

/** The parts of a quiescent run that the check uses. */
interface RebuildContext {
  readonly system: System
  readonly cluster: Cluster
  readonly databases: ReadonlyMap<string, CheckedDatabase>
  readonly allow: Allow | undefined
  readonly limits: EngineLimits
  /** Runs until `isDone` holds and the projections have caught up. Returns false if they do not. */
  readonly catchUp: (isDone: () => boolean) => Promise<boolean>
}

/** Rebuilds the projections of one run. */
export class RebuildCheck implements SimulatedFeature {
  #isReordering = false

  equip(parts: ServiceParts): ServiceParts {
    const projections = parts.service.projections.map((each): Projection => ({
      ...each,
      apply: (context) =>
        this.#isReordering ? applyReordered(each, context) : each.apply(context),
    }))
    return projections.length === 0
      ? parts
      : { ...parts, service: { ...parts.service, projections } }
  }

  /** Returns the first projection whose two rebuilds differ. */
  async check(
    context: RebuildContext,
  ): Promise<Pick<Violation, 'check' | 'detail' | 'evidence'> | undefined> {
    const reader = new SnapshotReader(context.databases)
    for (const { name: service, projections } of context.system.services) {
      for (const projection of projections) {
        const rebuild = async (isReordering: boolean): Promise<Snapshot | undefined> => {
          this.#isReordering = isReordering
          return (await rebuildOnAllShards(context, service, projection))
            ? reader.read()
            : undefined
        }
        const usual = await rebuild(false)
        const reordered = usual && (await rebuild(true))
        if (usual === undefined || reordered === undefined) continue
        const tables = projection.tables.map(
          (table) => `${service}.${table.replace(/^public\./, '')}`,
        )
        const ignored = new Set([...(context.allow?.data ?? []), ...reader.oversized])
        const differences = compareData(reordered, usual, ignored).filter(({ table }) =>
          tables.includes(table),
        )
        const [first] = differences
        if (first === undefined) continue
        return {
          check: `projection ${projectionLabel(projection)} of ${service} gives the same rows in any permitted order`,
          detail: `the rows of ${first.table} depend on the order across streams, or on the size of a batch`,
          evidence: [
            'Rebuilt as usual (-), and with the streams in reverse and one event at a time (+):',
            ...formatDifferences(differences),
            formatAllowLine({ data: [first.table] }),
          ],
        }
      }
    }
    return undefined
  }
}

async function applyReordered(
  { apply }: Projection,
  context: Parameters<Projection['apply']>[0],
): Promise<void> {
  const byStream = Map.groupBy(context.events.toReversed(), ({ streamId }) => streamId)
  for (const events of byStream.values())
    for (const event of events.toReversed()) await apply({ ...context, events: [event] })
}

async function rebuildOnAllShards(
  { cluster, limits, catchUp }: RebuildContext,
  service: string,
  projection: Projection,
): Promise<boolean> {
  const process = cluster.services.find((each) => each.service === service)?.alive
  if (process === undefined) return false
  const servers = [...cluster.servers.values()].filter(({ name }) => name.split('/')[0] === service)
  let results: readonly PromiseSettledResult<void>[] | undefined
  void runAs(process, async () => {
    results = await Promise.allSettled(
      servers.map(async (server) =>
        rebuildProjection(
          openDatabase(createConnectionPool(server, process), process.world),
          projection,
        ),
      ),
    )
  })
  const hasCaughtUp = await catchUp(() => results !== undefined)
  const failure = results?.find((each) => each.status === 'rejected')
  if (hasCaughtUp && failure === undefined) return true
  const reason = `its rebuild was not checked: ${failure === undefined ? 'it did not finish' : messageOf(failure.reason)}`
  limits.add({ subject: `projection ${projectionLabel(projection)}`, reason, isUnreliable: false })
  return false
}
