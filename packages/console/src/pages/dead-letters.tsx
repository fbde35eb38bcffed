/**
 * Dead letters grouped by cause, with a preview of each group and the buttons that redrive or skip them.
 */
import { request } from '../api/client.ts'
import { useStatus } from '../api/status.ts'
import type { DeadLetter, DeadLetterGroup, DeadLetterSelection } from '../api/types.ts'
import { refreshQueries, useQuery } from '../api/use-query.ts'
import { ConfirmButton } from '../components/action-button.tsx'
import { Badge } from '../components/badge.tsx'
import { EmptyState } from '../components/empty-state.tsx'
import { Loaded } from '../components/loaded.tsx'
import { OverrideNotes } from '../components/override-notes.tsx'
import { Card, Facts, Page } from '../components/page.tsx'
import { Json, TraceLink } from '../components/values.tsx'
import { countOf, formatCount, formatDuration, formatEdge } from '../format.ts'
import { useAddress } from '../router.ts'
import { REDACTED } from './work/links.tsx'

const keyOf = ({ edge, event, cause }: DeadLetterGroup) => `${edge} ${event} ${cause}`

/** The address holds the open `group`, which is the first by default, and the selected `letter`. */
export function DeadLettersPage() {
  const query = useQuery('GET /api/dead-letters', {}, ({ data }) =>
    data?.hasLargeBacklog ? Infinity : data?.unavailable.length === 0 ? 2_000 : 15_000,
  )
  const { parameters, update } = useAddress()
  const openKey = parameters['group']
  return (
    <Page
      title="Dead letters"
      description="Events that kept failing. They wait here until you redrive or skip them."
    >
      <OverrideNotes kind="subscription" />
      <Loaded query={query}>
        {({ groups, hasLargeBacklog }) => (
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
                  An event appears here when its subscriber has used up its attempts. Later events
                  with the same ordering key wait behind it.
                </EmptyState>
              </Card>
            )}
            {groups.map((group, index) => {
              const key = keyOf(group)
              const isOpen = openKey === undefined ? index === 0 : openKey === key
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
  const { service, edge, event, cause, rootCause, count, keys, oldestMs } = props.group
  const { canReadPayloads, mode } = useStatus()
  // An instance shows the cause even to a read-only admin token.
  const hasCause = canReadPayloads || mode !== 'database'
  const selection = { service, edge, event, ...(hasCause && { cause }) }
  return (
    <Card>
      <div class="letter-group">
        <Badge tone="bad" icon="mail">
          {countOf(count, 'letter')}
        </Badge>
        <div>
          <h2>
            {hasCause
              ? (rootCause ?? cause.replace(/(: …)?[:;] see the (server|service) log.*/, ''))
              : event}
          </h2>
          <p class="muted">
            <span class="mono">{event}</span> · {formatEdge(edge)} · {countOf(keys, 'ordering key')}{' '}
            · oldest {formatDuration(oldestMs)}
            {rootCause !== null && count > 1 && ' · the heading is the cause of the oldest letter'}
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
      title={`Redrive ${countOf(count, 'letter')}`}
      send={(reason) => request('POST /api/dead-letters/redrive', { ...selection, reason })}
    >
      Delivery on {formatEdge(selection.edge)} starts again, in the original order. An event that
      still fails returns to this page.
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
          label="Redrive this letter"
          selection={{ service, edge, id: letter.id }}
          count={1}
        />
        <ConfirmButton
          label="Skip this letter"
          title="Skip the letter permanently"
          class="danger"
          isReasonRequired
          send={(reason = '') =>
            request('POST /api/dead-letters/skip', { service, edge, id: letter.id, reason })
          }
        >
          The event <span class="mono">{letter.id}</span> will never be delivered on{' '}
          {formatEdge(edge)}. This cannot be undone.
          {letter.blockedCount > 0 &&
            ` Delivery continues with ${countOf(letter.blockedCount, 'later event')}.`}
        </ConfirmButton>
      </div>
    </div>
  )
}
