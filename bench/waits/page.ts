/** Turns the runs of `waits` into the tables with which the performance page leads, and into their verdicts. */
import { replaceSection, type Runs } from '../method/page.ts'
import { PREVIOUS } from '../method/previous-release.ts'
import { formatSummary } from '../method/report.ts'
import type { Run } from '../method/rounds.ts'
import { median, summarize } from '../method/statistics.ts'
import { waitRows } from './bench.ts'
import type { Line } from './row.ts'

const TITLES: Readonly<Record<string, string>> = {
  [PREVIOUS]: 'Version 0.4',
  bullmq: 'BullMQ',
  dbos: 'DBOS',
  'graphile-worker': 'Graphile Worker',
}

/** Returns the page with a table of the lines that have a bound, and a table of the others. */
export function updateWaits(page: string, runs: Runs): string {
  const lines = [...waitRows].flatMap(([name, row]) =>
    row.lines.map((line) => ({ line, run: runs[name] })),
  )
  const render = (withBounds: boolean): readonly string[] =>
    lines
      .filter(({ line }) => hasBound(line) === withBounds)
      .map(({ line, run }) => renderLine(line, run))
  const saved = [...waitRows.keys()].flatMap((name) => runs[name] ?? [])
  const origins = new Set(
    saved.map(({ machine, commit }) => `\nMeasured on ${machine}, at \`${commit}\`.`),
  )
  const section = [
    '| Work | Holdfast | Compared with | Ratio (lower is better) | Required | Target |',
    '| --- | --- | --- | --- | --- | --- |',
    ...render(true),
    '\nThese have no requirement of their own:\n',
    '| Work | Holdfast | Compared with | Ratio (lower is better) |',
    '| --- | --- | --- | --- |',
    ...render(false),
    ...origins,
  ]
  return replaceSection(page, section, 'waits --save')
}

/** Returns the lines of a benchmark, for the terminal. Only those of `waits` have any. */
export function describeWaits(name: string, run: Run): readonly string[] {
  return waitRows.get(name)?.lines.map((line) => renderLine(line, run)) ?? []
}

function hasBound({ required, target }: Line): boolean {
  return required !== undefined || target !== undefined
}

/** Returns one line of a table. A verdict is that of the median. */
export function renderLine(line: Line, run: Run | undefined): string {
  const { label, metric, unit = 'ms', subject = 'holdfast', against } = line
  const read = (name: string, key: string) =>
    run?.subjects.find((each) => each.name === name)?.values[key]
  const format = (values: readonly number[] | undefined): string =>
    values ? `${formatSummary(summarize([median(values)]))} ${unit}` : 'not measured'

  const values = read(subject, metric)
  const reference =
    typeof against === 'string'
      ? { title: TITLES[against] ?? against, values: read(against, metric) }
      : against && { title: against.label, values: read(subject, against.metric) }
  const ratios =
    values && reference?.values?.map((other, round) => (values[round] ?? Number.NaN) / other)
  const bounded = reference ? ratios : values
  const judge = (bound: number | undefined): string => {
    if (bound === undefined) return ''
    const limit = `≤ ${bound.toLocaleString('en-US')}${reference ? '' : ` ${unit}`}`
    if (bounded === undefined) return limit
    return `${limit}: ${median(bounded) <= bound ? 'met' : '**missed**'}`
  }
  const cells = [
    label,
    format(values),
    reference ? `${reference.title}: ${format(reference.values)}` : '',
    ratios ? formatSummary(summarize(ratios)) : '',
    ...(hasBound(line) ? [judge(line.required), judge(line.target)] : []),
  ]
  return `| ${cells.join(' | ')} |`
}
