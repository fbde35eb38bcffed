/**
 * The templates from which a test's database can start, so that the test does not pay for Holdfast's migrations.
 *
 * A template has Holdfast's tables in the schema `hf`. It helps `startWorker`, `assembleHost`, `migrate` and a service
 * with its own `DATABASE_URL_<NAME>`, which then apply only what is missing. Start from an empty database instead if:
 *   - the test is about migrations, first starts, schemas, roles or restores;
 *   - a service gets the shared `DATABASE_URL`, because its tables are then in another schema;
 *   - a service has leaders and the template does not, because leaders treat tables that were added later as a restore.
 */
import type { ConnectionPool } from '../../src/core/db/connection.ts'

type Tables = 'core' | 'jobs' | 'workflows' | 'projections' | 'leaders' | 'sharding'

/** The core's tables, or also those of a feature and of the features that it requires. With `virtual`, they read the clock of `VirtualTime`. */
export type Template = Tables | `virtual ${Tables}`

/** Without this, Holdfast would treat the copy of a template as a restored backup. */
export const RENEW_IDENTITY_SQL = `
  update hf.restore set identity = hf.database_identity();
  do $$ begin
    if to_regclass('hf.token_epoch') is not null then
      update hf.token_epoch set identity = hf.database_identity();
    end if;
  end $$`

/** Creates the tables of a template in an empty database. */
export async function fillTemplate(pool: ConnectionPool, template: Template): Promise<void> {
  // Every test process imports this module, and many never need the features.
  const { openDatabase } = await import('../../src/core/db/create-database.ts')
  const { migrate } = await import('../../src/core/schema/migrate.ts')
  const { ALL_TABLES } = await import('../../src/serve/extensions.ts')
  const { VirtualTime } = await import('../conformance/work-queue/virtual-time.ts')

  const time = new VirtualTime(pool)
  const isVirtual = template.startsWith('virtual ')
  if (isVirtual) await time.install()
  // No timer of this world fires, so a slow machine cannot make the migration time out.
  const { connections, world } = time.createProcess()
  const wanted = ALL_TABLES.find(({ name }) => name === template.replace('virtual ', ''))
  const features = ALL_TABLES.map((each) => ({
    ...each,
    isUsed: each === wanted || wanted?.requires?.includes(each) === true,
  }))
  await migrate(openDatabase(isVirtual ? connections : pool, world), [], { features })
}
