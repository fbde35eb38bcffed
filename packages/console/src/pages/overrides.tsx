/**
 * Operator overrides: those in force, and the form that sets one.
 */
import { useState } from 'preact/hooks'
import { request } from '../api/client.ts'
import { useStatus } from '../api/status.ts'
import type { Override, OverrideTarget } from '../api/types.ts'
import { useQuery } from '../api/use-query.ts'
import { ConfirmButton } from '../components/action-button.tsx'
import { Badge } from '../components/badge.tsx'
import { EmptyState } from '../components/empty-state.tsx'
import { SelectFilter } from '../components/filters.tsx'
import { Loaded } from '../components/loaded.tsx'
import { Card, Page } from '../components/page.tsx'
import { type Column, Table } from '../components/table.tsx'
import { formatDuration } from '../format.ts'
import { useAddress } from '../router.ts'

const COLUMNS: readonly Column<Override>[] = [
  {
    title: 'Target',
    style: 'wrap',
    cell: ({ subject, hasMatched }) => (
      <>
        <span class="mono">{subject}</span>{' '}
        {hasMatched === false && <Badge tone="warn">No work has matched yet</Badge>}
      </>
    ),
  },
  { title: 'Override', width: 170, style: 'wrap', cell: ({ limits }) => <strong>{limits}</strong> },
  { title: 'Expires in', width: 95, cell: (override) => <Remaining override={override} /> },
  {
    title: 'Instances',
    width: 90,
    cell: ({ instances }) => instances && `${instances.applied} of ${instances.total}`,
  },
  { title: 'Author and reason', style: 'wrap', cell: ({ actor, reason }) => `${actor}: ${reason}` },
  { title: 'Action', width: 100, cell: (override) => <ClearButton override={override} /> },
]

const LABELS: Readonly<Record<string, string>> = {
  concurrency: 'Concurrency per instance',
  rate: 'Per second and instance',
  attempts: 'Attempts',
  deadline: 'Deadline',
  tenant: 'Only this tenant or user',
  caller: 'Only this caller',
  for: 'Expires after',
}

/** The address holds the `target` of the form. */
export function OverridesPage() {
  const { parameters } = useAddress()
  const { mode } = useStatus()
  const query = useQuery('GET /api/overrides', {})
  const target = query.data?.targets.find(({ name }) => name === parameters['target'])
  const empty = (
    <EmptyState icon="good" title="No overrides">
      Everything runs as it is declared.
    </EmptyState>
  )
  return (
    <Page
      title="Overrides"
      description="Pause or throttle work on all instances, without a deploy."
    >
      <Loaded query={query}>
        {({ overrides, targets }) => (
          <>
            <Card title="In force">
              <Table
                label="Overrides"
                columns={COLUMNS.filter(
                  ({ title }) => title !== 'Instances' || mode !== 'database',
                )}
                rows={overrides}
                rowKey={({ id }) => id}
                empty={empty}
              />
            </Card>
            <Card title="New override">
              <div class="stack override-form">
                <SelectFilter
                  name="target"
                  label="Target"
                  options={[
                    ['', 'Choose a target'],
                    ...targets.map(({ name, label }) => [name, label] as const),
                  ]}
                />
                {target && <OverrideForm key={target.name} target={target} />}
              </div>
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  )
}

function Remaining({ override }: { override: Override }) {
  const { nowAtMs } = useStatus()
  if (override.endsAtMs === null) return 'no expiry'
  return formatDuration(Math.max(0, override.endsAtMs - nowAtMs))
}

function ClearButton({
  override: { id, service, target, tenant, caller, subject, limits },
}: {
  override: Override
}) {
  const selector = { service, target, ...(tenant && { tenant }), ...(caller && { caller }) }
  return (
    <ConfirmButton
      label="Clear"
      title="Clear the override"
      send={(reason) => request('POST /api/overrides/clear', { ...selector, id, reason })}
    >
      This ends the override of {subject}: <strong>{limits}</strong>. Work that has waited starts at
      full speed, unless another override applies.
    </ConfirmButton>
  )
}

function OverrideForm({
  target: { service, name, label, kind, limits, filters, effect, warning },
}: {
  target: OverrideTarget
}) {
  const [values, setValues] = useState<Record<string, string>>({ for: '30m' })
  const [pause, setPause] = useState(false)
  const fields = [
    ...(pause ? [] : limits).map(
      ({ field, declared }) =>
        [field, declared === null ? 'no limit' : `below ${declared}`] as const,
    ),
    ...filters.map((field) => [field, 'all'] as const),
    ['for', pause && kind === 'job' ? 'never' : 'at most 24h'] as const,
  ]
  const given = fields
    .map(([field]) => [field, values[field]?.trim() ?? ''] as const)
    .filter(([, value]) => value !== '')
  const action = kind === 'calls' ? 'Force the circuit breaker open' : 'Pause'
  const send = (reason: string | undefined) =>
    request('POST /api/overrides/set', {
      ...Object.fromEntries(given),
      service,
      target: name,
      pause,
      yes: warning !== null,
      reason,
    })
  return (
    <>
      <p class="muted">{effect}</p>
      <label class="row">
        <input type="checkbox" checked={pause} onChange={() => setPause(!pause)} /> {action}
      </label>
      <div class="row wraps">
        {fields.map(([field, hint]) => (
          <label key={field} class="field">
            {LABELS[field]}
            <input
              value={values[field] ?? ''}
              placeholder={hint}
              onInput={(event) => setValues({ ...values, [field]: event.currentTarget.value })}
            />
          </label>
        ))}
      </div>
      <ConfirmButton
        label="Apply"
        title="Set the override"
        class="primary"
        isReasonRequired
        send={send}
      >
        {pause ? action : 'Limit'}: <strong>{label}</strong>,{' '}
        {given.map((each) => each.join(' ')).join(', ')}.
        {warning !== null && <strong> Warning: {warning}.</strong>}
      </ConfirmButton>
    </>
  )
}
