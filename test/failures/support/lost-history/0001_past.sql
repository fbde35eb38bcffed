create table balance (account text primary key, cents int not null);
insert into balance select 'a' || n, 70 from generate_series(0, 2) as n;

-- The release without a stream does not have these tables.
do $$ begin
  if to_regclass('hf.stream') is null then return; end if;
  insert into hf.stream (stream, tenant, stream_id, version) select 'account', '', account, cents from balance;
  insert into hf.stream_event (stream, tenant, stream_id, version, id, type, payload_version, payload_bytes, payload, recorded_at)
  select 'account', '', account, n, account || '-' || n, 'deposited', 1, 26,
    jsonb_build_object('account', account, 'cents', 1), '2024-01-01T00:00:00Z'
  from balance, generate_series(1, cents) as n;
end $$;
