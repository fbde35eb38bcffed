/**
 * The table of operator overrides (ADR 0097).
 */

/** Creates the table. */
export const OVERRIDE_TABLES = `
create table hf.override (
  id        uuid primary key,
  target    text not null,
  tenant    text not null,
  caller    text not null,
  limits    jsonb not null,
  actor     text not null,
  reason    text not null,
  starts_at timestamptz not null,
  ends_at   timestamptz not null
);
comment on table  hf.override         is 'Temporary restrictions by operators. The latest row with a target, tenant and caller on any shard applies';
comment on column hf.override.ends_at is 'Equal to starts_at in a row that clears an override';
`
