/**
 * Implements `holdfast console` for the database of `DATABASE_URL`.
 */
import { httpNetwork } from '../../calls/http/network.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { nodeRandom } from '../../core/base/world/node.ts'
import { randomHex } from '../../core/base/world/random.ts'
import { DatabaseBackend } from '../../console/database-backend.ts'
import { serveLocalConsole } from '../../console/local-server.ts'
import { userName } from '../operations/author.ts'
import { paint, print, printJson } from '../output.ts'

interface Options {
  readonly port?: string
  readonly readOnly?: boolean
  readonly by?: string
  readonly json?: boolean
}

/** The preferred port of a console. It is far from the ports that follow the default `PORT`. */
export const CONSOLE_PORT = 4_900

/** Runs the console until SIGINT or SIGTERM. @throws HF_USAGE, HF_PORT_IN_USE, HF_DB_* (effect none) */
export async function runDatabaseConsole({
  port,
  readOnly = false,
  by,
  json,
}: Options): Promise<void> {
  const ports = port === undefined ? [CONSOLE_PORT, 0] : [parsePort('--port', port)]
  if (!process.env['DATABASE_URL'])
    throw new HoldfastError('HF_USAGE', {
      detail: 'the console has no database',
      fix: 'Set DATABASE_URL. With holdfast-dev, `holdfast db url` prints that of the embedded database, or you can pass an admin port with --instance.',
    })
  const backend = new DatabaseBackend({})
  const user = {
    name: by ?? userName(),
    canView: true,
    canReadPayloads: true,
    canChange: !readOnly,
  }
  const token = randomHex(nodeRandom, 24)
  // The port comes first, because the console's connections do not keep the process alive.
  const running = await serveLocalConsole(backend, {
    network: httpNetwork(),
    token,
    ports,
    user: () => user,
  })
  try {
    await backend.readApplication()
    const stopped = new Promise((resolve) =>
      process.once('SIGINT', resolve).once('SIGTERM', resolve),
    )
    if (json === true) printJson({ ready: true, console: running.url })
    else print(`\n  ➜  console    ${running.url}\n     ${paint('dim', 'Press Ctrl-C to stop.')}\n`)
    await stopped
  } finally {
    await backend.close()
    await running.close()
  }
}

/** Validates the value of an option that names a port. @throws HF_USAGE (effect none) */
export function parsePort(option: string, text: string): number {
  if (/^\d{1,5}$/.test(text) && Number(text) <= 65_535) return Number(text)
  throw new HoldfastError('HF_USAGE', { detail: `${option} must be an integer from 0 to 65535` })
}
