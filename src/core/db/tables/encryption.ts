/**
 * The triggers with which an encrypted database refuses the processes that have no key, including those of version 0.4
 * and the function `hf.enqueue`. A worker with keys creates them, so a database without encryption pays nothing.
 *
 * Invariant:
 *   keyless-processes-store-nothing: While the triggers exist, no new work, event or response is stored unencrypted,
 *     and a worker without keys claims no job.
 */
import { ENCRYPTED_VERSION, isCiphertextSql, KEYED_OWNER } from '../../encryption/ciphertext.ts'

/** The SQLSTATE with which the triggers refuse a process. */
export const KEYLESS_SQLSTATE = 'HF0E1'

/** The SQLSTATE of a filter that compares an encrypted input. */
export const UNSEARCHABLE_SQLSTATE = 'HF0E2'

/** A migration, which must not change once it is released. */
export const ENCRYPTION_FUNCTIONS: string = `
create function hf.refuse_unencrypted() returns trigger language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  raise exception 'this database is encrypted, and refuses a process or an SQL statement that has no key'
    using errcode = '${KEYLESS_SQLSTATE}',
      hint = 'Set HOLDFAST_ENCRYPTION_KEYS. To accept unencrypted values, add "none" to the keys of the workers.';
end $$;

-- Creates or drops the triggers. It locks a table only if that has to change. The role of a worker may not own it.
create function hf.require_encryption(is_required boolean) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  rule record;
begin
  -- Workers that start together take turns.
  perform pg_advisory_xact_lock('hf.inbox'::regclass::oid::int, hashtext('encryption'));
  for rule in
    select *
    from (values
      -- A schedule from before the encryption keeps copying its input to its jobs.
      (to_regclass('hf.job'), 'unencrypted', 'insert',
        $when$ not ${isCiphertextSql('new.input::text')} and new.context->'slotMs' is null $when$),
      (to_regclass('hf.job'), 'keyless_claim', 'update of owner',
        $when$ old.owner is null and strpos(new.owner, '${KEYED_OWNER}') = 0 $when$),
      -- An attempt that began before the encryption may still end.
      (to_regclass('hf.job'), 'unencrypted_result', 'update of result',
        $when$ strpos(old.owner, '${KEYED_OWNER}') > 0 and not ${isCiphertextSql('new.result::text')} $when$),
      (to_regclass('hf.job'), 'unencrypted_proposal', 'update of context',
        $when$ old.context->'proposal' is null and not ${isCiphertextSql(`new.context->'proposal'->>'result'`)} $when$),
      (to_regclass('hf.job_schedule'), 'unencrypted', 'insert',
        $when$ not ${isCiphertextSql('new.input::text')} $when$),
      (to_regclass('hf.workflow_event'), 'unencrypted', 'insert',
        $when$ not ${isCiphertextSql('new.payload')} $when$),
      (to_regclass('hf.outbox'), 'unencrypted', 'insert',
        $when$ coalesce((new.headers->>'version')::int, 1) <= ${ENCRYPTED_VERSION} $when$),
      -- Only a response has a status.
      (to_regclass('hf.inbox'), 'unencrypted', 'insert',
        $when$ new.status is not null and new.response <> '' and strpos(new.response, '"encrypted"') = 0 $when$)
    ) as rules(target, name, event, condition)
    where target is not null
      and is_required <> exists (select from pg_trigger where tgrelid = target and tgname = name)
  loop
    if is_required then
      execute format('create trigger %I before %s on %s for each row when (%s) execute function %s()',
        rule.name, rule.event, rule.target, rule.condition, 'hf.refuse_unencrypted'::regproc);
    else
      execute format('drop trigger %I on %s', rule.name, rule.target);
    end if;
  end loop;
end $$;

-- Returns the input that a filter compares. Passing over an encrypted one would cancel or erase too little.
create function hf.searchable(input text) returns text language plpgsql stable
set search_path = pg_catalog, pg_temp as $$
begin
  if ${isCiphertextSql('input')} then
    raise exception 'the filter "input" cannot compare encrypted inputs. Select by ID, key or unique key'
      using errcode = '${UNSEARCHABLE_SQLSTATE}';
  end if;
  return input;
end $$;
`
