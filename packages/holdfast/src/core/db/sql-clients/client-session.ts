/**
 * Keeps a transaction that Holdfast opens through `db` from leaving anything in the application's connection.
 *
 * The library returns the connection to its pool, or a pooler gives it away, as soon as the transaction ends. So the
 * cleanup runs just before COMMIT. A rollback undoes everything by itself, except for advisory locks.
 *
 * Invariants:
 *   client-settings-are-local: A statement that changes a setting beyond the transaction is refused. It could not be
 *     undone, because PostgreSQL does not list the custom settings that the pool's own hook has made.
 *   client-sessions-are-restored: The settings that a routine names get their earlier values, and the temporary tables,
 *     cursors, advisory locks and LISTEN of the transaction end with it.
 */
import { HoldfastError } from '../../base/errors/error.ts'
import { selectSessionRoutines } from '../session-routines.ts'
import { effectsOf } from '../statement-effects.ts'

/** The name of each setting that a routine changes, with its value. The name is empty for any other state. */
export type RoutineSettings = Readonly<Record<string, string | null>>

/** Returns an expression for the `RoutineSettings`, which is null if there are no such routines. */
export function selectRoutineSettings(pattern: string): string {
  return `(
    select json_object_agg(coalesce(name, ''), current_setting(name, true))
    from (${selectSessionRoutines(pattern)}) as changed)`
}

/** Creates the error of `client-settings-are-local`. For a statement of a function of `db`, the configuration is wrong. */
export function sessionSettingError(
  code: 'HF_DB_OUTSIDE_TRANSACTION' | 'HF_CONFIG_INVALID',
): HoldfastError {
  return new HoldfastError(code, {
    detail:
      'a statement changes a setting beyond its transaction, so the next user of the connection would inherit it',
    fix: 'Write `set local`, or `set_config(name, value, true)` with the keyword `true`.',
  })
}

/** What one transaction may have left in its session. */
export class ClientSession {
  /** True if a function of `db` has run first. The values that it has set locally must not become the session's. */
  readonly #isFromFunction: boolean
  #routineSettings: RoutineSettings = {}
  #mayHoldResources = false
  #mayHoldLocks = false

  constructor(isFromFunction: boolean) {
    this.#isFromFunction = isFromFunction
  }

  /** True if the session may have advisory locks, which a rollback would keep. */
  get mayHoldLocks(): boolean {
    return this.#mayHoldLocks
  }

  noteRoutines(settings: RoutineSettings): void {
    this.#routineSettings = settings
    this.#mayHoldResources ||= '' in settings
    this.#mayHoldLocks ||= '' in settings
  }

  /** @throws HF_DB_OUTSIDE_TRANSACTION (effect none), under client-settings-are-local. */
  noteStatement(text: string): void {
    const { setsSession, holdsResource, holdsLock } = effectsOf(text)
    this.#mayHoldResources ||= holdsResource
    this.#mayHoldLocks ||= holdsLock
    if (setsSession) throw sessionSettingError('HF_DB_OUTSIDE_TRANSACTION')
  }

  /** Returns the PL/pgSQL that must run before COMMIT, which is usually empty. */
  cleanup(): string {
    const settings = Object.entries(this.#routineSettings)
      .filter(([name]) => name !== '')
      .map(([name, value]) => this.#restore(name, value))
    return [
      ...(this.#mayHoldResources ? [RELEASE_RESOURCES] : []),
      ...(this.#mayHoldLocks ? [RELEASE_LOCKS] : []),
      ...settings,
    ].join('')
  }

  /** The current value stays until the commit, for deferred triggers. */
  #restore(name: string, before: string | null): string {
    return `
      declare
        latest text := current_setting('${name}', true);
      begin
        if latest is distinct from ${toLiteral(before)} then
          perform set_config('${name}', ${toLiteral(this.#isFromFunction ? null : before)}, false);
          perform set_config('${name}', latest, true);
        end if;
      end;`
  }
}

/** Hexadecimal digits need no quoting, whatever the session's settings are. */
function toLiteral(value: string | null): string {
  if (value === null) return 'null'
  return `convert_from(decode('${Buffer.from(value).toString('hex')}', 'hex'), 'utf8')`
}

const RELEASE_RESOURCES = `
  declare
    item record;
    latest_role text := current_setting('role');
  begin
    for item in select name from pg_cursors where is_holdable and creation_time >= now() loop
      execute format('close %I', item.name);
    end loop;

    -- LISTEN takes effect at the commit, so these are the channels from before the transaction.
    unlisten *;
    for item in select pg_listening_channels() as name loop
      execute format('listen %I', item.name);
    end loop;

    -- Drop what this transaction has created. Its own rows have no positive age.
    for item in
      select created.type, created.identity
      from pg_depend, pg_identify_object(classid, objid, 0) as created
      where refclassid = 'pg_namespace'::regclass and refobjid = pg_my_temp_schema() and age(pg_depend.xmin) <= 0
      order by created.type = 'sequence', objid desc
    loop
      begin
        execute format('drop %s if exists %s cascade', item.type, item.identity);
      exception when insufficient_privilege then
        -- The transaction has switched its role since then.
        perform set_config('role', 'none', true);
        execute format('drop %s if exists %s cascade', item.type, item.identity);
        perform set_config('role', latest_role, true);
      end;
    end loop;
  end;`

/** Each lock must still protect the writes until they commit, so it first becomes a lock of the transaction. */
const RELEASE_LOCKS = `
  declare
    item record;
  begin
    for item in
      select classid::int8 as high, objid::int8 as low, objsubid as keys, mode
      from pg_locks
      where locktype = 'advisory' and pid = pg_backend_pid()
    loop
      execute format(
        'select pg_advisory_xact_lock%s(%s)',
        case item.mode when 'ShareLock' then '_shared' end,
        case item.keys
          when 1 then ((item.high << 32) | item.low)::text
          else concat(item.high::bit(32)::int4, ', ', item.low::bit(32)::int4)
        end);
    end loop;
    perform pg_advisory_unlock_all();
  end;`
