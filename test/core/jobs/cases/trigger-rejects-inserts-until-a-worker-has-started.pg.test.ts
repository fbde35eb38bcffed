/** `hf.enqueue` rejected a name that no worker had declared yet, so a trigger made the application's inserts fail. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import { queryOnce } from '../../../support/postgres-cluster.ts'
import { openStoredWork } from '../../../console/stored-work.ts'

test('a job that a trigger enqueues before the first worker starts waits for it', async (t) => {
  const { environment, start } = await openStoredWork(t)
  const ran: string[] = []
  const welcome = job<{ id: string }>({ name: 'welcome', run: ({ input }) => ran.push(input.id) })
  await queryOnce(
    environment.DATABASE_URL,
    `create table account (id text primary key);
     create function welcome() returns trigger language plpgsql as $$
     begin
       perform hf.enqueue('welcome', jsonb_build_object('id', new.id), version => 1);
       return null;
     end $$;
     create trigger welcome after insert on account for each row execute function welcome();
     insert into account values ('ada')`,
  )

  await (await start({ jobs: [welcome], lease: '5m' })).settle()

  assert.deepEqual(ran, ['ada'])
})
