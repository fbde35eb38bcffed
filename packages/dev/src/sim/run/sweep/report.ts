/**
 * Formats the result of a sweep. Its last line is the verdict, together with everything that was not checked.
 */
import { DISTURBANCE_KINDS, type DisturbanceKind } from './disturbances.ts'
import type { Finding, SweepProgress, SweepResult } from './sweep.ts'

const TITLES: Readonly<Record<DisturbanceKind, string>> = {
  repeat: 'requests sent twice',
  webhook: 'webhooks that are late or overtaken',
  fault: 'crashes, lost responses and outages',
  abandon: 'failures after which the client gives up',
  ending: 'steps that fail for good or are canceled',
  deploy: 'deploys and restarts',
  race: 'requests while other work is held',
  timeout: 'requests that overlap with a timer',
}

const OTHERS_MAX = 3

const BAR_CHARS = 20

/**
 * Formats a bar with the time that remains, such as `[#####---------------] 20 of about 80, flow 1 of 2, 30 s
 * left`. `elapsedMs` counts from the end of the first disturbance.
 */
export function formatProgress(progress: SweepProgress, elapsedMs: number): string {
  const { done, total, findings, status } = progress
  if (done < 2) return `${status}, playing it undisturbed`
  const bar = '#'.repeat(Math.floor((BAR_CHARS * done) / total)).padEnd(BAR_CHARS, '-')
  const seconds = Math.ceil(((total - done) * elapsedMs) / (done - 1) / 1_000)
  return [
    `[${bar}] ${done} of about ${total}`,
    status,
    ...(findings.length === 0 ? [] : [pluralize(findings.length, 'finding')]),
    `${seconds < 120 ? `${seconds} s` : `${Math.round(seconds / 60)} min`} left`,
  ].join(', ')
}

/** Returns the number of disturbances that were run, and of those that are possible. */
export function countDisturbances({ disturbances }: SweepResult): {
  run: number
  possible: number
} {
  const sum = (name: 'run' | 'possible'): number =>
    Object.values(disturbances).reduce((total, each) => total + each[name], 0)
  return { run: sum('run'), possible: sum('possible') }
}

/** `formatReplay` returns the command or the option that repeats the run with a token. */
export function formatSweep(result: SweepResult, formatReplay: (token: string) => string): string {
  const { findings, disturbances, skipped, unjudged, notes } = result
  const counts = DISTURBANCE_KINDS.filter((kind) => disturbances[kind].possible > 0).map((kind) => {
    const { run, possible } = disturbances[kind]
    return `${String(run).padStart(5)} of ${String(possible).padEnd(4)} ${TITLES[kind]}`
  })
  const limits = [
    ...Object.entries(skipped).map(([reason, count]) => `${count} not run: ${reason}`),
    ...Object.entries(unjudged).map(([reason, count]) => `${count} not judged: ${reason}`),
    ...notes,
  ]
  return [
    counts,
    limits,
    ...findings.map((each) => formatFinding(each, formatReplay)),
    [formatVerdict(result)],
  ]
    .filter(({ length }) => length > 0)
    .map((lines) => lines.join('\n'))
    .join('\n\n')
}

/** Returns the lines of a finding. */
function formatFinding(
  finding: Finding,
  formatReplay: (token: string) => string,
): readonly string[] {
  const { flow, disturbance, detail, evidence, others, token } = finding
  const more = others.length > OTHERS_MAX ? ', such as' : ''
  const lines = [
    `${disturbance}.`,
    ...evidence,
    ...(others.length === 0
      ? []
      : [`It also happens with ${pluralize(others.length, 'other disturbance')}${more}:`]),
    ...others.slice(0, OTHERS_MAX).map((each) => `  ${each}.`),
    `Replay it with: ${formatReplay(token)}`,
  ]
  return [`FAIL ${flow}: ${detail}`, ...lines.map((each) => `  ${each}`)]
}

function formatVerdict(result: SweepResult): string {
  const { flows, findings, unjudged, unchecked } = result
  const { run, possible } = countDisturbances(result)
  const notJudged = Object.values(unjudged).reduce((sum, count) => sum + count, 0)
  return [
    `${findings.length === 0 ? 'No finding' : pluralize(findings.length, 'finding')} in ${run} of ${possible}`,
    ` disturbances of ${pluralize(flows, 'flow')}${notJudged === 0 ? '' : `, with ${notJudged} not judged`}.`,
    unchecked.length === 0 ? '' : ` NOT CHECKED: ${unchecked.join('; ')}.`,
  ].join('')
}

function pluralize(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}
