/**
 * Repro tokens: a compact encoding of a seed and of the faults, clients and operations that remain
 * after shrinking.
 *
 * For example, `hf1.51f3.9a8b7c6d~2.c0-3_7.o12` is seed 0x51f3 with one fault whose duration is
 * halved twice, clients 0 to 3 and 7, and 12 operations. An optional suffix such as `.v1a2b3c4d` is
 * the hash of the code that failed, and `.pg` means a run on PostgreSQL. A token needs no quoting in a shell.
 *
 * Invariants:
 *   repro-token-round-trips: `parseReproToken(formatReproToken(subset))` returns the subset, with hashes in place of
 *     fault names.
 */
import { formatHalvings, shortHash } from '../../kernel/faults/fault.ts'

/** The subset of a seed's faults, clients and operations to run. */
export interface RunSubset {
  readonly faults: readonly string[]
  /** How many times each fault's duration was halved, by fault name. */
  readonly halvings: Readonly<Record<string, number>>
  /** The remaining clients, or `undefined` for all of them. */
  readonly clients: readonly number[] | undefined
  /** The number of operations after which the clients stop, or `undefined` for no limit. */
  readonly operations: number | undefined
}

/** The contents of a repro token, as simulation options. */
export interface Repro {
  readonly seed: number
  readonly onlyFaults: readonly string[]
  /** The hashes of the faults, if they were planned instead of drawn from the seed. */
  readonly plan: readonly string[] | undefined
  readonly onlyClients: readonly number[] | undefined
  readonly operationsMax: number | undefined
  readonly database: 'pglite' | 'postgres'
  /** The hash of the code that failed, or `undefined` if the token does not include one. */
  readonly code: string | undefined
}

/** The maximum number of clients that shrinking considers. */
export const CLIENTS_MAX = 64

const FAULT_HASH = '[0-9a-f]{8}(?:~\\d)?'
const TOKEN = new RegExp(
  `^hf1(p?)\\.([0-9a-f]{1,9})\\.(${FAULT_HASH}(?:-${FAULT_HASH})*|none)(?:\\.c([\\d_-]+))?(?:\\.o(\\d{1,9}))?(\\.pg)?(?:\\.v([0-9a-f]{8}))?$`,
)

/** Parses a repro token. Returns `undefined` if the text is not a valid token. */
export function parseReproToken(token: string): Repro | undefined {
  const match = TOKEN.exec(token)
  const [, planned, seed = '', faults = '', clients, operations, postgres, code] = match ?? []
  if (match === null) return undefined
  const onlyFaults = faults === 'none' ? [] : faults.split('-')
  return {
    seed: Number.parseInt(seed, 16),
    onlyFaults,
    // The plan identifies faults only by hash. Their halvings are carried by `onlyFaults`.
    plan: planned === 'p' ? onlyFaults.map((fault) => fault.replace(/~\d$/, '')) : undefined,
    onlyClients: clients?.split('_').flatMap(parseRange),
    operationsMax: operations === undefined ? undefined : Number(operations),
    database: postgres === undefined ? 'pglite' : 'postgres',
    code,
  }
}

/** Records in a repro token which database engine it belongs to. */
export function appendDatabase(token: string, database: string | undefined): string {
  return database === 'postgres' ? `${token}.pg` : token
}

/** Appends the hash of the failing code to a repro token. */
export function appendCodeHash(token: string, hash: string): string {
  return `${token}.v${hash}`
}

/** Formats the repro token for a subset of a seed's run. */
export function formatReproToken(
  seed: number,
  { faults, halvings, clients, operations }: RunSubset,
  kind: 'drawn' | 'planned',
): string {
  const hashes = faults.map((name) => formatHalvings(shortHash(name), halvings[name] ?? 0))
  const segments = [
    `hf1${kind === 'planned' ? 'p' : ''}`,
    seed.toString(16),
    hashes.join('-') || 'none',
    ...(clients === undefined ? [] : [`c${formatRanges(clients)}`]),
    ...(operations === undefined ? [] : [`o${operations}`]),
  ]
  return segments.join('.')
}

/** Formats 0, 1, 2, 3 and 7 as `0-3_7`. */
function formatRanges(numbers: readonly number[]): string {
  const isFirst = (number: number): boolean => !numbers.includes(number - 1)
  const ranges = numbers.filter(isFirst).map((from) => {
    let to = from
    while (numbers.includes(to + 1)) to += 1
    return to === from ? String(from) : `${from}-${to}`
  })
  return ranges.join('_')
}

function parseRange(range: string): readonly number[] {
  const [from = 0, to = from] = range.split('-').map(Number)
  return Array.from({ length: Math.min(to - from + 1, CLIENTS_MAX) }, (_, index) => from + index)
}
