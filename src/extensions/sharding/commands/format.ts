/**
 * Prints the status of shards, plans and moves as text.
 */
import { escapeText } from '../../../core/base/errors/escape.ts'
import type { CheckedPlan } from '../rebalancing/operations.ts'
import type { Finding } from '../rebalancing/findings.ts'
import { formatBuckets } from '../routing/bucket-ranges.ts'
import { isUnfinished } from '../rebalancing/operator.ts'
import type { ShardStatus } from '../rebalancing/status.ts'
import type { Move } from '../moves/move.ts'
import { formatCount, formatDuration, plural } from '../../../cli/format.ts'
import { paint, print } from '../../../cli/output.ts'

const FINISHED_MOVES_SHOWN = 5
const RANGES_SHOWN = 4
const BAR_WIDTH = 20

/** Prints the shards, hot keys, findings and moves of a service. */
export function printStatus(status: ShardStatus): void {
  const { service, measuredMs, shards, hotKeys, findings, moves } = status
  const period =
    measuredMs === 0 ? 'no recent load' : `load of the last ${formatDuration(measuredMs)}`
  print(`${paint('cyan', service)}  ${plural(status.buckets.length, 'bucket')}, ${period}`)
  printTable(
    ['SHARD', 'BUCKETS', 'OPS/S', 'MEAN', 'LOAD', ''],
    shards.map(({ name, buckets, operationsPerSecond, meanMs, share, reservedFor, health }) => [
      name,
      String(buckets),
      formatCount(operationsPerSecond),
      meanMs === null ? '-' : formatDuration(meanMs),
      percent(share),
      '█'.repeat(Math.round(BAR_WIDTH * share)) +
        (reservedFor === null ? '' : ` reserved for bucket ${reservedFor}`) +
        (health === 'up' ? '' : ` ${paint('red', health)}`),
    ]),
  )
  printTable(
    ['HOT KEY', 'BUCKET', 'SHARD', 'OPS/S', 'SHARE'],
    hotKeys.map(({ key, bucket, shard, operationsPerSecond, share }) => [
      escapeText(key),
      String(bucket),
      shard,
      formatCount(operationsPerSecond),
      percent(share),
    ]),
  )
  printFindings(findings)
  const finished = moves.filter((move) => !isUnfinished(move)).slice(0, FINISHED_MOVES_SHOWN)
  if (moves.length > 0) print('')
  for (const move of [...moves.filter(isUnfinished), ...finished]) print(formatMove(move))
}

/** Prints the moves of a plan, and each shard before and after them. */
export function printPlan(plan: CheckedPlan): void {
  const { service, basis, moves, shards, findings, isolates } = plan
  const total = moves.reduce((count, { buckets }) => count + buckets.length, 0)
  const summary = total === 0 ? 'nothing to move' : `${plural(total, 'bucket')} to move`
  print(`${paint('cyan', service)}  ${summary}${basis === 'load' ? '' : ' (no recent load)'}`)
  for (const move of moves) {
    const load = basis === 'load' ? `, ${percent(move.share)} of the load` : ''
    print(`  ${describeRoute(move)}${load}, method ${move.method}`)
  }
  printTable(
    ['SHARD', 'BUCKETS', ...(basis === 'load' ? ['PREDICTED LOAD'] : [])],
    shards.map(({ name, before, after }) => [
      name,
      `${before.buckets} → ${after.buckets}`,
      basis === 'load' ? `${percent(before.share)} → ${percent(after.share)}` : '',
    ]),
  )
  printFindings(findings)
  if (isolates?.isIdle === true)
    print(
      `\n${paint('yellow', '!')} The key's bucket ${isolates.bucket} had no recent load. Check the key's spelling.`,
    )
  for (const warning of new Set(moves.flatMap(({ warnings }) => warnings)))
    print(`\n${paint('yellow', '!')} ${escapeText(warning)}`)
  for (const problem of new Set(moves.flatMap(({ problems }) => problems)))
    print(`\n${paint('red', '✗')} ${escapeText(problem)}`)
}

/** Describes a move in one line, followed by its error and the next step if there is one. */
export function formatMove(move: Move): string {
  const { id, error, hasMover } = move
  const lines = [`${id}  ${describeRoute(move)}  ${describeState(move)}`]
  if (error !== undefined) lines.push(`    ${escapeText(error)}`)
  if (isUnfinished(move) && !hasMover)
    lines.push(`    Run \`holdfast shards resume ${id}\` or \`holdfast shards revert ${id}\`.`)
  return lines.join('\n')
}

function describeState(move: Move): string {
  const { status, step, pauseMs, lagMs } = move
  if (status === 'reverted') return paint('yellow', status)
  if (status === 'completed')
    return `${status}${pauseMs === undefined ? '' : `, paused requests for ${formatDuration(pauseMs)}`}`
  if (!move.hasMover) return paint('red', `interrupted in the step ${step}`)
  if (step === 'copy') return `copy, ${move.tablesCopied} of ${plural(move.tablesTotal, 'table')}`
  return step === 'catch-up' && lagMs !== undefined ? `${step}, lag ${formatDuration(lagMs)}` : step
}

function describeRoute({ from, to, buckets }: Pick<Move, 'from' | 'to' | 'buckets'>): string {
  const ranges = formatBuckets(buckets).split(',')
  const shown = ranges.length > RANGES_SHOWN ? [...ranges.slice(0, RANGES_SHOWN), '…'] : ranges
  const what =
    buckets.length === 1 ? `bucket ${shown[0]}` : `${buckets.length} buckets (${shown.join(',')})`
  return `${from} → ${to}  ${what}`
}

function printFindings(findings: readonly Finding[]): void {
  for (const { kind, message } of findings)
    print(`\n${kind === 'unavailable' ? paint('red', '✗') : paint('yellow', '!')} ${message}`)
}

function printTable(header: readonly string[], rows: readonly (readonly string[])[]): void {
  if (rows.length === 0) return
  const widths = header.map((title, column) =>
    Math.max(title.length, ...rows.map((row) => row[column]?.length ?? 0)),
  )
  const format = (row: readonly string[]): string =>
    `  ${row.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join('  ')}`.trimEnd()
  print(`\n${paint('dim', format(header))}`)
  for (const row of rows) print(format(row))
}

function percent(ratio: number): string {
  return `${(100 * ratio).toFixed(1)}%`
}
