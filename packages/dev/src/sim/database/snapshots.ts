/**
 * What transactions of REPEATABLE READ see, kept while others have the engine.
 *
 * Intuition: PostgreSQL keeps old rows for as long as anybody may look at them, and a transaction can begin with
 * a snapshot that another one has exported. The other one may be itself, a moment ago: what it saw is written
 * as an export of the very transaction that is about to begin, which then sees the past, and is refused with
 * 40001 where it wants to change what others have changed since.
 *
 * Invariants:
 *   P1. Nothing that a transaction may still look at is cleaned away: a transaction that is older than all of
 *       their snapshots, and has done nothing, stays open as long as one of them does (the pin).
 *   P2. What was under way when a snapshot was taken is not in it, whatever became of it.
 *
 * Source: ExportSnapshot and ImportSnapshot in PostgreSQL's snapmgr.c.
 */
import type { Run } from './execute.ts'
import type { Turn } from './transaction-state.ts'

/** The name of a snapshot is made of digits, A to F and dashes. */
const NAME = '0-0'
const PIN = 'hf_pin'

/** Keeps snapshots on one engine. */
export class Snapshots {
  readonly #run: Run
  readonly #holders = new Set<Turn>()
  #isPinned = false
  #folder: string | undefined

  constructor(run: Run) {
    this.#run = run
  }

  /** From now on its snapshot can be kept. To be called before it begins, when no transaction is open. */
  hold(turn: Turn): void {
    this.#holders.add(turn)
    if (this.#isPinned) return
    this.#script('begin')
    this.#ask('select pg_current_xact_id()')
    this.#script(`prepare transaction '${PIN}'`)
    this.#isPinned = true
  }

  /** True if something older than whatever begins now keeps PostgreSQL from cleaning up. */
  get isPinned(): boolean {
    return this.#isPinned
  }

  /** Its transaction is over. */
  release(turn: Turn): void {
    this.#holders.delete(turn)
  }

  /** True if PostgreSQL keeps old rows for nobody. */
  get isLeft(): boolean {
    return this.#isPinned && this.#holders.size === 0
  }

  /** Lets PostgreSQL clean up behind those who are gone. To be called when no transaction is open. */
  clearUp(): void {
    if (!this.isLeft) return
    this.#script(`rollback prepared '${PIN}'`)
    this.#isPinned = false
  }

  /** The database is another one, without a pin. */
  forget(): void {
    this.#holders.clear()
    this.#isPinned = false
  }

  /** What the open transaction sees. */
  taken(): string {
    return this.#ask('select pg_current_snapshot()::text as seen')
  }

  /**
   * Writes a snapshot down for the transaction that begins next. To be called immediately before.
   * What was older than all that is under way now had been kept, and was undone: nothing of it can be seen.
   */
  write(snapshot: string): void {
    const [xmin = '', xmax = '', underWay = ''] = snapshot.split(':')
    const xids = underWay.split(',').filter((xid) => xid !== '')
    // `sof`: parts of transactions are looked up, not listed.
    const lines = [`xmax:${xmax}`, `xcnt:${xids.length}`]
    lines.push(...xids.map((xid) => `xip:${xid}`), 'sof:1', 'rec:0')
    this.#folder ??= this.#ask(`select current_setting('data_directory') as folder`)
    this.#script(`
      copy (
        select line from unnest(
          (select array['vxid:' || place[1] || '/' || place[2]::int + 1]
           from (select string_to_array(virtualtransaction, '/') from pg_locks
                 where pid = pg_backend_pid() and locktype = 'virtualxid') as mine (place))
          || (select array['pid:0', 'dbid:' || oid, 'iso:2', 'ro:0'] from pg_database where datname = current_database())
          || ('xmin:' || greatest('${xmin}'::xid8, pg_snapshot_xmin(pg_current_snapshot())))
          || '{${lines.join()}}'::text[]
        ) with ordinality as file (line, number) order by number
      ) to '${this.#folder}/pg_snapshots/${NAME}'`)
  }

  /** Gives the open transaction, which has not read anything, what was written down. */
  read(): void {
    this.#script(`set transaction snapshot '${NAME}'`)
  }

  #script(text: string): void {
    this.#run({ text, params: undefined })
  }

  #ask(text: string): string {
    const [row = {}] = this.#run({ text, params: [] }).rows
    return String(Object.values(row)[0])
  }
}
