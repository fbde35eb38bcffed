/**
 * Sends the batches of a group's repair, or of its preview, and adds up their results. The server keeps no state, so
 * the repair stops after the current batch when its component is removed.
 */
import { useEffect, useState } from 'preact/hooks'
import { type ParametersOf, request } from '../../api/client.ts'
import type { GroupRepair } from '../../api/types.ts'
import { refreshQueries } from '../../api/use-query.ts'

/** The members with one outcome. `ids` has only the first of them. */
export type Outcome = GroupRepair['outcomes'][number] & { readonly count: number }

/** What has happened so far. Only a preview ends as `partial`. */
export interface RepairProgress {
  readonly state: 'running' | 'partial' | 'done' | 'failed'
  readonly outcomes: readonly Outcome[]
  /** Names the state that the first batch has found. */
  readonly revision?: string | undefined
  /** At the end, what the server has changed. It includes the batches whose responses were lost. */
  readonly total?: number
  readonly error?: string
  /** Continues after a failure, from the batch that has failed. */
  readonly resume?: () => void
}

const PREVIEW_BATCHES_MAX = 25
const IDS_MAX = 200
const STARTING: RepairProgress = { state: 'running', outcomes: [] }

/** What can be done to a group. */
export type GroupAction = 'repair' | 'dismiss'

/** Starts again whenever the parameters change. */
export function useRepair(
  action: GroupAction,
  parameters: ParametersOf<'POST /api/errors/repair'>,
): RepairProgress {
  const key = JSON.stringify([action, parameters])
  const [progress, setProgress] = useState({ ...STARTING, key })
  useEffect(() => {
    let isActive = true
    let revision: string | undefined
    const outcomes = new Map<string, Outcome>()
    const report = (
      state: RepairProgress['state'],
      more?: Pick<RepairProgress, 'total' | 'error' | 'resume'>,
    ) => setProgress({ key, state, revision, outcomes: [...outcomes.values()], ...more })
    async function send(after: string | undefined, batch: number): Promise<void> {
      report('running')
      const { data, error } = await request(`POST /api/errors/${action}`, { ...parameters, after })
      if (!isActive) return undefined
      if (data === undefined)
        return report('failed', { error, resume: () => void send(after, batch) })
      revision = data.revision
      for (const each of data.outcomes) {
        const { ids = [], count = 0 } = outcomes.get(each.lines.join()) ?? {}
        outcomes.set(each.lines.join(), {
          ...each,
          ids: [...ids, ...each.ids].slice(0, IDS_MAX),
          count: count + each.ids.length,
        })
      }
      if (data.next === null) {
        if (!parameters.dryRun) refreshQueries()
        return report('done', { total: data.total ?? 0 })
      }
      const hasSeenEnough = parameters.dryRun && batch >= PREVIEW_BATCHES_MAX && outcomes.size > 0
      return hasSeenEnough ? report('partial') : send(data.next, batch + 1)
    }
    void send(undefined, 1)
    return () => {
      isActive = false
    }
  }, [key])
  return progress.key === key ? progress : STARTING
}
