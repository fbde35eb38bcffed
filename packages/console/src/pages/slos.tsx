/**
 * Service level objectives: the error budget that is left, and the burn-rate alerts.
 */
import type { Slo, SloAlert } from '../api/types.ts'
import { useQuery } from '../api/use-query.ts'
import { Badge, StatusBadge, toneOf } from '../components/badge.tsx'
import { BarChart } from '../components/bar-chart.tsx'
import { EmptyState } from '../components/empty-state.tsx'
import { Loaded } from '../components/loaded.tsx'
import { Card, Facts, Page } from '../components/page.tsx'
import { type Column, Table } from '../components/table.tsx'
import { countOf, formatDecimal, formatDuration, formatPercent, NONE } from '../format.ts'

const ALERT_COLUMNS: readonly Column<SloAlert>[] = [
  { title: 'Alert', cell: ({ severity }) => severity },
  {
    title: 'Long / short window',
    width: 150,
    cell: (alert) =>
      `${formatDuration(alert.longWindowMs)} / ${formatDuration(alert.shortWindowMs)}`,
  },
  {
    title: 'Burn rate',
    style: 'number',
    cell: ({ burnRate }) => (burnRate === null ? NONE : `${formatDecimal(burnRate)}×`),
  },
  {
    title: 'Fires above',
    style: 'number',
    cell: ({ threshold }) => `${Number(threshold.toFixed(1))}×`,
  },
  {
    title: 'State',
    width: 96,
    cell: ({ isFiring }) =>
      isFiring ? (
        <Badge tone="bad" icon="bad">
          Firing
        </Badge>
      ) : (
        <span class="muted">Not firing</span>
      ),
  },
]

/** One card for each objective. */
export function SlosPage() {
  const query = useQuery('GET /api/slos', {}, 3_000)
  return (
    <Page
      title="SLOs"
      description="Error budgets. At a burn rate of 1×, a budget lasts exactly one period."
    >
      <Loaded query={query}>
        {({ slos }) =>
          slos.length === 0 ? (
            <Card>
              <EmptyState icon="target" title="No objectives are declared">
                Declare an SLO on an operation or a subscription to see its error budget and
                burn-rate alerts here.
              </EmptyState>
            </Card>
          ) : (
            <div class="columns">
              {slos.map((slo) => (
                <SloCard key={slo.id} slo={slo} />
              ))}
            </div>
          )
        }
      </Loaded>
    </Page>
  )
}

function SloCard({ slo }: { slo: Slo }) {
  const { budgetRemaining, total, bad, periodMs, coveredMs } = slo
  const facts = {
    'Budget left':
      budgetRemaining !== null && budgetRemaining < 0 ? (
        <span class="text-bad">Overspent</span>
      ) : (
        formatPercent(budgetRemaining)
      ),
    Achieved: formatPercent(total === 0 ? null : 1 - bad / total, 2),
    Target: formatPercent(slo.target, 3),
    [`Data (of ${formatDuration(periodMs)})`]: formatDuration(Math.min(coveredMs, periodMs)),
  }
  const title = (
    <>
      {slo.subject.replace('<', ' ← ')} <span class="muted">{slo.description}</span>
    </>
  )
  return (
    <Card title={title} actions={<StatusBadge status={slo.status} />} class="slo">
      <div class="card-body stack">
        <Facts facts={facts} isInline />
        <span class={`meter text-${toneOf(slo.status)}`}>
          <span style={{ width: `${100 * Math.max(0, budgetRemaining ?? 0)}%` }} />
        </span>
        <BarChart bars={slo.history} from="1 h ago" />
        {slo.overdue > 0 && (
          <p class="muted">
            The failures include {countOf(slo.overdue, 'late event')} still undelivered. Dead
            letters count until they are redriven or skipped.
          </p>
        )}
        {slo.alerts.some(
          ({ isFiring, burnRate, threshold }) => !isFiring && (burnRate ?? 0) > threshold,
        ) && (
          <p class="muted">
            An alert fires only after {slo.minBadEvents} failures, and while its short window is
            above the threshold too.
          </p>
        )}
      </div>
      <Table
        label={`Alerts of ${slo.id}`}
        columns={ALERT_COLUMNS}
        rows={slo.alerts}
        rowKey={({ longWindowMs }) => longWindowMs}
      />
    </Card>
  )
}
