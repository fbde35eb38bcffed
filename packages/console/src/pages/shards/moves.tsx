/**
 * The running and recent moves of a service.
 */
import { request } from '../../api/client.ts'
import type { ShardMove } from '../../api/types.ts'
import { ActionButton, ConfirmButton } from '../../components/action-button.tsx'
import { StatusBadge } from '../../components/badge.tsx'
import { Card } from '../../components/page.tsx'
import { type Column, Table } from '../../components/table.tsx'
import { RelativeTime } from '../../components/values.tsx'
import { countOf, formatDuration } from '../../format.ts'

type Row = ShardMove & { readonly service: string }

const STEPS = ['prepare', 'copy', 'catch-up', 'verify', 'cut-over', 'clean-up']

const COLUMNS: readonly Column<Row>[] = [
  { title: 'Status', width: 124, cell: ({ status }) => <StatusBadge status={status} /> },
  { title: 'Shards', width: 130, cell: ({ from, to }) => <strong>{`${from} → ${to}`}</strong> },
  {
    title: 'Buckets',
    width: 140,
    cell: ({ ranges }) => <span title={ranges}>{ranges.replaceAll(',', ', ')}</span>,
  },
  { title: 'Progress', style: 'wrap', cell: (move) => <Progress move={move} /> },
  { title: 'Pause', width: 80, style: 'number', cell: ({ pauseMs }) => formatDuration(pauseMs) },
  {
    title: 'Started',
    width: 100,
    style: 'number',
    cell: ({ startedAtMs }) => <RelativeTime atMs={startedAtMs} />,
  },
  { title: 'Action', width: 190, style: 'number', cell: (move) => <Actions move={move} /> },
]

/** Lists moves, with buttons to resume and revert them. */
export function Moves({ service, moves }: { service: string; moves: readonly ShardMove[] }) {
  const empty = (
    <p class="card-body muted">
      No buckets have been moved. To see what a rebalance would move, run{' '}
      <code>holdfast shards rebalance --dry-run</code>.
    </p>
  )
  return (
    <Card title={`Moves of ${service}`}>
      <Table
        label={`Moves of ${service}`}
        columns={COLUMNS}
        rows={moves.map((move) => ({ ...move, service }))}
        rowKey={({ id }) => id}
        empty={empty}
      />
    </Card>
  )
}

function Progress({ move }: { move: Row }) {
  const { status, step, error, actor } = move
  const isFinished = status === 'completed' || status === 'reverted'
  return (
    <>
      {isFinished ? <span class="muted">Requested by {actor}</span> : describeStep(move)}
      {!isFinished && STEPS.includes(step) && (
        <span class="meter text-info">
          <span style={{ width: `${(100 * (STEPS.indexOf(step) + 0.5)) / STEPS.length}%` }} />
        </span>
      )}
      {error !== null && <p class="text-bad">{error}</p>}
    </>
  )
}

function describeStep({ step, tablesCopied, tablesTotal, lagMs }: Row): string {
  const name = step.charAt(0).toUpperCase() + step.slice(1)
  if (step === 'copy') return `${name}: ${tablesCopied} of ${countOf(tablesTotal, 'table')}`
  return step === 'catch-up' && lagMs !== null ? `${name}: ${formatDuration(lagMs)} behind` : name
}

function Actions({ move: { service, id, status, from, buckets } }: { move: Row }) {
  if (status === 'reverted' || status === 'reverting') return null
  return (
    <div class="row end">
      {status === 'interrupted' && (
        <ActionButton send={() => request('POST /api/shards/resume', { service, id })}>
          Resume
        </ActionButton>
      )}
      <ConfirmButton
        label="Revert"
        title="Revert the move"
        send={(reason) => request('POST /api/shards/revert', { service, id, reason })}
      >
        The shard <code>{from}</code> serves {countOf(buckets.length, 'bucket')} again, with all
        writes that were made since.
      </ConfirmButton>
    </div>
  )
}
