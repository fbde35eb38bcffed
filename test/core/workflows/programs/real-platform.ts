/**
 * Workers in processes of their own, in real time. This file is also their program.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { connectPostgres } from '../../../../src/core/db/postgres/pool.ts'
import { httpNetwork } from '../../../../src/calls/http/network.ts'
import { nodeWorld } from '../../../../src/core/base/world/node.ts'
import { openDatabase } from '../../../../src/core/db/create-database.ts'
import { startRelease } from './application.ts'
import type { BankClient, Response } from './bank.ts'
import type { Platform } from './faults.ts'
import type { Request } from './ledger.ts'
import { NODE_FLAGS } from '../../../support/node-options.ts'

type Message =
  | 'ready'
  | { readonly note: Parameters<BankClient['note']> }
  | { readonly request: Request }

const TERMINATE_ONE = `
  select pg_terminate_backend(pid)
  from (
    select pid
    from pg_stat_activity
    where datname = current_database()
      and application_name = 'worker'
    order by state_change desc
    limit 1
  ) as latest`

/** Opens a platform on an empty database. */
export async function openRealPlatform(url: string): Promise<Platform> {
  const world = nodeWorld(httpNetwork())
  const database = openDatabase(connectPostgres({ url, poolSize: 1 }), world)
  const children: ChildProcess[] = []
  return {
    world,
    database,
    async tick(losesConnections) {
      await sleep(1_000)
      if (losesConnections) await database.query(TERMINATE_ONE)
    },
    start: (release, bank) =>
      new Promise((resolve, reject) => {
        const child = fork(
          import.meta.filename,
          [`${url}?application_name=worker`, String(release)],
          { execArgv: [...NODE_FLAGS] },
        )
        children.push(child)
        child
          .on('error', reject)
          .on('exit', () => reject(new Error(`Release ${release} did not start.`)))
        child.on('message', (message: Message) => {
          if (message === 'ready') resolve((signal) => void child.kill(signal))
          else if ('note' in message) bank.note(...message.note)
          else void bank.request(message.request).then((response) => child.send(response))
        })
      }),
    async [Symbol.asyncDispose]() {
      for (const child of children) child.kill('SIGKILL')
      await database.close()
    },
  }
}

if (import.meta.main) {
  const [url = '', release] = process.argv.slice(2)
  const send = (message: Message): void => void process.send?.(message)
  // The bank answers in order.
  const waiting: ((response: Response) => void)[] = []
  const bank: BankClient = {
    note: (...note) => send({ note }),
    request(request) {
      send({ request })
      return new Promise((resolve) => waiting.push(resolve))
    },
  }
  process
    .on('message', (response: Response) => waiting.shift()?.(response))
    .on('disconnect', () => process.exit(1))
  const host = await startRelease(
    Number(release),
    bank,
    nodeWorld(httpNetwork()),
    connectPostgres({ url, poolSize: 8 }),
  )
  process.once('SIGTERM', () => void host.drain().then(() => process.exit(0)))
  send('ready')
}
