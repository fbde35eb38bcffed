/**
 * Summarizes a run's fan-outs for the header of its journal, from which `fan-out-progress.ts` counts.
 */
import type { Journal } from './journal.ts'
import type { Request } from './requests.ts'
import { hasEnded } from './states.ts'
import type { FanOutSummary } from './fan-out-progress.ts'

const FAN_OUTS_MAX = 10

/** Summarizes the open fan-outs, or else the last one, so that its progress does not vanish when it ends. */
export function summarizeFanOuts(
  { active, lastFanOut }: Journal,
  requests: ReadonlyMap<string, Request>,
): readonly FanOutSummary[] | undefined {
  if (lastFanOut === undefined) return undefined
  const open = active.filter(({ kind, step }) => kind === 'fanOut' && !hasEnded(step))
  const shown = open.length > 0 ? open.slice(0, FAN_OUTS_MAX) : [lastFanOut]
  return shown.flatMap(({ name, children }) => {
    if (children === undefined) return []
    const { key, started, invalid, isExhausted } = children
    const request = requests.get(name)
    const listed = request?.kind === 'fanOut' ? request.items : undefined
    const seen = started + invalid
    const total = isExhausted ? seen : Array.isArray(listed) ? listed.length : undefined
    return { key, seen, invalid, total }
  })
}
