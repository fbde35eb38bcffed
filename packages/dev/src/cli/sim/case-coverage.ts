/**
 * Formats coverage as one table per workflow or job, with a row for each step or commit.
 */
import {
  type CaseCoverage,
  COMMIT_ROWS_MAX,
  type JobCase,
  type JobCommitCoverage,
  type WorkflowCase,
  type WorkflowCoverage,
} from '../../sim/index.ts'

const HEADINGS: Readonly<Record<WorkflowCase | JobCase, readonly [string, string]>> = {
  'business-error': ['business', 'error'],
  'lost-response': ['lost', 'response'],
  'crash-before': ['crash', 'before'],
  'crash-after': ['crash', 'after'],
  compensation: ['', 'undone'],
  'overtaking-compensation': ['undo', 'overtakes'],
  'compensation-lost-response': ['undo lost', 'response'],
  'compensation-crash-before': ['crash', 'before undo'],
  'compensation-crash-after': ['crash', 'after undo'],
  pause: ['', 'paused'],
  cancel: ['', 'canceled'],
}

interface Row {
  readonly step: string
  readonly cases: readonly CaseCoverage<WorkflowCase | JobCase>[]
}

/** Returns the lines of the workflows' tables. */
export function formatWorkflowCoverage(all: readonly WorkflowCoverage[]): readonly string[] {
  return all.flatMap(({ workflow, seeds, steps }) => {
    if (steps.length === 0) return `workflow ${workflow}  not tested: no run reached a step`
    const rows = steps.map(({ step, kind, seeds: seen, cases }) => ({
      step: `${step} (${kind}${seen < seeds ? `, in ${seen} of ${seeds} seeds` : ''})`,
      cases,
    }))
    return [
      ...formatTable(`workflow ${workflow}`, rows),
      '  Steps that no run reached are not listed.',
    ]
  })
}

/** Returns the lines of the jobs' tables. */
export function formatJobCoverage(rows: readonly JobCommitCoverage[]): readonly string[] {
  return [...Map.groupBy(rows, ({ job }) => job)].flatMap(([job, own]) =>
    formatTable(`job ${job}`, own.map(toRow)),
  )
}

function toRow({ commit, cases }: JobCommitCoverage): Row {
  return { step: `commit ${commit}${commit === COMMIT_ROWS_MAX ? '+' : ''}`, cases }
}

function formatTable(title: string, rows: readonly Row[]): readonly string[] {
  const all = rows.flatMap(({ cases }) => cases)
  const applicable = all.filter(({ status }) => status !== 'not-applicable')
  const covered = applicable.filter(({ status }) => status === 'covered')
  const reasons = [
    ...new Set(all.filter((each) => !applicable.includes(each)).map(({ reason }) => reason)),
  ]
  const formatCell = ({ status, count, reason }: CaseCoverage<string>): string => {
    if (status === 'not-applicable') return `n/a ${reasons.indexOf(reason) + 1}`
    return status === 'covered' ? `${count}×` : status.replace('-', ' ')
  }
  const headings = (rows[0]?.cases ?? []).map((each) => HEADINGS[each.case])
  const table = [
    ['', ...headings.map(([first]) => first)],
    ['step', ...headings.map(([, second]) => second)],
    ...rows.map(({ step, cases }) => [step, ...cases.map(formatCell)]),
  ]
  const widthOf = (column: number): number =>
    Math.max(...table.map((row) => row[column]?.length ?? 0))
  return [
    `${title}  ${covered.length} of ${applicable.length} cases covered`,
    ...table.map((row) =>
      `  ${row.map((cell, column) => cell.padEnd(widthOf(column))).join('  ')}`.trimEnd(),
    ),
    ...reasons.map((reason, index) => `  n/a ${index + 1}: ${reason}`),
  ]
}
