/**
 * Dead letters and events that are being retried, grouped by cause, with the buttons that redrive or skip them.
 */
import { request } from '../api/client.ts'
import { useStatus } from '../api/status.ts'
import type { DeadLetter, DeadLetterGroup, DeadLetterSelection } from '../api/types.ts'
import { refreshQueries, useQuery } from '../api/use-query.ts'
import { ConfirmButton } from '../components/action-button.tsx'
import { Badge } from '../components/badge.tsx'
import { EmptyState } from '../components/empty-state.tsx'
import { LinkedFilter } from '../components/filters.tsx'
import { Loaded } from '../components/loaded.tsx'
import { OverrideNotes } from '../components/override-notes.tsx'
import { Card, Facts, Page } from '../components/page.tsx'
import { Json, TraceLink } from '../components/values.tsx'
import { countOf, formatCount, formatDuration } from '../format.ts'
import { useAddress } from '../router.ts'
import { QueueLabel } from './overview/queue-name.tsx'
import { Attempts } from './work/attempts.tsx'
import { REDACTED } from './work/links.tsx'

const keyOf = ({ edge, event, cause }: DeadLetterGroup) => `${edge} ${event} ${cause}`

const subscriberOf = (edge: string) => edge.slice(edge.indexOf('>') + 1)

/** The name of the subscription on the other pages. */
const nameOf = ({ edge, event }: DeadLetterGroup) => `${subscriberOf(edge)}<${event}`

/**
 * The address holds the `name` of a subscription, the selected `letter` and the open `group`. That is the first one by
 * default, and the page of errors names it by its oldest event.
 */
export function DeadLettersPage() {
  const query = useQuery('GET /api/dead-letters', {}, ({ data }) =>
    data?.hasLargeBacklog ? Infinity : data?.unavailable.length === 0 ? 2_000 : 15_000,
  )
  const { parameters, update } = useAddress()
  const { name, group: wanted } = parameters
  const groups = (query.data?.groups ?? []).filter(
    (each) => name === undefined || nameOf(each) === name,
  )
  const named = groups.find((each) => wanted === keyOf(each) || wanted === each.oldestId)
  const open = wanted === 'none' ? undefined : (named ?? groups[0])
  return (
    <Page
      title="Dead letters"
      description="Failed and retrying events. A failed event waits as a dead letter until you redrive or skip it."
    >
      {name !== undefined && (
        <div class="row wraps">
          <LinkedFilter name="name" label="Subscription" />
        </div>
      )}
      <OverrideNotes kind="subscription" />
      <Loaded query={query}>
        {({ hasLargeBacklog }) => (
          <>
            {hasLargeBacklog && (
              <p class="row muted">
                Many events are waiting, so this page does not update by itself.
                <button class="button" onClick={refreshQueries}>
                  Refresh
                </button>
              </p>
            )}
            {groups.length === 0 && (
              <Card>
                <EmptyState icon="mail" title="No dead letters">
                  An event appears here when its subscriber fails. Later events with the same
                  ordering key wait behind it.
                </EmptyState>
              </Card>
            )}
            {groups.map((group) => {
              const key = keyOf(group)
              const isOpen = group === open
              return (
                <Group
                  key={key}
                  group={group}
                  isOpen={isOpen}
                  onToggle={() => update({ group: isOpen ? 'none' : key, letter: undefined })}
                  isLive={!hasLargeBacklog}
                />
              )
            })}
          </>
        )}
      </Loaded>
    </Page>
  )
}

function Group(props: {
  group: DeadLetterGroup
  isOpen: boolean
  isLive: boolean
  onToggle: () => void
}) {
  const { service, edge, event, cause, title, rootCause, count, dead, keys, oldestMs } = props.group
  const { canReadPayloads, mode } = useStatus()
  // An instance shows the cause even to a read-only admin token.
  const hasCause = canReadPayloads || mode !== 'database'
  const selection = { service, edge, event, ...(hasCause && { cause }) }
  return (
    <Card>
      <div class="letter-group">
        {dead > 0 && <Badge tone="bad">{formatCount(dead)} failed</Badge>}
        {count > dead && <Badge tone="warn">{formatCount(count - dead)} retrying</Badge>}
        <div>
          <h2>{hasCause ? (rootCause ?? title) : event}</h2>
          <p class="muted">
            <QueueLabel queue={{ service, name: nameOf(props.group) }} /> ·{' '}
            {countOf(keys, 'ordering key')} · oldest {formatDuration(oldestMs)}
            {rootCause !== null && count > 1 && ' · the heading is the cause of the oldest event'}
          </p>
        </div>
        <button class="button" aria-expanded={props.isOpen} onClick={props.onToggle}>
          {props.isOpen ? 'Hide preview' : 'Preview'}
        </button>
        <Redrive label="Redrive all" selection={selection} count={count} />
      </div>
      {props.isOpen && <Preview key={props.isLive} selection={selection} isLive={props.isLive} />}
    </Card>
  )
}

function Redrive(props: { label: string; selection: DeadLetterSelection; count: number }) {
  const { label, selection, count } = props
  return (
    <ConfirmButton
      label={label}
      class={selection.id === undefined ? 'primary' : undefined}
      title={`Redrive ${countOf(count, 'event')}`}
      send={(reason) => request('POST /api/dead-letters/redrive', { ...selection, reason })}
    >
      Delivery to {subscriberOf(selection.edge)} starts again now, in the original order. An event
      that still fails returns to this page.
    </ConfirmButton>
  )
}

function Preview({ selection, isLive }: { selection: DeadLetterSelection; isLive: boolean }) {
  const query = useQuery('GET /api/dead-letters/preview', selection, isLive ? 3_000 : Infinity)
  const { parameters, update } = useAddress()
  return (
    <Loaded query={query}>
      {({ letters, count }) => {
        const selected = letters.find(({ id }) => id === parameters['letter']) ?? letters[0]
        return (
          <div class="letters">
            <ul class="list scrolls">
              <li class="span-heading">
                <span>Ordering key</span>
                <span>Age</span>
              </li>
              {letters.map(({ id, key, ageMs }) => (
                <li key={id}>
                  <button
                    class="row-link mono truncate"
                    aria-current={id === selected?.id}
                    onClick={() => update({ letter: id })}
                  >
                    {key === '' || key === REDACTED ? id : key}
                  </button>
                  <span class="muted">{formatDuration(ageMs)}</span>
                </li>
              ))}
              {count > letters.length && (
                <li class="muted">and {formatCount(count - letters.length)} more</li>
              )}
            </ul>
            {selected && <Letter key={selected.id} letter={selected} selection={selection} />}
          </div>
        )
      }}
    </Loaded>
  )
}

function Letter({ letter, selection }: { letter: DeadLetter; selection: DeadLetterSelection }) {
  const { service, edge } = selection
  const facts = {
    'Event ID': <span class="mono">{letter.id}</span>,
    ...(letter.rootCause !== null && { Cause: <span class="text-bad">{letter.rootCause}</span> }),
    State: letter.isDead ? 'Failed, and no longer retried' : 'Retrying',
    'Last error': <span class="text-bad">{letter.lastError}</span>,
    Attempts: letter.attempts,
    Blocking: countOf(letter.blockedCount, 'later event'),
    Trace: <TraceLink traceId={letter.traceId} />,
  }
  return (
    <div class="card-body stack">
      <Facts facts={facts} />
      {letter.payload === null ? (
        <p class="muted">You may not read payloads.</p>
      ) : (
        <Json value={letter.payload} />
      )}
      <div class="row wraps">
        <Redrive
          label="Redrive this event"
          selection={{ service, edge, id: letter.id }}
          count={1}
        />
        <ConfirmButton
          label="Skip this event"
          title="Skip the event permanently"
          class="danger"
          isReasonRequired
          send={(reason = '') =>
            request('POST /api/dead-letters/skip', { service, edge, id: letter.id, reason })
          }
        >
          The event <span class="mono">{letter.id}</span> will never be delivered to{' '}
          {subscriberOf(edge)}. This cannot be undone.
          {letter.blockedCount > 0 &&
            ` Delivery continues with ${countOf(letter.blockedCount, 'later event')}.`}
        </ConfirmButton>
      </div>
      {letter.history.length > 0 && <Attempts history={letter.history} />}
    </div>
  )
}
