/**
 * Previews the repair or the dismissal of a group of errors, and then runs it and shows its progress.
 */
import { useState } from 'preact/hooks'
import type { ErrorGroup } from '../../api/types.ts'
import { Badge } from '../../components/badge.tsx'
import { Dialog } from '../../components/dialog.tsx'
import { Notice } from '../../components/loaded.tsx'
import { AllowRisks } from '../../components/risks.tsx'
import { toast } from '../../components/toast.tsx'
import { TextWithCode } from '../../components/values.tsx'
import { countOf, formatCount } from '../../format.ts'
import { parseName } from '../overview/queue-name.tsx'
import { workUrl } from '../work/links.tsx'
import { type GroupAction, type Outcome, type RepairProgress, useRepair } from './use-repair.ts'

/** The number of jobs or runs in a group. */
export const sizeOf = ({ failed, parked, retrying }: ErrorGroup) => failed + parked + retrying

const total = (outcomes: readonly Outcome[]) => outcomes.reduce((sum, { count }) => sum + count, 0)
const countRepaired = (outcomes: readonly Outcome[]) =>
  total(outcomes.filter(({ isRepaired }) => isRepaired))

function describe(
  { state, outcomes, total: changed = 0 }: RepairProgress,
  action: GroupAction,
  noun: string,
  isPreview: boolean,
): string {
  const [all, repaired] = [total(outcomes), countRepaired(outcomes)]
  const rest = all === repaired ? '' : ` Left out: ${formatCount(all - repaired)}.`
  // A run that is retried for several of its children counts once in `changed`.
  const items = countOf(Math.max(repaired, changed), noun)
  const [done, planned] =
    action === 'dismiss'
      ? [`Dismissed ${items}`, `${items} would be dismissed`]
      : [`Queued ${items} again`, `${items} would run again`]
  if (!isPreview) return state === 'done' ? `Done. ${done}.${rest}` : `${done} so far.${rest}`
  if (state === 'partial')
    return `Of the first ${formatCount(all)}, ${planned}.${rest} The same rules apply to the rest.`
  return state === 'done'
    ? `${planned}.${rest} Nothing has changed yet.`
    : `Checked ${countOf(all, noun)}…`
}

function reportStop(outcomes: readonly Outcome[], noun: string): void {
  const items = countOf(countRepaired(outcomes), noun)
  toast.set({
    tone: 'bad',
    message: `Stopped after at least ${items}. The rest stays on this page.`,
  })
}

interface RepairProps {
  group: ErrorGroup
  action: GroupAction
  onClose: () => void
}

/** Closing it stops the action, and says so. */
export function RepairDialog({ group, action, onClose }: RepairProps) {
  const { service, name, id, hasRuns, isCapped } = group
  const { noun, label } = parseName(name)
  const [confirmedRevision, setConfirmedRevision] = useState<string>()
  const isPreview = confirmedRevision === undefined
  const [allow, setAllow] = useState<readonly string[]>([])
  const [reason, setReason] = useState('')
  const isDismissal = action === 'dismiss'
  const verb = isDismissal ? 'Dismiss' : 'Retry'
  const progress = useRepair(action, {
    service,
    name,
    group: id,
    hasRuns: isDismissal ? undefined : hasRuns,
    allow: isDismissal ? undefined : allow,
    dryRun: isPreview,
    revision: confirmedRevision,
    reason: isPreview ? undefined : reason.trim() || undefined,
  })
  const { state, outcomes, error } = progress
  const isUnfinished = !isPreview && state !== 'done'
  const close = () => {
    if (isUnfinished) reportStop(outcomes, noun)
    onClose()
  }
  const confirm = (event: Event) => {
    event.preventDefault()
    setConfirmedRevision(progress.revision)
  }
  return (
    <Dialog
      title={`${verb} the ${noun}s of ${label} with this error`}
      ignoresEscape={isUnfinished}
      onClose={close}
    >
      <form class="stack repair" onSubmit={confirm}>
        <p class="error-text mono muted">{group.message ?? group.code}</p>
        <p role="status">
          <strong>{describe(progress, action, noun, isPreview)}</strong>
        </p>
        {state === 'running' && (
          <progress
            aria-label="Progress"
            max={sizeOf(group)}
            {...(!isCapped && { value: total(outcomes) })}
          />
        )}
        <Outcomes group={group} outcomes={outcomes} />
        {isPreview && (
          <AllowRisks
            offered={outcomes.flatMap(({ risks = [] }) => risks)}
            allow={allow}
            onChange={setAllow}
          />
        )}
        {isPreview ? (
          <ReasonField isRequired={isDismissal} value={reason} onChange={setReason} />
        ) : (
          <p class="muted">
            {state === 'done'
              ? 'Work that fails again returns to this page. What has changed since the preview is not counted.'
              : 'Keep this dialog open until it is done.'}
          </p>
        )}
        {error !== undefined && <Notice tone="bad">{error}</Notice>}
        <Buttons {...{ group, progress, verb, isPreview }} onClose={close} />
      </form>
    </Dialog>
  )
}

function ReasonField(props: {
  isRequired: boolean
  value: string
  onChange: (value: string) => void
}) {
  return (
    <label class="field">
      Reason for the audit log{props.isRequired ? '' : ' (optional)'}
      <input
        autofocus
        required={props.isRequired}
        pattern={props.isRequired ? String.raw`.*\S.*` : undefined}
        maxLength={200}
        value={props.value}
        onInput={(event) => props.onChange(event.currentTarget.value)}
      />
    </label>
  )
}

function Buttons(props: {
  group: ErrorGroup
  verb: string
  progress: RepairProgress
  isPreview: boolean
  onClose: () => void
}) {
  const { group, verb, progress, isPreview, onClose } = props
  const { state, outcomes, resume } = progress
  const { noun } = parseName(group.name)
  const repaired = countRepaired(outcomes)
  return (
    <div class="row end">
      <button type="button" class="button" onClick={onClose}>
        {isPreview ? 'Go back' : state === 'done' ? 'Done' : 'Stop'}
      </button>
      {resume !== undefined && (
        <button type="button" class="button primary" onClick={resume}>
          Continue
        </button>
      )}
      {isPreview && resume === undefined && (
        <button
          class="button primary"
          disabled={state === 'running' || (state === 'done' && repaired === 0)}
        >
          {verb} {state === 'done' ? countOf(repaired, noun) : 'the whole group'}
        </button>
      )}
    </div>
  )
}

function Outcomes({ group, outcomes }: { group: ErrorGroup; outcomes: readonly Outcome[] }) {
  return (
    <>
      {outcomes.map(({ isRepaired, lines: [first = '', ...steps], ids, count }, index) => (
        <div key={index} class="repair-outcome">
          <p>
            <Badge tone={isRepaired ? 'good' : 'warn'}>
              {formatCount(count)} {isRepaired ? 'included' : 'left out'}
            </Badge>{' '}
            <TextWithCode text={first} />
          </p>
          <ul class="bullets muted">
            {steps.map((line) => (
              <li key={line}>
                <TextWithCode text={line} />
              </li>
            ))}
          </ul>
          <details>
            <summary>{ids.length < count ? `The first ${ids.length} IDs` : 'IDs'}</summary>
            {ids.map((id) => (
              <a
                key={id}
                class="mono"
                href={workUrl({ ...group, id })}
                target="_blank"
                rel="opener"
              >
                {id}
              </a>
            ))}
          </details>
        </div>
      ))}
    </>
  )
}
