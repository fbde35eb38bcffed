/**
 * Implements `holdfast incident`, which writes the draft of a post-mortem.
 */
import { existsSync } from 'node:fs'
import {
  type AdminAddress,
  HoldfastError,
  isPointInTime,
  loadSystem,
  nodeClock,
  parseDurationArgument,
  parseTimeArgument,
  print,
  readConfig,
  readDevAdminFile,
  type System,
  writeOutputFile,
} from 'holdfast/internal'
import { findNewestStorage, openSources, writeIncidentReport } from '../../console/index.ts'
import { type AttachOptions, readAdminToken, readInstanceUrls, storageFile } from './settings.ts'

interface Options extends AttachOptions {
  readonly since: string
  readonly until?: string
  readonly output?: string
}

/** Prints the report, or writes it to a file. */
export async function incident(folder: string, options: Options): Promise<void> {
  const urls = readInstanceUrls(options)
  const adminToken = urls.length === 0 ? '' : readAdminToken(true)
  const system = await loadSystem(folder)
  const nowMs = nodeClock.wallMs()
  const sinceMs = parseTime('--since', options.since, nowMs)
  const untilMs =
    options.until === undefined
      ? nowMs
      : Math.min(nowMs, parseTime('--until', options.until, nowMs))
  if (sinceMs >= untilMs)
    throw new HoldfastError('HF_USAGE', {
      detail: '--since must be in the past, and before --until',
    })
  const file =
    urls.length > 0
      ? (options.storage ?? storageFile(system, 'attached'))
      : findStorage(system, options)
  // Only a running instance has the changes of operators that no console has read yet.
  const dev =
    urls.length === 0 && file === storageFile(system, 'dev') ? await findDev(system) : undefined
  const attached =
    dev === undefined ? { urls, adminToken } : { urls: [dev.origin], adminToken: dev.token }
  const sources = openSources({ system, storageFile: file, ...attached })
  try {
    const report = await writeIncidentReport(sources, { sinceMs, untilMs })
    if (options.output === undefined) print(report.trimEnd())
    else await writeOutputFile(options.output, report)
  } finally {
    await sources.close()
  }
}

/** Returns the admin port of `holdfast dev`, if it is running. */
async function findDev(system: System): Promise<AdminAddress | undefined> {
  const { directory, services } = readConfig(process.env, system)
  return readDevAdminFile(directory, services[0] ?? '')
}

function findStorage(system: System, { storage }: Options): string {
  const candidates =
    storage === undefined
      ? [storageFile(system, 'dev'), storageFile(system, 'attached')]
      : [storage]
  const existing = candidates.filter((file) => existsSync(file))
  const found = findNewestStorage(existing)
  const other = existing.find((file) => file !== found)
  // The report can be on standard output.
  if (other !== undefined)
    process.stderr.write(
      `Using ${found}, which has the newer data. For the other, pass --storage ${other}\n`,
    )
  if (found !== undefined) return found
  throw new HoldfastError('HF_USAGE', {
    detail: `no console has stored data in ${candidates.join(' or ')}`,
    fix: 'Name the running instances with --instance, or the file of a console with --storage.',
  })
}

/** Reads a time, or a duration that counts back from now. */
function parseTime(option: string, text: string, nowMs: number): number {
  return isPointInTime(text)
    ? parseTimeArgument(option, text)
    : nowMs - parseDurationArgument(option, text)
}
