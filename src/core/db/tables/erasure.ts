/**
 * The function behind `../erasure-fence.ts` (ADR 0147).
 */

/** A migration, which must not change once it is released. The function's SQLSTATE is that of a lost lease. */
export const ERASURE_FENCE: string = `
-- Returns true, so that it can be a condition of a statement that adds work. An erasure of the tenant waits for the
-- lock, and then finds that work. The attempt may belong to another database, so a missing row means nothing.
create function hf.assert_not_erased(job_name text, job_tenant text, job_id uuid) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
declare
  is_erased boolean;
begin
  if to_regclass('hf.job') is not null then
    select context -> 'isErased' is not null into is_erased
    from hf.job
    where (name, tenant, id) = (job_name, job_tenant, job_id)
    for key share;
  end if;
  if is_erased then
    raise exception 'this job or run was erased, so it cannot store anything' using errcode = 'HF0J1';
  end if;
  return true;
end $$;
`
