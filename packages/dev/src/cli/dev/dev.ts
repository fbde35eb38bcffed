/**
 * `holdfast dev`: all services of a system on this machine, one line for each call and event.
 *
 * Exit codes: 0 it was drained; 1 an arrow was taken that is declared nowhere.
 *
 * Ctrl-C drains: what was accepted is finished. A second Ctrl-C does not wait.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import {
  serve,
  readConfig,
  type RunningSystem,
  plural,
  type System,
  type Observe,
  nodeClock,
  loadSystem,
  paint,
  print,
  printJson,
  factRecord,
} from 'holdfast/internal'
import type { Ghost } from '../../map/index.ts'
import { factLine } from './format-event.ts'
import { ghostWatch } from './undeclared-edges.ts'
import { logFiles } from './log-files.ts'
import { type NetworkAccess, watchNetworkAccess } from './network-watch.ts'
import { startStandIns } from './stubs.ts'
import { onWish } from '../signals.ts'

/** Runs until SIGINT or SIGTERM. */
export async function dev(folder: string, options: { readonly json?: boolean }): Promise<void> {
  const startedMs = nodeClock.monotonicMs()
  // Before the system is loaded, because a module may keep a reference to `fetch`.
  const stopWatching = watchNetworkAccess((access) => reportNetwork(access, options.json === true))
  const system = await loadSystem(folder)
  const declared = readConfig(process.env, system)
  const logs = logFiles(declared.directory)
  const ghosts = ghostWatch(system, (ghost) => reportGhost(ghost, options.json === true))
  const observe = observer(options.json === true, (fact) => {
    logs.write(fact)
    ghosts(fact)
  })
  const isFirst = !existsSync(join(declared.directory, 'db')) && declared.databaseUrl === undefined
  if (isFirst && options.json !== true)
    print(paint('dim', 'making embedded databases, which takes some seconds the first time'))
  const standIns = await startStandIns(system, declared, observe)
  try {
    const environment = { ...process.env, ...standIns.variables }
    const running = await serve(system, { environment, observe, guardPgPools: true })
    announce(system, running, {
      tookMs: nodeClock.monotonicMs() - startedMs,
      logs: logs.folder,
      asJson: options.json === true,
    })
    await stopRequested()
    await running.drain()
  } finally {
    stopWatching()
    standIns.stop()
    logs.close()
  }
}

function observer(asJson: boolean, log: Observe): Observe {
  return (fact) => {
    log(fact)
    if (asJson) return printJson(factRecord(fact))
    const line = factLine(fact, nodeClock.wallMs())
    if (line !== undefined) print(line)
  }
}

/** It goes on, for a machine at work is not stopped by its drawing; but it does not end well. */
function reportGhost({ name, count }: Ghost, asJson: boolean): void {
  process.exitCode = 1
  if (asJson) return printJson({ ghost: name, count })
  const mark = paint('red', '✗ ghost', process.stderr)
  print(`${mark}  ${name} was taken and is declared nowhere: list it in \`uses\``, process.stderr)
}

function reportNetwork(access: NetworkAccess, asJson: boolean): void {
  if (asJson) return printJson({ networkInTransaction: access })
  const { operation, api, line } = access
  const mark = paint('red', '✗ network access inside a transaction', process.stderr)
  const where = line === undefined ? '' : ` (${line})`
  const fix =
    'A rollback cannot undo it and a retry repeats it. Move it to `ask`, or emit an event.'
  print(`${mark}  ${operation} used ${api}${where}. ${fix}`, process.stderr)
}

function announce(
  system: System,
  running: RunningSystem,
  {
    tookMs,
    logs,
    asJson,
  }: { readonly tookMs: number; readonly logs: string; readonly asJson: boolean },
): void {
  const { origin, services } = running
  if (asJson) return printJson({ ready: true, origin, services, tookMs: Math.round(tookMs) })
  const events = system.eventEdges.length
  const calls = system.services.reduce((sum, each) => sum + each.uses.length, 0)
  const seconds = (tookMs / 1_000).toFixed(1)
  print('')
  print(
    `  ${paint('bold', system.name)}  ${plural(services.length, 'service')}, ${plural(calls, 'call edge')}, ${plural(events, 'event edge')}` +
      `   ${paint('green', 'ready')} in ${seconds} s`,
  )
  print(`  ➜  public     ${origin}`)
  for (const each of services) print(`     ${each.name.padEnd(10)} ${each.origin}`)
  print(`     ${paint('dim', `Ctrl-C drains; facts are kept in ${logs}`)}`)
  print('')
}

async function stopRequested(): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>()
  onWish(['SIGINT', 'SIGTERM'], resolve)
  return promise
}
