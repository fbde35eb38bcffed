/**
 * Converts the states of `states.ts` to and from the JSON in the database.
 *
 * In the JSON, a state follows from the fields that are present. That layout cannot change, because the previous minor
 * version reads and writes the same rows during an upgrade. Only this file and SQL statements know it.
 */
import type { AttemptRecord } from '../queue/history.ts'
import { EntryIndex } from './entry-index.ts'
import { type Header, Journal } from './journal.ts'
import { LARGE_MEMORY_BYTES, memoryBytesOf } from './journal-size.ts'
import {
  type Attempts,
  type Children,
  type Delivery,
  type Entry,
  hasEnded,
  type Phase,
  type PivotState,
  savedOutputOf,
  type Setback,
  type StepIdentity,
  type StoredFailure,
  type Task,
  taskOf,
  type TaskState,
} from './states.ts'
import type { Place } from '../encryption/values.ts'
import { decryptEntry, decryptHeader, encryptEntry, encryptHeader } from './encrypted-entries.ts'

/** Each field is left out of the JSON if it is `undefined`. */
type Fields<T> = { readonly [K in keyof T]?: T[K] | undefined }

type StoredAttempts = Pick<Attempts, 'input' | 'sentAtMs' | 'keyExpiresAtMs'> &
  Fields<{ mayHaveEffect: boolean; wasRefused: boolean }>

type StoredEntry = StepIdentity &
  Pick<Entry, 'position' | 'startedAtMs' | 'received'> &
  StoredAttempts &
  Fields<{
    generation: number
    assumed: 'succeeded' | 'failed' | 'compensated'
    // The step.
    history: readonly AttemptRecord[]
    dueAtMs: number
    output: string
    isTransformed: boolean
    failure: StoredFailure
    endedAtMs: number
    // The compensation.
    compensating: StoredAttempts
    compensationHistory: readonly AttemptRecord[]
    compensatedAtMs: number
    // Whichever of the two is in progress.
    isInFlight: boolean
    startsOnlyOnce: boolean
    setback: Setback
    children: Children & Fields<{ seenWakes: number }>
    // The delivery.
    order: number
    isDetached: boolean
    formerOrder: number
    isExpected: boolean
    isDropped: boolean
    // The values, if `encrypted-entries.ts` has removed them from the other fields.
    encrypted: string
  }>

type StoredPhase = Fields<{ pivot: PivotState; failure: StoredFailure; hasUndone: boolean }>

/** The `checkpoint` of a run's row. Its entries replace those with the same names in `hf.workflow_step`. */
export interface Checkpoint extends Header, StoredPhase {
  readonly entries?: readonly StoredEntry[]
  readonly hasArchive?: boolean
  /** The `memoryBytesOf` a large journal, so that a reader knows it before it reads the archive. */
  readonly memoryBytes?: number
  /**
   * A hash of the checkpoint before this save archived its entries. A repeated save is recognized by the text
   * of its checkpoint (saves-are-fenced in `store.ts`), and without the hash two different saves could have the same
   * text.
   */
  readonly digest?: string
  /** The number of this save, if it has parked the run (`parking.ts`). */
  readonly parkedBySave?: number | undefined
  /** The process that has made this save, if its code fits the run (`starts.ts`). */
  readonly savedBy?: string | undefined
  /** The `received` of the header, if it is encrypted. */
  readonly encrypted?: string | undefined
}

/** The fields that a save adds to the journal. */
export type SaveFields = Pick<
  Checkpoint,
  'digest' | 'parkedBySave' | 'savedBy' | 'traceparent' | 'holdingSave'
>

/** Version 0.3 has appended this to the stored `target` of a repaired step. It is not a part of the target. */
const REPAIRED = ' (repaired)'

/**
 * Parses a checkpoint, and the JSON array of the archived entries.
 *
 * @throws HF_KEY_MISSING, HF_DECRYPTION_FAILED (effect none)
 */
export function toJournal(
  checkpoint: string | null,
  archive: string | null,
  place?: Place,
): Journal {
  const parsed = decryptHeader(place, parseCheckpoint(checkpoint))
  const journal = buildJournal(parsed, archive, (each) => readEntry(decryptEntry(place, each)))
  journal.place = place
  return journal
}

/** Like `toJournal`, but needs no key, because it leaves encrypted values out. The result must not be stored. */
export function toOutline(checkpoint: string | null, archive: string | null): Journal {
  return buildJournal(parseCheckpoint(checkpoint), archive, readEntry)
}

const parseCheckpoint = (text: string | null): Checkpoint => JSON.parse(text ?? '{"cycle":0}')

function buildJournal(
  parsed: Checkpoint,
  archive: string | null,
  read: (stored: StoredEntry) => Entry,
): Journal {
  const archived: readonly StoredEntry[] = JSON.parse(archive ?? '[]')
  const {
    entries = [],
    hasArchive = false,
    memoryBytes: _memoryBytes,
    digest: _digest,
    parkedBySave: _parkedBySave,
    savedBy: _savedBy,
    encrypted: _encrypted,
    pivot,
    failure,
    hasUndone,
    ...header
  } = parsed
  const index = new EntryIndex()
  for (const each of [...archived, ...entries]) index.set(read(each))
  return new Journal({
    header,
    phase: readPhase({ pivot, failure, hasUndone }),
    entries: index,
    recent: entries.map(({ name }) => name),
    hasArchive,
  })
}

/** Returns the `memoryBytesOf` the journal with this checkpoint, or 0 unless it is large. */
export function readMemoryBytes(checkpoint: string | null): number {
  const { memoryBytes = 0 }: Partial<Checkpoint> = JSON.parse(checkpoint ?? '{}')
  return memoryBytes
}

/** Returns the checkpoint of a journal, with the entries that are not archived. */
export function writeCheckpoint(journal: Journal, save?: SaveFields): string {
  const { header, phase, hasArchive, recentEntries } = journal
  const memoryBytes = memoryBytesOf(journal)
  const rest = JSON.stringify({
    ...save,
    hasArchive: hasArchive || undefined,
    memoryBytes: memoryBytes >= LARGE_MEMORY_BYTES ? memoryBytes : undefined,
    ...header,
    traceparent: save?.traceparent ?? header.traceparent,
    holdingSave: save?.holdingSave ?? header.holdingSave,
    ...toStoredPhase(phase),
    ...encryptHeader(journal.place, header.received, journal.failure),
  })
  const texts = recentEntries.map((entry) => {
    let known = journal.texts.get(entry.name)
    if (known?.entry !== entry)
      journal.texts.set(entry.name, (known = { entry, text: writeEntry(entry, journal.place) }))
    return known.text
  })
  return `{"entries":[${texts.join()}],${rest.slice(1)}`
}

/** Returns an entry as JSON text. */
export function writeEntry(entry: Entry, place: Place | undefined): string {
  return JSON.stringify(encryptEntry(place, toStoredEntry(entry)))
}

function readPhase({ pivot, failure, hasUndone }: StoredPhase): Phase {
  if (failure !== undefined)
    return hasUndone === undefined
      ? { state: 'compensating', failure }
      : { state: 'ended', failure, hasUndone }
  if (pivot === undefined) return { state: 'reversible' }
  return { state: pivot === 'sent' ? 'pivoting' : 'committed' }
}

/** Returns the fields of a checkpoint that stand for a phase. */
export function toStoredPhase(phase: Phase): StoredPhase {
  if (phase.state === 'ended') return { failure: phase.failure, hasUndone: phase.hasUndone }
  if (phase.state === 'compensating') return { failure: phase.failure }
  if (phase.state === 'reversible') return {}
  return { pivot: phase.state === 'pivoting' ? 'sent' : 'passed' }
}

function readEntry(stored: StoredEntry): Entry {
  const {
    name,
    kind,
    isPivot,
    compensation,
    position,
    startedAtMs,
    generation = 0,
    children,
  } = stored
  const target = stored.target?.replace(REPAIRED, '') || undefined
  const undo = readUndo(stored)
  const step = {
    ...readAttempts(stored),
    history: stored.history,
    // Version 0.2 has given a wait a setback for an event that it could not read.
    setback: undo === undefined && kind !== 'wait' ? stored.setback : undefined,
    ...(readOutcome(stored) ??
      (undo === undefined ? readProgress(stored) : { state: 'stopped' as const })),
  }
  const identity = { name, kind, target, isPivot, compensation, position, startedAtMs, generation }
  return {
    ...identity,
    step,
    undo,
    delivery: readDelivery(stored),
    children,
    received: stored.received,
    mayStand: stored.mayStand,
  }
}

function readAttempts({
  input,
  sentAtMs,
  keyExpiresAtMs,
  mayHaveEffect,
  wasRefused,
}: StoredAttempts): Attempts {
  const effect = mayHaveEffect ? 'possible' : wasRefused ? 'refused' : 'none'
  return { effect, input, sentAtMs, keyExpiresAtMs }
}

function readOutcome(stored: StoredEntry): TaskState | undefined {
  const { failure, output, isTransformed, assumed, endedAtMs = stored.startedAtMs } = stored
  if (failure !== undefined)
    return {
      state: 'failed',
      failure,
      lateOutput: output,
      endedAtMs,
      isAssumed: assumed === 'failed' || undefined,
    }
  if (output === undefined) return undefined
  return {
    state: 'succeeded',
    output,
    isTransformed,
    endedAtMs,
    isAssumed: assumed === 'succeeded' || undefined,
  }
}

function readProgress({
  isInFlight,
  startsOnlyOnce = false,
  dueAtMs,
  setback,
  children,
}: StoredEntry): TaskState {
  if (isInFlight) return { state: 'running', startsOnlyOnce }
  if (dueAtMs !== undefined) return { state: 'sleeping', dueAtMs }
  if (setback?.retryAtMs !== undefined)
    return { state: 'retrying', setback: { ...setback, retryAtMs: setback.retryAtMs } }
  if (setback !== undefined) return { state: 'halted', setback }
  if (children?.seenWakes !== undefined) return { state: 'waiting', seenWakes: children.seenWakes }
  return { state: 'ready' }
}

function readUndo(stored: StoredEntry): Task | undefined {
  const {
    compensating,
    compensationHistory: history,
    compensatedAtMs: endedAtMs,
    setback,
    assumed,
  } = stored
  if (compensating === undefined) return undefined
  const attempts = { ...readAttempts(compensating), history, setback }
  if (endedAtMs === undefined) return { ...attempts, ...readProgress(stored) }
  return {
    ...attempts,
    state: 'succeeded',
    output: '',
    endedAtMs,
    isAssumed: assumed === 'compensated' || undefined,
  }
}

function readDelivery({
  order,
  isDetached,
  formerOrder,
  isExpected,
  isDropped,
}: StoredEntry): Delivery {
  if (order !== undefined) return { state: 'delivered', order }
  if (isDetached) return { state: 'detached', order: formerOrder, isExpected }
  return { state: isDropped ? 'dropped' : 'pending' }
}

function toStoredEntry(entry: Entry): StoredEntry {
  const { step, undo, delivery, children, generation } = entry
  const task = taskOf(entry)
  return {
    name: entry.name,
    kind: entry.kind,
    isPivot: entry.isPivot,
    compensation: entry.compensation,
    mayStand: (step.state !== 'succeeded' && entry.mayStand) || undefined,
    position: entry.position,
    startedAtMs: entry.startedAtMs,
    received: entry.received,
    target: entry.target,
    generation: generation || undefined,
    assumed: assumptionOf(entry),
    history: step.history,
    dueAtMs: step.state === 'sleeping' ? step.dueAtMs : undefined,
    output: savedOutputOf(entry),
    isTransformed: step.state === 'succeeded' ? step.isTransformed : undefined,
    failure: step.state === 'failed' ? step.failure : undefined,
    endedAtMs: hasEnded(step) ? step.endedAtMs : undefined,
    compensating: undo && toStoredAttempts(undo),
    compensationHistory: undo?.history,
    compensatedAtMs: hasEnded(undo) ? undo.endedAtMs : undefined,
    isInFlight: task.state === 'running' || undefined,
    startsOnlyOnce: (task.state === 'running' && task.startsOnlyOnce) || undefined,
    setback: task.setback,
    children: children && {
      ...children,
      seenWakes: task.state === 'waiting' ? task.seenWakes : undefined,
    },
    order: delivery.state === 'delivered' ? delivery.order : undefined,
    isDetached: delivery.state === 'detached' || undefined,
    formerOrder: delivery.state === 'detached' ? delivery.order : undefined,
    isExpected: delivery.state === 'detached' ? delivery.isExpected : undefined,
    isDropped: delivery.state === 'dropped' || undefined,
    ...toStoredAttempts(step),
  }
}

function toStoredAttempts({ effect, input, sentAtMs, keyExpiresAtMs }: Attempts): StoredAttempts {
  const mayHaveEffect = effect === 'possible' || undefined
  return {
    input,
    sentAtMs,
    keyExpiresAtMs,
    mayHaveEffect,
    wasRefused: effect === 'refused' || undefined,
  }
}

function assumptionOf({ step, undo }: Entry): StoredEntry['assumed'] {
  if (hasEnded(undo) && undo.isAssumed) return 'compensated'
  return hasEnded(step) && step.isAssumed ? step.state : undefined
}

/** Returns the SQL for the archived entries of the run with an ID, as JSON text. */
export const selectArchive = (id: string): string =>
  `(select json_agg(entry)::text from hf.workflow_step where run = ${id})`
