/**
 * The console's SQLite database. Several processes can use one file at the same time.
 */
import { closeSync, openSync } from 'node:fs'
import { DatabaseSync, type SQLInputValue, type StatementSync } from 'node:sqlite'
import { HoldfastError } from 'holdfast/internal'

/** Increase it when the schema changes. */
const VERSION = 1

const SCHEMA = `
create table instance (
  id text primary key, url text not null, release text, services text not null,
  started_at real not null, last_seen_at real not null, is_stopped int not null, cursors text not null);
create table loss (
  id integer primary key, instance_id text not null, buffer text not null, records int not null,
  from_at real not null, to_at real not null);
create table trace (
  trace_id text primary key, name text not null, service text not null, start_at real not null,
  end_at real not null, span_count int not null, error_count int not null, services text not null);
create index trace_start on trace (start_at, trace_id);
create table span (
  id integer primary key, trace_id text not null, service text not null, edge text,
  start_at real not null, is_error int not null, workflow text, search text not null,
  attributes text not null, rest text not null);
create index span_trace on span (trace_id);
create index span_edge on span (edge, is_error, start_at, trace_id) where edge is not null;
create index span_workflow on span (workflow) where workflow is not null;
create table link (trace_id text, linked_id text, primary key (trace_id, linked_id)) without rowid;
create index link_target on link (linked_id);
create table log (
  id integer primary key, at real not null, level int not null, service text not null,
  message text not null, trace_id text, span_id text, fields text not null);
create index log_at on log (at);
create index log_trace on log (trace_id, at) where trace_id is not null;
create table tally (
  step int, series text, at real, count int not null, errors int not null, counters text not null,
  primary key (step, series, at)) without rowid;
create index tally_at on tally (step, at);
create table overdue (objective text, at real, events int not null, primary key (objective, at)) without rowid;
create table entry (
  id integer primary key, key text unique, at real not null, kind text not null, severity text not null,
  service text, message text not null, actor text, trace_id text);
create index entry_at on entry (at);
create table unknown_outcome (
  id integer primary key, at real not null, service text not null, edge text not null, code text,
  attempts int not null, duration real not null, trace_id text not null);
pragma user_version = ${VERSION}`

/** An open database. Statements are cached by their text, so values must be parameters. */
export class Storage {
  readonly #database: DatabaseSync
  readonly #statements = new Map<string, StatementSync>()

  /** Opens or creates a file, or `:memory:`. @throws HF_CONFIG_INVALID (effect none) */
  constructor(file: string) {
    let database: DatabaseSync | undefined
    try {
      // Logs can be confidential. SQLite gives its other files the same permissions.
      if (file !== ':memory:') closeSync(openSync(file, 'a', 0o600))
      this.#database = database = new DatabaseSync(file, { timeout: 2_000 })
      database.exec('pragma journal_mode = wal; pragma synchronous = normal')
      this.transaction(() => this.#createSchema())
    } catch (cause) {
      database?.close()
      throw new HoldfastError('HF_CONFIG_INVALID', {
        detail: `the console cannot use ${file}: ${cause instanceof Error ? cause.message : ''}`,
        fix: 'Check that its folder is writable. To start with empty storage, move the file away.',
        cause,
      })
    }
  }

  all<Row>(sql: string, ...values: SQLInputValue[]): Row[] {
    // The statement determines the row type. The copies have an ordinary prototype.
    return this.#prepare(sql)
      .all(...values)
      .map((row) => ({ ...row }) as Row)
  }

  /** Returns the first column of the first row, if it is a number. */
  number(sql: string, ...values: SQLInputValue[]): number | undefined {
    const [value] = Object.values(this.#prepare(sql).get(...values) ?? {})
    return typeof value === 'number' ? value : undefined
  }

  run(sql: string, ...values: SQLInputValue[]): void {
    this.#prepare(sql).run(...values)
  }

  transaction(work: () => void): void {
    this.#database.exec('begin immediate')
    try {
      work()
      this.#database.exec('commit')
    } finally {
      if (this.#database.isTransaction) this.#database.exec('rollback')
    }
  }

  /** Keeps the latest rows of a table whose `id` increases. */
  keepLatest(table: 'log' | 'loss' | 'unknown_outcome', rowsMax: number): void {
    this.run(`delete from ${table} where id <= (select max(id) from ${table}) - ?`, rowsMax)
  }

  close(): void {
    this.#database.close()
  }

  #createSchema(): void {
    if (this.number('pragma user_version') === VERSION) return
    if (this.number('select count(*) from sqlite_schema') !== 0)
      throw new Error('another version or another program has written it')
    this.#database.exec(SCHEMA)
  }

  #prepare(sql: string): StatementSync {
    return this.#statements.getOrInsertComputed(sql, () => this.#database.prepare(sql))
  }
}
