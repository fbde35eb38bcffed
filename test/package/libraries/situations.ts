/** Runs the whole table of situations with the libraries of one project. `../libraries.ts` copies it there. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import pg from 'pg'
import { INSTALLED_CLIENTS } from '../../support/own-clients/clients.ts'
import { testSituations } from '../../support/own-clients/situations.ts'

const serverUrl = process.env['SERVER_URL'] ?? assert.fail('SERVER_URL is not set.')
const name = randomUUID()
const server = new pg.Pool({ connectionString: serverUrl })
await server.query(`create database "${name}"`)
await server.end()

await testSituations(INSTALLED_CLIENTS, new URL(name, serverUrl).href, true)
