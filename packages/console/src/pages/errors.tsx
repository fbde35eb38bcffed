/**
 * The errors of the jobs, runs and events that have failed, are parked or are retrying, in groups that can be repaired.
 */
import { useState } from 'preact/hooks'
import { useStatus } from '../api/status.ts'
import type { ErrorGroup } from '../api/types.ts'
import { useQuery } from '../api/use-query.ts'
import { READ_ONLY_HINT } from '../components/action-button.tsx'
import { Badge } from '../components/badge.tsx'
import { EmptyState } from '../components/empty-state.tsx'
import { LinkedFilter, SelectFilter } from '../components/filters.tsx'
import { Loaded, Notice } from '../components/loaded.tsx'
import { Card, Page } from '../components/page.tsx'
import { RelativeTime } from '../components/values.tsx'
import { oneOf, pageUrl, useAddress } from '../router.ts'
import { RepairDialog, sizeOf } from './errors/repair-dialog.tsx'
import type { GroupAction } from './errors/use-repair.ts'
import { formatBounded, parseName, QueueLabel } from './overview/queue-name.tsx'
import { workUrl } from './work/links.tsx'

const STATES = ['failed', 'parked', 'retrying'] as const
const ORDERS = [
  ['', 'Most common first'],
  ['lastAtMs', 'Last seen first'],
  ['firstAtMs', 'Newest first'],
] as const

/** The filters, the order and the group that is open are in the address. */
export function ErrorsPage() {
  const { service, name, order } = useAddress().parameters
  const query = useQuery('GET /api/errors', { service, name }, 5_000)
  // The dialog outlives its group, which disappears as it is repaired.
  const [dialog, setDialog] = useState<{ group: ErrorGroup; action: GroupAction }>()
  const time = oneOf(order, ['lastAtMs', 'firstAtMs'])
  const rankOf = (group: ErrorGroup) => (time === undefined ? sizeOf(group) : group[time])
  return (
    <Page
      title="Errors"
      description="Work that has failed, is parked or is retrying, grouped by its latest error."
    >
      <div class="row wraps">
        <SelectFilter name="order" label="Order" options={ORDERS} />
        {useStatus().services.length > 1 && <LinkedFilter name="service" label="Service" />}
        <LinkedFilter name="name" label="Name" />
      </div>
      <Loaded query={query}>
        {({ groups, isCut }) => (
          <>
            {(isCut || groups.some(({ isCapped }) => isCapped)) && (
              <Notice tone="warn">
                There are too many errors to list them all. A count with + is a minimum, and groups
                may be missing. A repair still reaches its whole group.
                {name === undefined && ' Open a group to see more errors of its name.'}
              </Notice>
            )}
            <Card>
              {groups.length === 0 ? (
                <NoErrors service={service} name={name} />
              ) : (
                <ul class="list" aria-label="Error groups">
                  {groups
                    .toSorted((one, other) => rankOf(other) - rankOf(one))
                    .map((group) => (
                      <Group
                        key={group.service + group.name + group.id}
                        group={group}
                        onAction={(action) => setDialog({ group, action })}
                      />
                    ))}
                </ul>
              )}
            </Card>
          </>
        )}
      </Loaded>
      {dialog !== undefined && <RepairDialog {...dialog} onClose={() => setDialog(undefined)} />}
    </Page>
  )
}

/** Opening a group sets the filter, so the operator may not know that there is one. */
function NoErrors({ service, name }: Record<'service' | 'name', string | undefined>) {
  const filter = name ? parseName(name).label : service
  if (filter)
    return (
      <EmptyState icon="search" title={`No errors in ${filter}`}>
        The list is filtered, and other work may have errors.{' '}
        <a href={pageUrl('errors')}>Show all errors</a>
      </EmptyState>
    )
  return (
    <EmptyState icon="good" title="No errors">
      Nothing has failed, is parked or is retrying. A run that was aborted, refused or canceled is
      not a failure. Dismissed failures are not listed.
    </EmptyState>
  )
}

function Seen({ group }: { group: ErrorGroup }) {
  const { release, isCapped } = group
  return (
    <div class="muted">
      First seen <RelativeTime atMs={group.firstAtMs} />
      {release !== null && (
        <>
          {' '}
          in release <strong>{release}</strong>
        </>
      )}
      {isCapped && ', or earlier'} · Last seen <RelativeTime atMs={group.lastAtMs} />
    </div>
  )
}

/** Events are inspected and repaired on the page of dead letters. */
function memberUrl(group: ErrorGroup, member: ErrorGroup['examples'][number] | undefined): string {
  const { name, id } = group
  if (parseName(name).kind !== 'subscription') return workUrl({ ...group, ...member })
  return pageUrl('dead-letters', { name, group: id, letter: member?.id })
}

interface GroupProps {
  group: ErrorGroup
  onAction: (action: GroupAction) => void
}

function Group({ group, onAction }: GroupProps) {
  const { service, name, id, message, code, isCapped, examples } = group
  const { isReadOnly, canReadPayloads } = useStatus()
  const { parameters, urlWith } = useAddress()
  const isOpen = parameters['group'] === id && parameters['name'] === name
  const { noun } = parseName(name)
  const isEvent = noun === 'event'
  const button = {
    class: 'button',
    disabled: isReadOnly,
    title: isReadOnly ? READ_ONLY_HINT : undefined,
  }
  return (
    <li class="error-group">
      <strong class="error-count">{formatBounded({ count: sizeOf(group), isCapped })}</strong>
      <div class="error-body">
        <div class="row wraps">
          <a href={pageUrl('queue', { service, name })}>
            <QueueLabel queue={group} />
          </a>
          {STATES.filter((state) => group[state] > 0).map((state) => (
            <Badge key={state} tone={state === 'retrying' ? 'warn' : 'bad'}>
              {formatBounded({ count: group[state], isCapped })} {state}
              {state === 'failed' && noun === 'run' && ' or compensated'}
            </Badge>
          ))}
        </div>
        <a
          class="error-text mono"
          aria-expanded={isOpen}
          href={urlWith({ service, name, group: isOpen ? undefined : id })}
        >
          {message ??
            `${code ?? 'An error'}${canReadPayloads ? '' : ' (you may not read its text)'}`}
        </a>
        <Seen group={group} />
        {isOpen && (
          <ul aria-label={isEvent ? 'The oldest events' : `The latest ${noun}s`}>
            {examples.map((each) => (
              <li key={each.id}>
                <a class="mono" href={memberUrl(group, each)}>
                  {each.id}
                </a>{' '}
                <span class="muted">
                  {each.state} <RelativeTime atMs={each.atMs} />
                </span>
              </li>
            ))}
          </ul>
        )}
      </div>
      <div class="row wraps">
        <a class="button" href={memberUrl(group, examples[0])}>
          {isEvent ? 'Inspect and redrive' : `Latest ${noun}`}
        </a>
        {!isEvent && (
          <button {...button} onClick={() => onAction('repair')}>
            Retry all…
          </button>
        )}
        {!isEvent && group.failed > 0 && (
          <button {...button} onClick={() => onAction('dismiss')}>
            Dismiss all…
          </button>
        )}
      </div>
    </li>
  )
}
