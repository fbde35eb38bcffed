import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Incarnation } from '../kernel/process.ts'
import type { DatabaseServer } from './server.ts'
import { Session } from './session.ts'
import { ConnectionLostError } from './statement.ts'

test('a connection that breaks while it is opening stays broken', async () => {
  let connection: Session | undefined
  // The test sends nothing, so the server and client are never used.
  const [server, client] = [{} as DatabaseServer, {} as Incarnation]
  const onOpen = (each: Session): void => void (connection = each)
  const session = new Session(server, client, onOpen, { isUserManaged: false })

  session.fail(new ConnectionLostError())
  session.open()

  await assert.rejects(async () => connection?.query('select 1'), /terminated unexpectedly/)
})
