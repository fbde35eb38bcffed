import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Incarnation } from '../process/process.ts'
import type { DatabaseServer } from './server.ts'
import { Session, type TextConnection } from './session.ts'
import { ConnectionLost } from './statement.ts'

test('a connection that breaks while it is being opened does not come alive afterwards', async () => {
  let connection: TextConnection | undefined
  // Nothing of them is reached, for nothing is sent.
  const [server, client] = [{} as DatabaseServer, {} as Incarnation]
  const opened = (each: TextConnection): void => void (connection = each)
  const session = new Session(server, client, opened, { isLentOn: false })

  session.lost(new ConnectionLost())
  session.open()

  await assert.rejects(async () => connection?.query('select 1'), /terminated unexpectedly/)
})
