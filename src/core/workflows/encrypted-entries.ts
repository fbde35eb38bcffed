/**
 * Encrypts the application's values in an entry of a journal. They share one ciphertext, and the rest of the entry
 * stays readable for SQL and for an operator without the key.
 */
import { UNDECRYPTED } from '../encryption/ciphertext.ts'
import { decrypt, encrypt, type Place } from '../encryption/values.ts'
import type { Children, ReceivedRecord, StoredFailure } from './states.ts'

/** The fields of a stored checkpoint that have values. */
interface Checkpoint {
  readonly received?: ReceivedRecord | undefined
  readonly failure?: StoredFailure | undefined
  readonly encrypted?: string | undefined
}

/** The fields of a stored entry that have values, and its name. */
interface StoredEntry extends Checkpoint {
  readonly name: string
  readonly output?: string | undefined
  readonly input?: string | undefined
  readonly compensating?: { readonly input?: string | undefined } | undefined
  readonly children?: Pick<Children, 'after' | 'salt'> | undefined
}

/** The fields of an entry that have values, or hashes of values. */
function valuesOf({ output, input, received, failure, compensating, children }: StoredEntry) {
  return {
    output: output || undefined,
    input,
    received,
    data: failure?.data,
    undoInput: compensating?.input,
    after: children?.after,
    salt: children?.salt,
  }
}

type Values = Partial<ReturnType<typeof valuesOf>>

/** An output is replaced instead of removed, because its presence decides the state of the step. */
function withValues<Entry extends StoredEntry>(entry: Entry, values: Values): Entry {
  const { output, failure, compensating, children } = entry
  return {
    ...entry,
    output: output && (values.output ?? UNDECRYPTED),
    input: values.input,
    received: values.received,
    failure: failure && withData(failure, values.data),
    compensating: compensating && { ...compensating, input: values.undoInput },
    children: children && { ...children, after: values.after, salt: values.salt },
  }
}

/** Users see a failure, so it gets no member without a value. */
function withData<Failure extends { readonly data?: string | undefined }>(
  failure: Failure,
  data: string | undefined,
): Failure {
  return data === failure.data ? failure : { ...failure, data }
}

/** Returns the entry to store. */
export function encryptEntry<Entry extends StoredEntry>(
  place: Place | undefined,
  entry: Entry,
): Entry {
  if (place?.keyring?.isEncrypting !== true) return entry
  const text = JSON.stringify(valuesOf(entry))
  if (text === '{}') return entry
  return { ...withValues(entry, {}), encrypted: encrypt(place, `step ${entry.name}`, text) }
}

/** Reverses `encryptEntry`. @throws HF_KEY_MISSING, HF_DECRYPTION_FAILED (effect none) */
export function decryptEntry<Entry extends StoredEntry>(
  place: Place | undefined,
  entry: Entry,
): Entry {
  if (entry.encrypted === undefined) return entry
  return withValues(entry, JSON.parse(decrypt(place, `step ${entry.name}`, entry.encrypted)))
}

/** Each save writes the record of the input, which rarely changes. A record belongs to one run. */
const encryptedRecords = new WeakMap<ReceivedRecord, string>()

/** Returns the fields that replace those of a checkpoint to store. */
export function encryptHeader(
  place: Place | undefined,
  received: ReceivedRecord | undefined,
  failure: StoredFailure | undefined,
): Checkpoint | undefined {
  if (place?.keyring?.isEncrypting !== true) return undefined
  const encryptRecord = (): string =>
    encrypt(place, 'record of the input', JSON.stringify(received))
  return {
    received: undefined,
    encrypted: received && encryptedRecords.getOrInsertComputed(received, encryptRecord),
    failure: failure && withData(failure, encrypt(place, 'failure', failure.data)),
  }
}

/** Reverses `encryptHeader`. @throws HF_KEY_MISSING, HF_DECRYPTION_FAILED (effect none) */
export function decryptHeader<Stored extends Checkpoint>(
  place: Place | undefined,
  stored: Stored,
): Stored {
  const { encrypted, failure } = stored
  if (encrypted === undefined && failure?.data === undefined) return stored
  return {
    ...stored,
    ...(encrypted && { received: JSON.parse(decrypt(place, 'record of the input', encrypted)) }),
    failure: failure && withData(failure, decrypt(place, 'failure', failure.data)),
  }
}
