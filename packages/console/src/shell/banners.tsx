/**
 * Conditions that affect every page: a lost connection, instances that are down, overrides and injected faults.
 */
import { useStatus } from '../api/status.ts'
import { ActionButton } from '../components/action-button.tsx'
import { Icon } from '../components/icon.tsx'
import { request } from '../api/client.ts'
import { countOf, formatTime } from '../format.ts'
import { pageUrl } from '../router.ts'

/** `error` says why the last request for the status failed. */
export function Banners({ error }: { error: string | undefined }) {
  const { instances, counts, nowAtMs } = useStatus()
  const down = instances.filter(({ state }) => state === 'down')
  if (error !== undefined) {
    return (
      <div class="banner bad" role="alert">
        <Icon name="bad" />
        <strong>Disconnected.</strong> {error} This is the data from {formatTime(nowAtMs, nowAtMs)}.
        Reconnecting…
      </div>
    )
  }
  return (
    <>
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
          <strong>{countOf(counts.overrides, 'override')} in force.</strong> An operator has paused
          or limited some work. <a href={pageUrl('overrides')}>Show overrides</a>
        </div>
      )}
      {counts.faults > 0 && (
        <div class="banner fault">
          <Icon name="bolt" />
          <strong>{countOf(counts.faults, 'injected fault')}.</strong>
          Failures and delays on these edges are deliberate.
          <ActionButton send={() => request('POST /api/faults/clear', {})}>
            Remove all faults
          </ActionButton>
        </div>
      )}
    </>
  )
}
