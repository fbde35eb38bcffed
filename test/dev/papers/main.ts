/**
 * Implements `npm run test:extended -- papers`, which prints Holdfast's results next to the published results of
 * each experiment.
 *
 * With `-- --json`, it prints `[{ id, title, what, accepted, ours, published, ok }]`. It exits with
 * code 1 if any result is outside its accepted range.
 */
import { papers } from './all.ts'
import { formatRange, isAccepted, type Measurement, formatNumber, SEEDS } from './paper.ts'

const results = papers.map(({ id, title, run }) => ({ id, title, lines: run(SEEDS) }))
if (process.argv.includes('--json')) printJson()
else printTables()
if (results.some(({ lines }) => !lines.every(isAccepted))) process.exitCode = 1

function printJson(): void {
  const rows = results.flatMap(({ id, title, lines }) =>
    lines.map((line) => ({
      id,
      title,
      what: line.what,
      accepted: formatRange(line),
      ours: Number.isFinite(line.ours) ? line.ours : 'never',
      published: line.published,
      ok: isAccepted(line),
    })),
  )
  console.log(JSON.stringify(rows))
}

function printTables(): void {
  for (const { id, title, lines } of results) {
    console.log(`\n${id}  ${title}`)
    for (const line of lines) console.log(formatRow(line))
  }
}

function formatRow(line: Measurement): string {
  const ours = Number.isFinite(line.ours) ? formatNumber(line.ours) : 'never'
  const verdict = isAccepted(line) ? '✓' : '✗'
  return `  ${verdict} ${line.what.padEnd(52)} ${ours.padStart(8)}   accepted ${formatRange(line).padEnd(14)} published ${line.published}`
}
