/**
 * Conditions that affect every page: a lost connection, instances that are down, overrides and injected faults.
 */
import { hasFleet, useStatus } from '../api/status.ts'
import { ActionButton } from '../components/action-button.tsx'
import { Icon } from '../components/icon.tsx'
import { request } from '../api/client.ts'
import { countOf, formatTime } from '../format.ts'
import { pageUrl } from '../router.ts'

/** `error` says why the last request for the status failed. */
export function Banners({ error }: { error: string | undefined }) {
  const status = useStatus()
  const { counts, nowAtMs, services } = status
  const [instances, faults] = hasFleet(status) ? [status.instances, status.counts.faults] : [[], 0]
  const down = instances.filter(({ state }) => state === 'down')
  if (error !== undefined) {
    return (
      <div class="banner bad" role="alert">
        <Icon name="bad" />
        <p>
          <strong>Disconnected.</strong> This is the data from {formatTime(nowAtMs, nowAtMs)}.
          Reconnecting…
          <span class="banner-detail">{error}</span>
        </p>
      </div>
    )
  }
  return (
    <>
      {services.length === 0 && (
        <div class="banner fault">
          <Icon name="question" />
          <strong>This database has no Holdfast tables yet.</strong> They appear when a worker
          starts. If one has started, check that it uses the same database.
        </div>
      )}
      {down.length > 0 && (
        <div class="banner bad" role="alert">
          <Icon name="bad" />
          <strong>
            {down.length} of {countOf(instances.length, 'instance')} cannot be reached.
          </strong>
          Numbers may be incomplete. <a href={pageUrl('instances')}>Show instances</a>
        </div>
      )}
      {counts.overrides > 0 && (
        <div class="banner fault">
          <Icon name="pause" />
          <strong>{countOf(counts.overrides, 'override')} in force.</strong> Some work is paused or
          limited. <a href={pageUrl('overrides')}>Show overrides</a>
        </div>
      )}
      {faults > 0 && (
        <div class="banner fault">
          <Icon name="bolt" />
          <strong>{countOf(faults, 'injected fault')}.</strong>
          Failures and delays on these edges are deliberate.
          <ActionButton send={() => request('POST /api/faults/clear', {})}>
            Remove all faults
          </ActionButton>
        </div>
      )}
    </>
  )
}
