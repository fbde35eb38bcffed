/**
 * Says what a simulation has exercised and what it has missed, so that a pass can be judged.
 */
import { paint, print } from 'holdfast/internal'
import { ATTACK_DURATIONS, isMostlyMissed, type SimulationResult } from '../../sim/index.ts'

const LISTED_MAX = 8

const ATTACK_LIMITS = [
  ATTACK_DURATIONS,
  'timestamps and random-looking values are not compared, and schedules and the timers of other libraries are not awaited',
]

type Counts = Readonly<Record<string, number>>

/** Returns the lines of the summary. After a failure, it has only the notes, unless `isComplete` is set. */
export function formatExercised(
  result: SimulationResult,
  { isComplete }: { readonly isComplete: boolean },
): readonly string[] {
  const { exercised = {}, outcomes, workflows, violations, writes } = result
  const {
    operations = countSuccesses(outcomes),
    statements,
    checks = {},
    attacks,
    errors = {},
    obstacles = {},
    trace = {},
    notes = {},
    uncompared = {},
  } = exercised
  const warnings = [
    ...formatList('note', Object.keys(notes)),
    ...formatList(
      'note',
      listMissed(trace).map((part) => `not reproduced from the trace: ${part}`),
    ),
  ]
  // A search that has stopped at a failure says little about what is reachable.
  if (!isComplete && violations.some(({ kind }) => kind !== 'no-result')) return warnings
  const reached = Object.fromEntries(
    workflows.map(({ workflow, steps }) => [workflow, steps.length]),
  )
  const parts = [
    `${formatShare(operations)} operations succeeded`,
    workflows.length > 0 && `${formatShare(reached)} workflows ran`,
    statements && `${Object.keys(statements).length} distinct statements`,
    `${writes} writes`,
    attacks && `${formatShare(attacks)} attacks tried`,
  ]
  const summary = `${paint('dim', 'exercised')}  ${parts.filter(Boolean).join(', ')}`
  if (result.exercised === undefined) return [summary]
  const withStatuses = (name: string): string =>
    `${name}  ${obstacles[name] ?? (formatCounts(outcomes[name] ?? {}) || 'not reached')}`
  return [
    summary,
    `${paint('dim', 'checked')}  ${formatCounts({ races: 0, effects: 0, compensations: 0, access: 0, ...checks })}`,
    ...(attacks ? ATTACK_LIMITS : []).map((limit) => `${paint('dim', 'limit')}  ${limit}`),
    ...formatList('never succeeded', listMissed(operations).map(withStatuses)),
    ...formatList('never reached', listMissed(reached)),
    ...formatList('not compared', Object.keys(uncompared)),
    ...formatList('server error', Object.values(errors)),
    ...formatList('not tried', listMissed(attacks ?? {})),
    ...warnings,
  ]
}

function countSuccesses(outcomes: SimulationResult['outcomes']): Counts {
  return Object.fromEntries(
    Object.entries(outcomes).map(([name, counts]) => [
      name,
      Object.keys(counts).filter((each) => /^(?:ok|[23]\d\d)$/.test(each)).length,
    ]),
  )
}

function listMissed(counts: Counts): readonly string[] {
  return Object.keys(counts).filter((name) => counts[name] === 0)
}

function formatShare(counts: Counts): string {
  const all = Object.keys(counts).length
  return `${all - listMissed(counts).length} of ${all}`
}

function formatCounts(counts: Counts): string {
  return Object.entries(counts)
    .map(([name, times]) => `${name} ${times}×`)
    .join('  ')
}

function formatList(label: string, lines: readonly string[]): readonly string[] {
  const more =
    lines.length > LISTED_MAX
      ? [`and ${lines.length - LISTED_MAX} more (use --json to list all)`]
      : []
  return [...lines.slice(0, LISTED_MAX), ...more].map(
    (line) => `${paint('yellow', label)}  ${line}`,
  )
}

/** Prints the result of a simulation in which no check failed. Checks of data prove nothing if there is none. */
export function printPassed({
  writes,
  exercised,
}: Pick<SimulationResult, 'writes' | 'exercised'>): void {
  const { operations = {}, trace } = exercised ?? {}
  const isShallow = trace === undefined && isMostlyMissed(operations)
  if (writes === 0) print(paint('yellow', 'no check failed, but the workload wrote nothing'))
  else if (listMissed(trace ?? {}).length > 0)
    print(paint('yellow', 'no check failed, but a part of the trace was not reproduced'))
  else if (isShallow)
    print(
      paint(
        'yellow',
        'no check failed, but most operations never succeeded. Add seed data, a setup or a recording',
      ),
    )
  else print(paint('green', 'no violation'))
}
