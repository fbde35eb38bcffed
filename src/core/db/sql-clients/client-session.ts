/**
 * Keeps a transaction that Holdfast opens through `db` from leaving anything in the application's connection.
 *
 * The library returns the connection to its pool, or a pooler gives it away, as soon as the transaction ends. So the
 * cleanup runs just before COMMIT. A rollback undoes everything by itself, except for advisory locks.
 *
 * Invariants:
 *   client-settings-are-local: A statement that changes a setting beyond the transaction is refused. It could not be
 *     undone, because PostgreSQL does not list the custom settings that the pool's own hook has made. RESET ROLE
 *     passes if the transaction has begun without a role, because it then changes nothing that lasts.
 *   client-sessions-are-restored: The settings that a routine names get their earlier values, and the temporary tables,
 *     cursors, advisory locks and LISTEN of the transaction end with it.
 */
import { HoldfastError } from '../../base/errors/error.ts'
import { OTHER_STATE, type RoutineSettings } from '../session-routines.ts'
import { effectsOf, type SessionCommand } from '../statement-effects.ts'
import { DECLARE } from './commit-guard.ts'

const FIXES: Readonly<Record<SessionCommand | 'reset role', string>> = {
  set: 'Write `set local`.',
  reset: 'Write `set local NAME to default` for each setting.',
  'reset role': 'Write `set local role to default`.',
  set_config:
    'Pass `true` as the last argument, directly or as a boolean parameter, or write `set local`.',
}

/**
 * Returns the error of `client-settings-are-local`, if the statement deserves it. For a statement of a function of
 * `db`, the configuration is wrong.
 *
 * @param values - The parameters. Only a boolean counts, because postgres.js sends the text 'true' as false.
 * @param mayHaveRole - False if the session is known to have no role.
 */
export function findSessionSettingError(
  code: 'HF_DB_OUTSIDE_TRANSACTION' | 'HF_CONFIG_INVALID',
  text: string,
  values: unknown,
  mayHaveRole: boolean,
): HoldfastError | undefined {
  const { sessionCommand, resetsRole, localFlags } = effectsOf(text)
  let command: keyof typeof FIXES | undefined = sessionCommand
  if (resetsRole && mayHaveRole) command ??= 'reset role'
  if (localFlags.length > 0 && !areTrue(values, localFlags)) command ??= 'set_config'
  if (command === undefined) return undefined
  return new HoldfastError(code, {
    detail:
      `this \`${command}\` can change a setting beyond its transaction, ` +
      'so the next user of the connection would inherit it',
    fix: FIXES[command],
  })
}

function areTrue(values: unknown, indexes: readonly number[]): boolean {
  // Prisma keeps the parameters as JSON.
  const list: unknown = typeof values === 'string' ? JSON.parse(values) : values
  return Array.isArray(list) && indexes.every((index) => list[index] === true)
}

/** Receives each error of `client-settings-are-local`, which most libraries replace with their own. */
export interface RefusalListener {
  noteRefusal(error: HoldfastError): void
}

/** What one transaction may have left in its session. */
export class ClientSession {
  /** True if a function of `db` has run first. The values that it has set locally must not become the session's. */
  readonly #isFromFunction: boolean
  readonly #listener: RefusalListener
  #routineSettings: RoutineSettings = null
  #cleanup = ''
  #mayHoldResources = false
  #mayHoldLocks = false
  #mayHaveRole = true

  constructor(isFromFunction: boolean, listener: RefusalListener) {
    this.#listener = listener
    this.#isFromFunction = isFromFunction
  }

  /** True if the session may have advisory locks, which a rollback would keep. */
  get mayHoldLocks(): boolean {
    return this.#mayHoldLocks
  }

  /** Takes the role with which the transaction has begun. A function of `db` may have set it locally. */
  noteRole(role: string): void {
    this.#mayHaveRole = role !== 'none'
  }

  noteRoutines(settings: NonNullable<RoutineSettings>): void {
    this.#routineSettings = settings
    this.#mayHoldResources ||= OTHER_STATE in settings
    this.#mayHoldLocks ||= OTHER_STATE in settings
  }

  /** @throws HF_DB_OUTSIDE_TRANSACTION (effect none), under client-settings-are-local. */
  noteStatement(text: string, values: unknown): void {
    // The guard's cursor is always closed, so it needs no cleanup.
    if (text === DECLARE) return
    // The cleanup passes the gate too, and must change settings of the session.
    if (this.#cleanup !== '' && text.includes(this.#cleanup)) return
    const { holdsResource, holdsLock } = effectsOf(text)
    this.#mayHoldResources ||= holdsResource
    this.#mayHoldLocks ||= holdsLock
    const error = findSessionSettingError(
      'HF_DB_OUTSIDE_TRANSACTION',
      text,
      values,
      this.#mayHaveRole,
    )
    if (error === undefined) return
    this.#listener.noteRefusal(error)
    throw error
  }

  /** Returns the PL/pgSQL that must run before COMMIT, which is usually empty. */
  cleanup(): string {
    const settings = Object.entries(this.#routineSettings ?? {})
      .filter(([name]) => name !== OTHER_STATE)
      .map(([name, value]) => this.#restore(name, value))
    this.#cleanup = [
      ...(this.#mayHoldResources ? [RELEASE_RESOURCES] : []),
      ...(this.#mayHoldLocks ? [RELEASE_LOCKS] : []),
      ...settings,
    ].join('')
    return this.#cleanup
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
