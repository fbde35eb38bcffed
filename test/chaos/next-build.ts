/**
 * With `node --import`, turns the sources into a later build of Holdfast that follows the compatibility
 * policy. Its migration adds a column to the busy tables and builds an index. Its code writes that column,
 * and adds a field to what it stores and sends.
 */
import type { Patch } from '../injected-bugs/bug.ts'
import { injectBug } from '../injected-bugs/inject.ts'

/** One step for each table, as the locks would otherwise add up. A holding table changes with its original. */
const MIGRATION = [
  '-- holdfast:no-transaction',
  ...['outbox', 'waiting_event'].map(
    (table) => `begin; ${addColumn(table)} ${addColumn(`move_${table}`)} commit;`,
  ),
  ...['inbox', 'lease', 'workflow_step', 'job', 'stream_event', 'job_schedule'].map(addColumn),
  // Both builds insert jobs through the same function.
  `alter table if exists hf.job
    alter build set default coalesce(nullif(current_setting('test.build', true), ''), 'previous');`,
  'create index concurrently inbox_build on hf.inbox (build);',
].join('\n')

function addColumn(table: string): string {
  return `alter table if exists hf.${table} add build text not null default 'previous';`
}

/** `$&` in the replacement stands for the original. */
function patch(file: string, original: string, replacement: string): Patch {
  return {
    file: `src/${file}`,
    original,
    replacement: replacement.split('$&').join(original),
  }
}

const FIELD = `|| '{"build":"next"}'`

injectBug({
  patches: [
    patch(
      'core/schema/framework-migrations.ts',
      "const CORE_SCOPE = 'hf'",
      `$&; CORE_MIGRATIONS.push({ number: CORE_MIGRATIONS.length + 1, name: 'build', sql: ${JSON.stringify(MIGRATION)} })`,
    ),
    patch(
      'core/events/outbox/writer.ts',
      'payload, headers, due_at)`',
      'payload, headers, due_at, build)`',
    ),
    patch('core/events/outbox/writer.ts', '${COLUMNS} from', "${COLUMNS}, 'next' from"),
    patch('core/events/outbox/writer.ts', '${COLUMNS}\n', "${COLUMNS}, 'next'\n"),
    patch('core/events/outbox/waiting.ts', 'insert into hf.waiting_event (', '$&build, '),
    patch('core/events/outbox/waiting.ts', "$1, '', row_id, id, key", "'next', $&"),
    patch(
      'core/jobs/enqueue.ts',
      '$1::text, $2::text, $3::int, $4::text::jsonb',
      `$& || jsonb_build_object('build', set_config('test.build', 'next', true))`,
    ),
    patch('core/workflows/insert-runs.ts', 'run_id, ${STARTED_COLUMNS})', 'build, $&'),
    patch(
      'core/workflows/insert-runs.ts',
      'select $1::text, $2::text, id, run_id, $3::int, context::jsonb, $4::text::jsonb',
      `select $1::text, $2::text, id, 'next', run_id, $3::int, context::jsonb, $4::text::jsonb ${FIELD}`,
    ),
    patch(
      'core/events/envelope/envelope.ts',
      'holdfastedge: message.edge,',
      "$& holdfastbuild: 'next',",
    ),
  ],
})
