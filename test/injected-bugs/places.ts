/**
 * Where each injected bug is, in the terms of a failure report.
 *
 * A bug in Holdfast is in no handler. Its place is the edge or the operation whose guarantee it breaks.
 */

/** Patterns for the operations, edges and source lines that an explanation names. */
interface Place {
  /** The explanation is right if it names one of these. */
  readonly bug: RegExp
  /** The other end of an edge, or the operation that stores the bug's damage. Naming it is neither right nor wrong. */
  readonly affected?: RegExp
}

const IMPORT_JOB = { bug: /^imports#load$|^imports\/system\.ts:/, affected: /^imports$/ }
const CHECKOUT_RUN = { bug: /^shop:checkout\b|^checkout\/|^shop>partner/, affected: /^partner\./ }
const TILL_EVENTS = { bug: /^till>audit$|^audit<till\.deposited$/ }
const TILL_COMMANDS = { bug: /^till\.|^client>till\b/ }
const TRIP_EDGES = { bug: /^(?:client>trips|trips>(?:purse|seats))\b/ }

const PLACES: Readonly<Record<string, Place>> = {
  'lost-update': { bug: /^bank\.transfer$/ },
  'no-idempotency': { bug: /^payments>provider$/, affected: /^payments\.(?:authorize|void)$/ },
  'unknown-charge-declined': { bug: /^payments\.capture$/, affected: /^payments>provider/ },
  'forgotten-hold': { bug: /^payments\.void$|^checkout\/authorize$/ },
  'expired-reservation-paid': { bug: /^inventory\.confirm$/, affected: /^payments>provider$/ },
  'missing-compensation': {
    bug: /^inventory\.release$|^checkout\/reserve$/,
    affected: /^inventory[:.<]expir/,
  },
  // The subscription and the leader share the broken statement.
  'poison-message': { bug: /^ledger<|^ledger\.leader:statement$/ },
  'cross-bucket-write': { bug: /^cart\.remove$/ },
  'order-by-wall-clock': { bug: /^\w+\.write$/ },
  'reply-before-parent': { bug: /^\w+<\w+\.written$/, affected: /^\w+>\w+$/ },
  'one-edit-wins': { bug: /^chat\/edits\.ts:/ },
  'no-timeout': { bug: /^orders>payments$/ },
  'pool-leak': { bug: /^orders$/ },
  'lease-without-fencing': { bug: /^vault\.write$/ },
  'lease-row-deleted': { bug: /^locks\.release$/, affected: /^vault\.write$/ },
  'reshard-loss': { bug: /^old\.seal$/, affected: /^old\.add$/ },
  'reshard-without-inbox': { bug: /^young\.open$/, affected: /^young\.add$/ },
  'last-write-by-wall-clock': { bug: /^(?:east|west)\.write$/ },
  'retry-storm': { bug: /^front>back/ },
  'stale-cache': { bug: /^shop>prices/ },
  'double-compensation': { bug: /^trips>purse$/, affected: /^purse\.refund$|^trips\.book$/ },
  'unknown-as-failure': { bug: /^trips\.book$/, affected: /^trips>seats/ },
  'dual-write': TILL_EVENTS,
  'delete-before-send': TILL_EVENTS,
  'ack-before-commit': TILL_EVENTS,
  'failed-key-not-blocked': TILL_EVENTS,
  'relay-never-polls': TILL_EVENTS,
  'consumer-without-inbox': TILL_EVENTS,
  'dead-letter-on-first-failure': TILL_EVENTS,
  'timeout-as-ack': TILL_EVENTS,
  'response-not-stored': TILL_COMMANDS,
  'fingerprint-not-checked': TILL_COMMANDS,
  'refusal-commits-writes': { bug: /^till\.withdraw$/ },
  'command-without-inbox': TILL_COMMANDS,
  'claim-commits-first': TILL_COMMANDS,
  'unknown-commit-as-success': {
    bug: new RegExp(`${TILL_COMMANDS.bug.source}|${TILL_EVENTS.bug.source}`),
  },
  'permit-leak': TRIP_EDGES,
  'deadline-not-propagated': TRIP_EDGES,
  'retry-after-ignored': { bug: /^front>back/ },
  'key-not-claimed': TRIP_EDGES,
  'check-then-act': { bug: /^kiosk\.join$/ },
  'insert-where-not-exists': { bug: /^kiosk\.join$/ },
  oversold: { bug: /^kiosk\.buy$/ },
  'rounded-shares': { bug: /^kiosk\.buy$/ },
  'pagination-by-timestamp': { bug: /^kiosk\.page$/ },
  'duplicate-event-counted': { bug: /^books<kiosk\.sold$/ },
  'notify-before-commit': { bug: /^kiosk\.join$/, affected: /^kiosk>books$/ },
  'wrong-ordering-key': { bug: /^kiosk>books$/, affected: /^books<kiosk\.priced$/ },
  'timeout-as-failure': { bug: /^checkout\/shop\.ts:/, affected: /^shop$/ },
  'timestamp-in-key': { bug: /^shop>provider$/, affected: /^provider$/ },
  'job-taken-twice': { bug: /^payouts\/worker\.ts:/, affected: /^payouts$/ },
  'key-not-propagated': { bug: /^shop>points$/, affected: /^shop\.buy$|^points\.award$/ },
  'cross-service-event-order': { bug: /^parcels<till\.paid$/ },
  'lost-update-after-insert': { bug: /^redeem\/shop\.ts:/, affected: /^shop$/ },
  'paused-leader': { bug: /^reports\/reporter\.ts:/, affected: /^reports$/ },
  'write-skew': { bug: /^rota\/rota\.ts:/, affected: /^rota$/ },
  'cursor-skips-rows': { bug: /^feed\/feed\.ts:/, affected: /^feed$/ },
  'lock-order-deadlock': { bug: /^transfers\/bank\.ts:/, affected: /^bank$/ },
  'checkpoint-after-commit': IMPORT_JOB,
  'write-before-completion': IMPORT_JOB,
  'job-without-fencing': IMPORT_JOB,
  'unstable-step-key': CHECKOUT_RUN,
  'unfenced-cancel': CHECKOUT_RUN,
  'journal-after-commit': CHECKOUT_RUN,
  'compensation-after-call': CHECKOUT_RUN,
  'in-memory-counter': { bug: /^office\.buy$/ },
}

/** `damage` names only where the bug's effect was stored, and `wrong` names an innocent operation. */
export type Verdict = 'right' | 'damage' | 'silent' | 'wrong'

/** Judges the places that the explanation of a bug names. */
export function judgeExplanation(name: string, named: readonly string[]): Verdict {
  const place = PLACES[name]
  if (place === undefined) throw new Error(`add the place of '${name}' to places.ts`)
  const isInnocent = (each: string): boolean =>
    !/\.[jt]s:\d+$/.test(each) && !place.bug.test(each) && place.affected?.test(each) !== true
  if (named.some(isInnocent)) return 'wrong'
  if (named.some((each) => place.bug.test(each))) return 'right'
  return named.length === 0 ? 'silent' : 'damage'
}
