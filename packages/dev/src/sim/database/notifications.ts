/**
 * LISTEN and NOTIFY between the sessions of one server.
 *
 * PostgreSQL cannot prepare a transaction that has sent a notification, so such a transaction could
 * not be interleaved with others. `pg_notify` is therefore replaced by a function that only reports
 * its arguments, and they are kept here until the transaction ends. A NOTIFY statement inside a
 * function cannot be replaced. The backend receives those itself, because it runs every LISTEN.
 *
 * Invariants:
 *   notifications-take-effect-at-commit: Notifications, LISTEN and UNLISTEN take effect at commit, even if the sender
 *     never learns of it. A rollback discards them, also to a savepoint.
 *   notifications-follow-commit-order: A session receives notifications in the order of their commits, and equal ones
 *     of one transaction only once.
 *   ended-session-receives-nothing: A session that has ended receives nothing. Nothing is kept for later.
 */
import type { Scheduler } from '../kernel/scheduler.ts'
import type { Notification, Query, Subscription, WireResult } from './postgres.ts'
import type { Session } from './session.ts'
import { classifyStatement } from './classify-statement.ts'
import { findWireRequest } from './wire-session.ts'

/** Replaces `pg_notify`. The parser of PostgreSQL's responses recognizes the SQLSTATE. */
export const REPLACE_NOTIFY_SQL = `
  alter function pg_catalog.pg_notify(text, text) rename to pg_notify_aloud;
  create function pg_catalog.pg_notify(text, text) returns void language plpgsql stable as $$ begin
    if octet_length($2) >= 8000 then
      raise exception 'payload string too long' using errcode = '22023';
    elsif coalesce($1, '') = '' then
      raise exception 'channel name cannot be empty' using errcode = '22023';
    end if;
    raise info using errcode = 'HFNOT', message = $1, detail = coalesce($2, '');
  end $$`

const SAVEPOINT = /^\s*savepoint\s+"?([^\s;"]+)/i
const ROLLBACK_TO = /\bto\s+(?:savepoint\s+)?"?([^\s;"]+)/i

type Action =
  | Subscription
  | { readonly kind: 'notify'; readonly notification: Notification }
  | { readonly kind: 'savepoint'; readonly name: string }

interface Listener {
  readonly channels: Set<string>
  readonly inFlight: Notification[]
}

/** The subscriptions and uncommitted notifications of one server. */
export class Notifications {
  readonly #scheduler: Scheduler
  readonly #server: string
  readonly #latencyUs: number
  readonly #listeners = new Map<Session, Listener>()
  readonly #uncommitted = new WeakMap<Session, Action[]>()

  constructor(scheduler: Scheduler, server: string, latencyUs: number) {
    this.#scheduler = scheduler
    this.#server = server
    this.#latencyUs = latencyUs
  }

  /** Records a statement of a program. `result` is `undefined` if it failed. */
  onStatement(session: Session, query: Query, result: WireResult | undefined): void {
    const actions = this.#uncommitted.get(session) ?? []
    if (result !== undefined) record(actions, query, result)
    if (session.transaction.state !== 'none') return void this.#uncommitted.set(session, actions)
    this.#uncommitted.delete(session)
    if (result === undefined || result.tag === 'ROLLBACK') return
    const sent = new Map<string, Notification>()
    for (const action of actions) {
      if (action.kind === 'notify')
        sent.set(JSON.stringify(action.notification), action.notification)
      else if (action.kind !== 'savepoint') this.#subscribe(session, action)
    }
    for (const notification of sent.values()) this.publish(notification)
  }

  /** Sends a committed notification to the sessions that listen on its channel. */
  publish(notification: Notification): void {
    for (const session of this.#listeners.keys()) this.deliver(session, notification)
  }

  /** Sends a committed notification to one session, if it listens on its channel. */
  deliver(session: Session, notification: Notification): void {
    const { channels, inFlight = [] } = this.#listeners.get(session) ?? {}
    if (channels?.has(notification.channel) !== true) return
    inFlight.push(notification)
    // Events of the same instant run in a seeded order, so each takes the oldest one
    // (notifications-follow-commit-order).
    const run = (): void => {
      const oldest = inFlight.shift()
      if (oldest !== undefined) session.onNotification?.(oldest)
    }
    const label = `notification ${this.#server} ${notification.channel}`
    this.#scheduler.at({ afterUs: this.#latencyUs, actor: session.client, label, run })
  }

  /** Ends the subscriptions of a session (ended-session-receives-nothing). */
  end(session: Session): void {
    this.#listeners.get(session)?.inFlight.splice(0)
    this.#listeners.delete(session)
  }

  #subscribe(session: Session, subscription: Subscription): void {
    const listener = this.#listeners.getOrInsertComputed(session, () => ({
      channels: new Set(),
      inFlight: [],
    }))
    if (subscription.kind === 'unlistenAll') listener.channels.clear()
    else if (subscription.kind === 'listen') listener.channels.add(subscription.channel)
    else listener.channels.delete(subscription.channel)
  }
}

function record(actions: Action[], query: Query, { notifications = [] }: WireResult): void {
  const { rollsBackToSavepoint, summary } = classifyStatement(query.text)
  const subscription = findWireRequest(query)?.subscription
  if (subscription !== undefined) actions.push(subscription)
  for (const notification of notifications) actions.push({ kind: 'notify', notification })
  const created = SAVEPOINT.exec(summary)?.[1]
  if (created !== undefined) actions.push({ kind: 'savepoint', name: created.toLowerCase() })
  if (!rollsBackToSavepoint) return
  const name = ROLLBACK_TO.exec(query.text)?.[1]?.toLowerCase()
  actions.length =
    actions.findLastIndex((each) => each.kind === 'savepoint' && each.name === name) + 1
}
