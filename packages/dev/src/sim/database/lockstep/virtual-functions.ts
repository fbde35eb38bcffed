/**
 * Gives a private server virtual time and seeded randomness, by replacing its built-in functions.
 *
 * The functions read a file that the simulator writes before a backend runs. A setting would not do,
 * because it cannot be changed while its statement waits for a lock, or in an aborted transaction.
 */
import { rewriteSql } from '../rewrite-sql.ts'

/** The file in the data directory. */
export const CLOCK_FILE = 'holdfast_clock'

/** What the running statement sees. Times are in microseconds since the Unix epoch. */
export interface Moment {
  readonly transactionUs: number
  readonly statementUs: number
  readonly clockUs: number
  /** Differs between statements, so that their UUIDs differ even if a session calls `setseed`. */
  readonly entropy: number
}

const FIELDS = ['transactionUs', 'statementUs', 'clockUs', 'entropy'] as const
const FIELD_CHARS = 20

/** Returns the contents of `CLOCK_FILE`. */
export function formatMoment(moment: Moment): string {
  return FIELDS.map((field) => String(Math.round(moment[field])).padStart(FIELD_CHARS)).join('')
}

const read = (field: keyof Moment): string =>
  `holdfast_read('${CLOCK_FILE}', ${FIELDS.indexOf(field) * FIELD_CHARS}, ${FIELD_CHARS})`

const time = (field: keyof Moment): string =>
  `timestamptz 'epoch' + ${read(field)}::int8 * interval '1 microsecond'`

const RANDOM_HEX = `md5(${read('entropy')} || random()::text)`

const uuidv7 = (at: string): string =>
  `(lpad(to_hex((extract(epoch from ${at}) * 1000)::int8), 12, '0') || '7'
    || substr(replace(gen_random_uuid()::text, '-', ''), 14))::uuid`

const shuffled = (limit: string): string =>
  `select array(select each from unnest($1) as each order by random() ${limit})`

/** The functions that are replaced if the server has them: signature, result and body. */
const REPLACED: readonly (readonly [string, string, string])[] = [
  ['now()', 'timestamptz stable', `return ${time('transactionUs')}`],
  ['transaction_timestamp()', 'timestamptz stable', 'return now()'],
  ['statement_timestamp()', 'timestamptz stable', `return ${time('statementUs')}`],
  ['clock_timestamp()', 'timestamptz', `return ${time('clockUs')}`],
  ['timeofday()', 'text', `return to_char(clock_timestamp(), 'Dy Mon DD HH24:MI:SS.US YYYY TZ')`],
  ['age(timestamptz)', 'interval stable', 'return age(now()::date::timestamptz, $1)'],
  ['age(timestamp)', 'interval stable', 'return age(now()::date::timestamp, $1)'],
  ['pg_postmaster_start_time()', 'timestamptz stable', `return timestamptz '2000-01-01Z'`],
  [
    'pg_control_system()',
    'table (pg_control_version int, catalog_version_no int, system_identifier int8, pg_control_last_modified timestamptz)',
    'begin atomic select 1, 1, 7000000000000000001, pg_postmaster_start_time(); end',
  ],
  [
    'gen_random_uuid()',
    'uuid',
    `return overlay(overlay(${RANDOM_HEX} placing '4' from 13) placing '8' from 17)::uuid`,
  ],
  ['uuidv4()', 'uuid', 'return gen_random_uuid()'],
  ['uuidv7()', 'uuid', `return ${uuidv7('clock_timestamp()')}`],
  ['uuidv7(shift interval)', 'uuid', `return ${uuidv7('clock_timestamp() + $1')}`],
  ['array_shuffle(anyarray)', 'anyarray strict', `as '${shuffled('')}'`],
  ['array_sample(anyarray, int)', 'anyarray strict', `as '${shuffled('limit $2')}'`],
  ['pg_sleep(float8)', 'void', 'return holdfast_sleep($1)'],
  ['pg_sleep_for(interval)', 'void', 'return pg_sleep(extract(epoch from $1))'],
  ['pg_sleep_until(timestamptz)', 'void', 'return pg_sleep_for($1 - clock_timestamp())'],
]

/** The keywords that read the clock. Each becomes a function, so that its column keeps its name. */
const KEYWORDS: Readonly<Record<string, string>> = {
  current_timestamp: 'timestamptz',
  localtimestamp: 'timestamp',
  current_time: 'timetz',
  localtime: 'time',
  current_date: 'date',
}

// The simulator learns of a sleep from the log, and interrupts it when the virtual time has passed.
const SLEEP_SQL = `
  create function holdfast_wait(float8) returns void language internal as 'pg_sleep';
  create function holdfast_sleep(seconds float8) returns void language plpgsql strict as $$
  declare wake_at timestamptz := clock_timestamp() + seconds * interval '1 second';
  begin
    if seconds <= 0 then return; end if;
    raise log 'holdfast sleeps for %', seconds;
    perform holdfast_wait(1e6);
  exception when query_canceled then
    if clock_timestamp() < wake_at then raise; end if;
  end $$`

const replace = ([signature, result, body]: (typeof REPLACED)[number]): string => `
  do $do$ begin
    if to_regprocedure('${signature.replace('shift ', '')}') is null then return; end if;
    alter function ${signature} rename to ${signature.replace(/^(\w+).*/, 'real_$1')};
    create function ${signature} returns ${result} language sql ${body};
  end $do$`

const createKeyword = ([name, type]: readonly [string, string]): string => `
  create function "${name}"() returns ${type} stable language sql return now()::${type};
  create function "${name}"(int) returns ${type} stable language sql
    return to_timestamp(round(extract(epoch from now()), $1))::${type}`

const SALT_CHARS = `translate(encode(decode(${RANDOM_HEX}, 'hex'), 'base64'), '+', '.')`

/** The random functions of pgcrypto and uuid-ossp, which are replaced when their extension is created. */
const IN_EXTENSIONS: Readonly<Record<string, string>> = {
  gen_random_uuid: 'pg_catalog.gen_random_uuid()',
  uuid_generate_v1: 'pg_catalog.gen_random_uuid()',
  uuid_generate_v1mc: 'pg_catalog.gen_random_uuid()',
  uuid_generate_v4: 'pg_catalog.gen_random_uuid()',
  gen_random_bytes: `(select substr(decode(string_agg(${RANDOM_HEX}, ''), 'hex'), 1, $1) from generate_series(0, $1 / 16))`,
  // The lowest cost, because the time of a statement is not simulated.
  gen_salt: `case $1 when 'bf' then '$2a$04$' || left(${SALT_CHARS}, 21) || '.'
    when 'md5' then '$1$' || left(${SALT_CHARS}, 8) else left(${SALT_CHARS}, 2) end`,
}

const EXTENSIONS_SQL = `
  create function holdfast_on_extension() returns event_trigger language plpgsql security definer as $do$
  declare each record;
  begin
    if exists (select from pg_extension where extname in ('dblink', 'postgres_fdw')) then
      raise feature_not_supported using message = 'a simulation cannot use dblink or postgres_fdw, '
        'because they would connect to a real server. Leave the extension out of the simulated schema';
    end if;
    for each in select oid::regprocedure as signature, prorettype::regtype as result, value as body
      from pg_proc join json_each_text($json$${JSON.stringify(IN_EXTENSIONS)}$json$) on key = proname
      where probin ~ 'pgcrypto|uuid-ossp' order by oid
    loop
      execute format('create or replace function %s returns %s language sql strict return %s',
        each.signature, each.result, each.body);
    end loop;
  end $do$;
  create event trigger holdfast_on_extension on ddl_command_end when tag in ('CREATE EXTENSION')
    execute function holdfast_on_extension()`

/** Run it before the migrations, because defaults and views refer to functions by their OIDs. */
export const VIRTUAL_FUNCTIONS_SQL: string = [
  'set local search_path = pg_catalog',
  `create function holdfast_read(text, int8, int8) returns text stable language internal as 'pg_read_file_off_len'`,
  SLEEP_SQL,
  ...REPLACED.map(replace),
  ...Object.entries(KEYWORDS).map(createKeyword),
  EXTENSIONS_SQL,
].join(';\n')

const HAS_KEYWORD = new RegExp(`\\b(?:${Object.keys(KEYWORDS).join('|')})\\b`, 'i')

/** Replaces keywords such as CURRENT_TIMESTAMP with calls. */
export function withVirtualKeywords(script: string): string {
  if (!HAS_KEYWORD.test(script)) return script
  return rewriteSql(script, (tokens, index) => {
    const [before, word = '', after] = [-1, 0, 1].map((each) => tokens[index + each]?.toLowerCase())
    if (!Object.hasOwn(KEYWORDS, word) || before === '.' || before === 'as') return undefined
    return `"${word}"${after === '(' ? '' : '()'}`
  })
}

/** Matches what reads the real clock or real randomness, and cannot be replaced. */
const UNCONTROLLED =
  /'(?:now|today|tomorrow|yesterday)'\s*::\s*(?:timestamp|date|time)|\b(?:timestamp(?:tz)?|date|time(?: zone)?)\s+'(?:now|today|tomorrow|yesterday)'|\bpgp_(?:sym|pub)_encrypt|\btablesample\b(?!.*\brepeatable\b)|\bpg_(?:terminate|cancel)_backend\b|^\s*copy\b.*\b(?:from|to)\s+program\b/is

/** `withoutTimeouts` cannot replace a computed name, so it may start a real timer. */
const COMPUTED_SETTING = /\bset_config\s*\(\s*[^\s'$]/i

/** Returns the part of a statement whose result the seed does not determine, if there is one. */
export function findUncontrolled(text: string): string | undefined {
  if (/_timeout'/i.test(text) && COMPUTED_SETTING.test(text))
    return 'a timeout whose name is computed'
  return UNCONTROLLED.exec(text)?.[0]
}
