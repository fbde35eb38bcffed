/** A web process without a worker, which exports its spans with its own SDK. */
import { connect } from 'holdfast'
import pg from 'pg'
import { registerSdk } from '../../../support/opentelemetry-sdk.ts'
import { claim, claims, inSpan, letter } from './work.ts'

const sdk = registerSdk(process.argv[2] ?? '')
const holdfast = connect()
const tx = new pg.Client(process.env['DATABASE_URL'])
await tx.connect()
await tx.query('begin')
await Promise.all(
  Object.entries({ connect: holdfast, tx: holdfast.in(tx) }).map(([id, client]) =>
    inSpan(`POST /${id}`, async () => {
      await client.jobs.enqueue(letter, id)
      await client.workflows.start(claim, id)
      await client.emit(claims.filed, id)
      if (id === 'tx') await tx.query('commit')
    }),
  ),
)
await holdfast.workflows.start(claim, 'without a span')
await Promise.all([tx.end(), sdk.flush()])
